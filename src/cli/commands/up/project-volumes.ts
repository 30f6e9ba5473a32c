// Rewrites the mounts of a project: data becomes volumes of the stack, and files that travel leave the model.

import { basename, isAbsolute, relative, resolve } from 'node:path'
import { VOLUME } from '../../../api/settings/volumes.ts'
import { anonymousVolume } from '../../../api/volumes/project-names.ts'
import { resolveSource, slashed } from '../../../lib/files/local-path.ts'
import { compact } from '../../compose/fields.ts'
import type { ComposeModel, ServiceModel, VolumeModel, VolumeMountModel } from '../../compose/model.ts'
import { isOfProject, type MountedPath } from './project-paths.ts'

/** Names the anonymous volumes, so that their data outlives a task, as it outlives a container that Compose creates again. */
export function withNamedVolumes(model: ComposeModel): ComposeModel {
  return withMounts(model, (mount, service) =>
    (mount.type || 'volume') === 'volume' && !mount.source
      ? { ...mount, source: anonymousVolume(service, mount.target ?? '') }
      : mount,
  )
}

/** A volume that only binds a folder of the project is a mount of that folder. The nodes do not have it. */
export function withBoundFolders(model: ComposeModel, root: string): ComposeModel {
  return withMounts(model, (mount) => withBoundFolder(mount, model.volumes, root))
}

export function withBoundFolder(
  mount: VolumeMountModel,
  volumes: ComposeModel['volumes'],
  root: string,
): VolumeMountModel {
  const { driver, driver_opts: options } = (mount.type === 'volume' && volumes.get(mount.source ?? '')) || {}
  const device = options?.get('device')
  if (!device || (driver || 'local') !== 'local' || !options?.get('o')?.split(',').includes('bind')) return mount
  if (isAbsolute(device) && !isOfProject(root, resolveSource(device))) return mount
  const { volume: { subpath = '', nocopy = false } = {} } = mount
  return { ...mount, type: 'bind', source: resolve(root, device, subpath), written: device, volume: { nocopy } }
}

export function withMountedPaths(model: ComposeModel, paths: readonly MountedPath[]): ComposeModel {
  const pathOf = new Map(paths.flatMap((path) => path.uses.map(({ mount }) => [mount, path] as const)))
  return withMounts(model, (mount) => {
    const path = pathOf.get(mount)
    if (!path) return mount
    if (path.kind === 'node') return compact<VolumeMountModel>({ ...mount, volume: undefined })
    const { target, read_only, at } = mount
    // As under Compose, a folder that the user has deleted starts empty.
    const bind = { create_host_path: true, ...mount.bind }
    if (path.folder) return compact<VolumeMountModel>({ ...mount, source: path.folder.Path, bind, volume: undefined })
    // Compose shows an empty folder in place of a missing one.
    const empty = compact<VolumeMountModel>({ type: 'tmpfs', target, read_only, tmpfs: { mode: 0o755 }, at })
    if (!path.volume) return path.found === 'nothing' ? empty : undefined
    // A bind mount hides the image's files, so they must not be copied into the volume.
    const volume = { nocopy: mount.volume?.nocopy ?? true, ...(subpathOf(path) !== '' && { subpath: subpathOf(path) }) }
    return compact<VolumeMountModel>({ type: 'volume', source: path.volume.name, target, read_only, volume, at })
  })
}

/** Compose's containers always find their volumes again. In a cluster of version 0.1, tasks do so only with this label. */
export function withStayingTasks(model: ComposeModel): ComposeModel {
  const services = [...model.services].map(([key, service]): [string, ServiceModel] => {
    if (!service.volumes?.some(({ type }) => (type || 'volume') === 'volume')) return [key, service]
    const labels = new Map([[VOLUME.volumes.label, 'stay'], ...(service.deploy?.labels ?? [])])
    return [key, { ...service, deploy: { ...service.deploy, labels } }]
  })
  return { ...model, services: new Map(services) }
}

/** Where data lies in its volume. A single file lies in a volume of its own under its name. */
export function subpathOf({ path, found, volume }: MountedPath): string {
  const inside = slashed(relative(volume?.folder ?? path, path))
  return inside === '' && (found === 'file' || found === 'empty file') ? basename(path) : inside
}

/** Replaces each mount, or leaves it out, and declares the volumes of the new mounts. */
function withMounts(
  model: ComposeModel,
  change: (mount: VolumeMountModel, service: string) => VolumeMountModel | undefined,
): ComposeModel {
  const volumes = new Map<string, VolumeModel>(model.volumes)
  const services = new Map(model.services)
  for (const [name, service] of model.services) {
    const mounts = (service.volumes ?? []).flatMap((mount) => {
      const next = change(mount, name)
      if (next?.source && next !== mount && next.type !== 'bind' && !volumes.has(next.source))
        volumes.set(next.source, { external: false, at: mount.at })
      return next ?? []
    })
    services.set(name, { ...service, volumes: mounts })
  }
  return { ...model, services, volumes }
}
