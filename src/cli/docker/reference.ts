// Image references, handled as the docker CLI does: default tag, pinned digest, and the short form for tables.

const DIGEST = /^[a-z0-9]+(?:[.+_-][a-z0-9]+)*:[0-9a-fA-F]{32,}$/
const TAG = /^\w[\w.-]{0,127}$/
const DOMAIN =
  /^(?:\[[0-9a-fA-F:]+\]|[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?(?:\.[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?)*)(?::[0-9]+)?$/
const COMPONENT = /^[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*$/

export interface ImageReference {
  /** The name without the parts that docker adds by default: "nginx", "user/app", "host:5000/app". */
  readonly familiarName: string
  /** Host of the registry, "docker.io" by default. */
  readonly domain: string
  /** The repository in the registry: "library/nginx". */
  readonly path: string
  readonly tag: string
  readonly digest: string
}

/** Returns undefined if the text is not a reference. 64 hexadecimal digits are the id of an image, not a reference. */
export function parseReference(text: string): ImageReference | undefined {
  if (/^[a-f0-9]{64}$/.test(text)) return undefined
  const at = text.indexOf('@')
  const digest = at < 0 ? '' : text.slice(at + 1)
  if (at >= 0 && !DIGEST.test(digest)) return undefined
  const named = at < 0 ? text : text.slice(0, at)
  const colon = named.lastIndexOf(':')
  const hasTag = colon > named.lastIndexOf('/')
  const tag = hasTag ? named.slice(colon + 1) : ''
  if (hasTag && !TAG.test(tag)) return undefined
  const name = hasTag ? named.slice(0, colon) : named
  const slash = name.indexOf('/')
  const first = slash < 0 ? '' : name.slice(0, slash)
  const hasDomain = first.includes('.') || first.includes(':') || first === 'localhost' || first.toLowerCase() !== first
  let domain = hasDomain ? first : 'docker.io'
  let path = hasDomain ? name.slice(slash + 1) : name
  if (domain === 'index.docker.io') domain = 'docker.io'
  if (domain === 'docker.io' && !path.includes('/')) path = `library/${path}`
  if (!DOMAIN.test(domain) || !path.split('/').every((part) => COMPONENT.test(part))) return undefined
  const short = domain === 'docker.io' ? path.replace(/^library\/(?=[^/]+$)/, '') : `${domain}/${path}`
  return { familiarName: short, domain, path, tag, digest }
}

function formatReference(reference: ImageReference): string {
  const tag = reference.tag === '' ? '' : `:${reference.tag}`
  const digest = reference.digest === '' ? '' : `@${reference.digest}`
  return `${reference.familiarName}${tag}${digest}`
}

/**
 * Returns the short form of a reference, with `:latest` if there is neither tag nor digest. Any other text is returned
 * unchanged.
 */
export function withDefaultTag(image: string): string {
  const reference = parseReference(image)
  if (!reference) return image
  const bare = reference.tag === '' && reference.digest === ''
  return formatReference(bare ? { ...reference, tag: 'latest' } : reference)
}

/** Pins `image` to `digest` unless it has a digest already. */
export function withDigest(image: string, digest: string): string {
  const reference = parseReference(image)
  return reference === undefined || reference.digest !== '' ? image : formatReference({ ...reference, digest })
}

/** The form for tables: the digest is left out if there is a tag. */
export function displayImage(image: string): string {
  const reference = parseReference(image)
  return !reference || reference.tag === '' ? image : formatReference({ ...reference, digest: '' })
}
