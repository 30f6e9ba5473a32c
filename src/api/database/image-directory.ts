// Finds the `VOLUME` of an image in which a container's database server will have its directory, before that container exists. Pure.

import { databaseVolumeMount, databaseVolumesOf } from '../mounts/database-volumes.ts'
import { unmountedVolumes, withImageVolumes } from '../mounts/image-volumes.ts'
import type { ContainerSpec, Labels, MountSpec } from '../spec.ts'
import { databaseRole } from './role.ts'

/** The parts of an image's configuration that tell, as the engine shows them. */
export interface ImageConfig {
  readonly Entrypoint?: readonly string[] | string | null | undefined
  readonly Cmd?: readonly string[] | null | undefined
  readonly Env?: readonly string[] | null | undefined
  readonly Volumes?: object | null | undefined
}

export interface ImageDirectory {
  /** the paths at which the replica gets its named volumes */
  readonly kept: readonly string[]
  /** the paths at which the task's spec expects such a volume, but a server of this image would not look for its data */
  readonly left: readonly string[]
  /** the user's mount or the `VOLUME` with the server's directory; undefined if the directory is on neither */
  readonly mount: MountSpec | undefined
}

/** A listed `VOLUME` also stays for another command, such as a repair tool that runs in the server's place. */
export function imageDirectory(
  container: ContainerSpec,
  labels: Labels,
  image: ImageConfig,
  isOneShot: boolean,
): ImageDirectory {
  const declared = unmountedVolumes(container, labels, Object.keys(image.Volumes ?? {}))
  const listed = unmountedVolumes(
    container,
    labels,
    databaseVolumesOf(container).map(({ Target = '' }) => Target),
  )
  const candidates = [...new Set([...declared, ...listed])].sort()
  const mounts = candidates.map((path) => databaseVolumeMount('', labels, path))
  const role = databaseRole(asStarted(withImageVolumes(container, mounts), image), labels, {
    isOneShot: () => isOneShot,
  })
  const mount = role?.place?.mount
  const kept = candidates.filter(
    (path, at) => mounts[at] === mount || (listed.includes(path) && declared.includes(path)),
  )
  return { kept, left: role ? listed.filter((path) => !kept.includes(path)) : [], mount }
}

/** Merges spec and image as the engine does: another entry point also ends the image's arguments. */
function asStarted(container: ContainerSpec, { Entrypoint, Cmd, Env }: ImageConfig): ContainerSpec {
  const { Command = [], Args = [] } = container
  const ofImage = Command.length === 0 && {
    Command: [Entrypoint ?? []].flat(),
    Args: Args.length > 0 ? Args : (Cmd ?? []),
  }
  return { ...container, ...ofImage, Env: [...(Env ?? []), ...(container.Env ?? [])] }
}
