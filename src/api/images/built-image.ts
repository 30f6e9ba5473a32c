// The names of images that `stack deploy --build` makes: `swarmctl.invalid/STACK/SERVICE:FINGERPRINT`. The domain `invalid` is reserved
// (RFC 2606), so nobody can run a registry there. An image for several platforms has one fingerprint for each, joined by dashes, so
// that each node can check its own part.

import { createHash } from 'node:crypto'

export const RESERVED_DOMAIN = 'swarmctl.invalid'
const BUILT = /^(swarmctl\.invalid\/[a-z0-9_.-]+\/[a-z0-9_.-]+):([0-9a-z]{25}(?:-[0-9a-z]{25})*)$/
/** Matches a name that can be a part of an image name unchanged. `__` is excluded, because it marks names that `pathPart` has rewritten. */
const PLAIN_PART = /^[a-z0-9]+(?:(?:[._]|-+)[a-z0-9]+)*$/
const MAX_PART_CHARACTERS = 80

export interface BuiltImage {
  readonly repository: string
  readonly fingerprints: readonly string[]
}

/** Splits the name of a built image into its repository and fingerprints; undefined for the name of any other image. */
export function parseBuiltImage(image: string): BuiltImage | undefined {
  const [, repository, tag] = BUILT.exec(image) ?? []
  return repository && tag ? { repository, fingerprints: tag.split('-') } : undefined
}

export function builtImageName({ repository, fingerprints }: BuiltImage): string {
  return `${repository}:${fingerprints.toSorted().join('-')}`
}

/** One name for each platform of the image. The manager that receives a built image stores it under these names. */
export function variantNames({ repository, fingerprints }: BuiltImage): readonly string[] {
  return fingerprints.map((one) => builtImageName({ repository, fingerprints: [one] }))
}

/** `images`, plus the per-platform names of the built images among them. */
export function withVariantNames(images: readonly string[]): readonly string[] {
  return [...new Set([...images, ...images.flatMap((name) => parseBuiltImage(name) ?? []).flatMap(variantNames)])]
}

export function builtRepository(stack: string, service: string): string {
  return `${builtPrefix(stack)}${pathPart(service)}`
}

/** The name prefix of a stack's built images. No other stack has the same prefix. */
export function builtPrefix(stack: string): string {
  return `${RESERVED_DOMAIN}/${pathPart(stack)}/`
}

/** Whether an engine might resolve this name to a built image. The classic image store also accepts a `docker.io/` prefix. */
export function mayNameBuiltImage(image: string): boolean {
  return `/${image.toLowerCase()}`.includes(`/${RESERVED_DOMAIN}/`)
}

/** Converts a stack or service name, such as `Shop`, into a valid part of an image name. */
function pathPart(name: string): string {
  if (name.length <= MAX_PART_CHARACTERS && PLAIN_PART.test(name)) return name
  const readable = name.toLowerCase().replace(/[^a-z0-9]/g, '') || 'x'
  return `${readable.slice(0, 40)}__${createHash('sha256').update(name).digest('hex').slice(0, 32)}`
}
