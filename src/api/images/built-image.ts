// The names of images that `stack deploy --build` makes: `swarmctl.invalid/STACK/SERVICE:FINGERPRINT`. The domain `invalid` is reserved
// (RFC 2606), so nobody can run a registry there. An image for several platforms has one fingerprint for each, joined by dashes, so
// that each node can check its own part.

import { createHash } from 'node:crypto'

export const RESERVED_DOMAIN = 'swarmctl.invalid'
const BUILT = /^(swarmctl\.invalid\/[a-z0-9_.-]+\/[a-z0-9_.-]+):([0-9a-z]{25}(?:-[0-9a-z]{25})*)$/
/** Without `__`, which marks the names that `pathPart` has changed. */
const PLAIN_PART = /^[a-z0-9]+(?:(?:[._]|-+)[a-z0-9]+)*$/
const MAX_PART_CHARACTERS = 80

export interface BuiltImage {
  readonly repository: string
  readonly fingerprints: readonly string[]
}

/** undefined for the name of any other image */
export function parseBuiltImage(image: string): BuiltImage | undefined {
  const [, repository, tag] = BUILT.exec(image) ?? []
  return repository && tag ? { repository, fingerprints: tag.split('-') } : undefined
}

export function builtImageName({ repository, fingerprints }: BuiltImage): string {
  return `${repository}:${fingerprints.toSorted().join('-')}`
}

/** The names of the image's single platforms. The manager that gets a built image keeps it under these. */
export function variantNames({ repository, fingerprints }: BuiltImage): readonly string[] {
  return fingerprints.map((one) => builtImageName({ repository, fingerprints: [one] }))
}

/** `images`, and the names of the single platforms of those that are built. */
export function withVariantNames(images: readonly string[]): readonly string[] {
  return [...new Set([...images, ...images.flatMap((name) => parseBuiltImage(name) ?? []).flatMap(variantNames)])]
}

export function builtRepository(stack: string, service: string): string {
  return `${builtPrefix(stack)}${pathPart(service)}`
}

/** The beginning of the names of a stack's built images, and of no other stack's. */
export function builtPrefix(stack: string): string {
  return `${RESERVED_DOMAIN}/${pathPart(stack)}/`
}

/** Whether an engine may find a built image by this name. Its classic store also does so with `docker.io/` in front. */
export function mayNameBuiltImage(image: string): boolean {
  return `/${image.toLowerCase()}`.includes(`/${RESERVED_DOMAIN}/`)
}

/** Stacks and services may have names that images must not have, such as `Shop`. */
function pathPart(name: string): string {
  if (name.length <= MAX_PART_CHARACTERS && PLAIN_PART.test(name)) return name
  const readable = name.toLowerCase().replace(/[^a-z0-9]/g, '') || 'x'
  return `${readable.slice(0, 40)}__${createHash('sha256').update(name).digest('hex').slice(0, 32)}`
}
