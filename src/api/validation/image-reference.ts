// Checks image references with the grammar of Docker's `distribution` module: [domain/]path[:tag][@digest].

const DOMAIN =
  /^(?:\[[0-9a-fA-F:]+\]|[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?(?:\.[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?)*)(?::[0-9]+)?$/
const COMPONENT = /^[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*$/
const TAG = /^\w[\w.-]{0,127}$/
const DIGEST = /^[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,}$/
const LONGEST_NAME = 255

export function isImageReference(image: string): boolean {
  if (/^[a-f0-9]{64}$/.test(image)) return false
  const at = image.indexOf('@')
  if (at >= 0 && !DIGEST.test(image.slice(at + 1))) return false
  const named = at < 0 ? image : image.slice(0, at)
  const colon = named.lastIndexOf(':')
  const tagged = colon > named.lastIndexOf('/')
  if (tagged && !TAG.test(named.slice(colon + 1))) return false
  const name = tagged ? named.slice(0, colon) : named
  if (name.length > LONGEST_NAME) return false
  const domain = domainOf(name)
  if (domain !== undefined && !DOMAIN.test(domain)) return false
  const path = domain === undefined ? name : name.slice(domain.length + 1)
  return path.split('/').every((part) => COMPONENT.test(part))
}

/** The host of the image's registry, with its port; `docker.io` for Docker Hub. */
export function registryOfImage(image: string): string {
  const domain = domainOf(image)
  return domain === undefined || domain === 'index.docker.io' ? 'docker.io' : domain
}

/** The image's name as it is written, without tag and digest. */
export function repositoryOfImage(image: string): string {
  return image.replace(/@.*$/, '').replace(/:[^:/]*$/, '')
}

function domainOf(name: string): string | undefined {
  const first = name.slice(0, Math.max(0, name.indexOf('/')))
  return /[.:]/.test(first) || first === 'localhost' || first !== first.toLowerCase() ? first : undefined
}
