// The names of a container's links. The engine lets a network driver choose only a prefix, to which it adds a number from 0.

/** Docker's end point option with which a user chooses the name of the link in the container. */
export const LINK_NAME_KEY = 'com.docker.network.endpoint.ifname'

/**
 * Name prefix of a container's link to the egress network. With the usual prefix `eth`, the engine would often name this link `eth0`, and
 * programs take `eth0` for their main link.
 */
export const EGRESS_LINK_PREFIX = 'ethgw'

const DEFAULT_PREFIX = 'eth'
/** Temporary name prefix of links that are renamed later. It differs from `eth`, so that the container's other links start at `eth0`. */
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
 * Decides which name prefix the engine gets for a link, and whether the link must be renamed afterwards.
 * @param wanted the link name that the user has asked for (the option LINK_NAME_KEY)
 * @param hasNamespace whether the container's network namespace exists. Engines before 28 create it after their last call to the driver.
 */
export function linkNaming(wanted: string | undefined, hasNamespace: boolean): LinkNaming {
  if (wanted === undefined) return { prefix: DEFAULT_PREFIX, rename: undefined }
  const prefix = /^(.*\D)0$/.exec(wanted)?.[1]
  if (prefix !== undefined && prefix !== DEFAULT_PREFIX) return { prefix, rename: undefined }
  return hasNamespace ? { prefix: INTERIM_PREFIX, rename: wanted } : { prefix: DEFAULT_PREFIX, rename: undefined }
}
