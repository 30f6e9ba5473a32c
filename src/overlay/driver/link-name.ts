// The names of a container's links. The engine lets a network driver choose only a prefix, to which it adds a number from 0.

/** Docker's option of an end point that names its link. */
export const LINK_NAME_KEY = 'com.docker.network.endpoint.ifname'

/** Prefix of the egress link. With `eth`, the engine would often name it `eth0`, which programs assume to be their main link. */
export const EGRESS_LINK_PREFIX = 'ethgw'

const DEFAULT_PREFIX = 'eth'
/** Prefix of links that are renamed afterwards. The engine then still numbers the others from `eth0`. */
const INTERIM_PREFIX = 'swc'
const LINK_NAME = /^(?!\.\.?$)[\w.@-]{1,15}$/

export function isLinkName(name: string): boolean {
  return LINK_NAME.test(name)
}

export interface LinkNaming {
  readonly prefix: string
  /** The name that the link must get after the engine has moved it into the container; `undefined`: the engine's name stays. */
  readonly rename: string | undefined
}

/**
 * @param wanted the value of LINK_NAME_KEY
 * @param hasNamespace whether the container's network namespace exists. Engines before 28 create it after their last call to the driver.
 */
export function linkNaming(wanted: string | undefined, hasNamespace: boolean): LinkNaming {
  if (wanted === undefined) return { prefix: DEFAULT_PREFIX, rename: undefined }
  const prefix = /^(.*\D)0$/.exec(wanted)?.[1]
  if (prefix !== undefined && prefix !== DEFAULT_PREFIX) return { prefix, rename: undefined }
  return hasNamespace ? { prefix: INTERIM_PREFIX, rename: wanted } : { prefix: DEFAULT_PREFIX, rename: undefined }
}
