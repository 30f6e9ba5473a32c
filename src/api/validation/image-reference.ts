// Image references, with the grammar of Docker's `distribution/reference`: [domain/]path[:tag][@digest].

const DOMAIN =
  /^(?:\[[0-9a-fA-F:]+\]|[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?(?:\.[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?)*)(?::[0-9]+)?$/
const COMPONENT = /^[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*$/
const TAG = /^\w[\w.-]{0,127}$/
const DIGEST = /^[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,}$/
const LONGEST_NAME = 255
const DOCKER_HUB = 'docker.io'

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
  const { name, tag, digest } = splitReference(text)
  if ((tag !== undefined && !TAG.test(tag)) || (digest !== undefined && !DIGEST.test(digest))) return undefined
  const { domain, path } = splitName(name)
  const familiarName = domain === DOCKER_HUB ? path.replace(/^library\/(?=[^/]+$)/, '') : `${domain}/${path}`
  if (familiarName.length > LONGEST_NAME) return undefined
  if (!DOMAIN.test(domain) || !path.split('/').every((part) => COMPONENT.test(part))) return undefined
  return { familiarName, domain, path, tag: tag ?? '', digest: digest ?? '' }
}

export function isImageReference(image: string): boolean {
  return parseReference(image) !== undefined
}

/** The parts as they are written. It checks nothing, so it also takes an image's id, and leaves a mistake for the engine to report. */
export function splitReference(image: string): {
  readonly name: string
  readonly tag: string | undefined
  readonly digest: string | undefined
} {
  const at = image.indexOf('@')
  const [tagged, digest] = at < 0 ? [image] : [image.slice(0, at), image.slice(at + 1)]
  const colon = tagged.lastIndexOf(':')
  if (colon <= tagged.lastIndexOf('/')) return { name: tagged, tag: undefined, digest }
  return { name: tagged.slice(0, colon), tag: tagged.slice(colon + 1), digest }
}

/** The host of the image's registry, with its port; `docker.io` for Docker Hub. */
export function registryOfImage(image: string): string {
  return splitName(repositoryOfImage(image)).domain
}

/** The image's name as it is written, without tag and digest. */
export function repositoryOfImage(image: string): string {
  return splitReference(image).name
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

function formatReference(reference: ImageReference): string {
  const tag = reference.tag === '' ? '' : `:${reference.tag}`
  const digest = reference.digest === '' ? '' : `@${reference.digest}`
  return `${reference.familiarName}${tag}${digest}`
}

/** Fills in what docker adds by default. */
function splitName(name: string): Pick<ImageReference, 'domain' | 'path'> {
  const first = name.slice(0, Math.max(0, name.indexOf('/')))
  const hasDomain = /[.:]/.test(first) || first === 'localhost' || first !== first.toLowerCase()
  const domain = hasDomain && first !== 'index.docker.io' ? first : DOCKER_HUB
  const path = hasDomain ? name.slice(first.length + 1) : name
  return { domain, path: domain === DOCKER_HUB && !path.includes('/') ? `library/${path}` : path }
}
