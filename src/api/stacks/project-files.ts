// Files of a Compose project that travel with a release. swarmctl packs a mounted file or folder and splits the pack over secrets. The
// service refers to them with targets such as `files:2/3:ro:/etc/nginx`: part 2 of 3, mounted read-only at /etc/nginx. So versions,
// rollbacks, encryption and clean-up are those of secrets.

import { LIMITS } from '../limits.ts'
import type { ContainerSpec, SecretReference } from '../spec.ts'
import { MAX_SECRET_BYTES } from '../validation/object-checks.ts'

/** Label of a secret that holds a part of a pack: the path of the file or folder in its project. */
export const PROJECT_PATH_LABEL = 'io.swarmctl.project-path'
/** Label of a volume that was filled with data: the path of that data in its project. */
export const FILLED_FROM_LABEL = 'io.swarmctl.filled-from'
/** Label of a volume that stands for a `VOLUME` of an image: its path in the container. */
export const IMAGE_VOLUME_LABEL = 'io.swarmctl.image-volume'
/** Like `IMAGE_VOLUME_LABEL`, for a volume that the cluster has given a database server outside a project. */
export const DATABASE_VOLUME_LABEL = 'io.swarmctl.database-volume'
/** Label of a volume with the project files that a replica has changed: the name of its service. */
export const WRITTEN_BY_LABEL = 'io.swarmctl.written-by'
/** Label of a service whose project stays on one node: that node's host name when it was chosen. */
export const PROJECT_NODE_LABEL = 'io.swarmctl.project-node'
/** Label of such a service: that node's id, if its name has meant another node before. */
export const PROJECT_NODE_ID_LABEL = 'io.swarmctl.project-node-id'
/** The first major version of the Docker Engine that mounts a part of a volume. */
export const SUBPATH_ENGINE = 26
export const PART_BYTES = MAX_SECRET_BYTES - 1

const MOST_PARTS = Math.ceil(LIMITS.projectMountBytes / PART_BYTES)
const TARGET = /^files:([1-9]\d{0,2})\/([1-9]\d{0,2}):(ro|rw):(\/.*)$/s

export interface PackedTarget {
  /** from 1 */
  readonly part: number
  readonly parts: number
  readonly isReadOnly: boolean
  /** the path in the container */
  readonly path: string
}

export interface PackedMount extends Pick<PackedTarget, 'isReadOnly' | 'path'> {
  /** the secrets that hold the pack, in order */
  readonly references: readonly SecretReference[]
}

export function packedTargetText({ part, parts, isReadOnly, path }: PackedTarget): string {
  return `files:${part}/${parts}:${isReadOnly ? 'ro' : 'rw'}:${path}`
}

/** undefined if the reference is to an ordinary secret. */
export function packedTargetOf({ File }: SecretReference): PackedTarget | undefined {
  const [, part, parts, access, path] = TARGET.exec(File?.Name ?? '') ?? []
  if (path === undefined) return undefined
  return { part: Number(part), parts: Number(parts), isReadOnly: access === 'ro', path }
}

/** The ids of the secrets that output must not reveal. Project files do not count: their lines are ordinary words, and far too many. */
export function maskedSecretIds(container: ContainerSpec | undefined): readonly string[] {
  return (container?.Secrets ?? []).filter((one) => !packedTargetOf(one)).map(({ SecretID = '' }) => SecretID)
}

/** The container's packs. Check `packedMountsProblem` before you read them. */
export function packedMounts({ Secrets = [] }: ContainerSpec): readonly PackedMount[] {
  const mounts = new Map<string, PackedMount & { readonly references: SecretReference[] }>()
  const parts = Secrets.flatMap((reference) => {
    const target = packedTargetOf(reference)
    return target ? [{ reference, ...target }] : []
  })
  for (const { reference, path, isReadOnly } of parts.sort((a, b) => a.part - b.part)) {
    const mount = mounts.get(path) ?? { path, isReadOnly, references: [] }
    mounts.set(path, mount)
    mount.references.push(reference)
  }
  return [...mounts.values()]
}

/** Why no task can start with the container's packs; undefined if each has all its parts. */
export function packedMountsProblem(container: ContainerSpec): string | undefined {
  const mounts = packedMounts(container)
  for (const { path, isReadOnly, references } of mounts) {
    const parts = references.length
    const isPart = ({ File }: SecretReference, at: number): boolean =>
      File?.Name === packedTargetText({ part: at + 1, parts, isReadOnly, path })
    if (parts > MOST_PARTS || !references.every(isPart))
      return `the secrets for the project's files at ${path} are not complete: run \`swarmctl up\` again`
  }
  return undefined
}

/** On a network that stands in for one of Compose; the value is the project's name. */
export const GUARD_LABEL = 'io.swarmctl.guard'
