// Decides where each mount of a project has its current data. What is deployed counts first, because the files may have changed since. Pure.

import { basename, isAbsolute, posix } from 'node:path'
import { isSystemPath, isWithin } from '../../../api/mounts/bind-sources.ts'
import { dataMounts, isInMemory, storageOf } from '../../../api/mounts/data-mounts.ts'
import { imageVolumeMount, isImageVolume } from '../../../api/mounts/image-volumes.ts'
import { isStorableFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import { keptMounts } from '../../../api/mounts/written-files.ts'
import { isWrittenVolume, writerOf } from '../../../api/mounts/written-volume.ts'
import type { MountSpec } from '../../../api/spec.ts'
import { IMAGE_VOLUME_LABEL, packedMounts } from '../../../api/stacks/project-files.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { anonymousVolume, fileVolume, firstVolumeName, folderVolume } from '../../../api/volumes/project-names.ts'
import { resolveSource } from '../../../lib/files/local-path.ts'
import { chosenVolumes } from '../../compose/compose-keys.ts'
import type { VolumeMountModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { isReady } from '../cluster/node-state.ts'
import { isOfProject, pathOf, shownPath } from '../up/project-paths.ts'
import { type ClusterState, type DeployedService, deployedService, nodeOf } from './cluster-state.ts'
import type { ReadProject } from './read-project.ts'

/** A volume, or an absolute path, of one node. */
export interface Stored {
  readonly nodeId: string
  readonly name: string
}

export type Origin =
  | (Stored & { readonly kind: 'stored'; readonly subpath: string; readonly isPerReplica: boolean })
  /** a path of this machine. `changes` is the volume with what the first replica has written to it. */
  | { readonly kind: 'local'; readonly path: string; readonly changes: Stored | undefined }
  /** a path that Compose will take from its own machine */
  | { readonly kind: 'host'; readonly path: string }
  /** a volume whose data lies outside the cluster's care, as on NFS */
  | { readonly kind: 'foreign'; readonly name: string }
  /** a volume that no node has */
  | { readonly kind: 'empty'; readonly name: string }

export interface ProjectMount {
  /** the key in the Compose file */
  readonly service: string
  readonly target: string
  readonly isReadOnly: boolean
  /** the mount in the file; undefined for an image's VOLUME */
  readonly own: VolumeMountModel | undefined
  readonly origin: Origin
}

interface Scene {
  readonly project: ReadProject
  readonly cluster: ClusterState
  readonly deployed: DeployedService
}

export function mountOrigins(project: ReadProject, cluster: ClusterState): readonly ProjectMount[] {
  return [...project.model.services].flatMap(([service, { volumes = [] }]) => {
    const scene = { project, cluster, deployed: deployedService(cluster, service) }
    const owns = new Map(volumes.map((mount) => [plainTarget(mount.target), mount]))
    const unlisted = unlistedImageVolumes(scene).filter(({ Target }) => !owns.has(plainTarget(Target)))
    const byTarget = new Map([...unlisted, ...listedMounts(scene)].map((mount) => [plainTarget(mount.Target), mount]))
    return [...new Set([...owns.keys(), ...byTarget.keys()])].flatMap((target): readonly ProjectMount[] => {
      const own = owns.get(target)
      const mount = byTarget.get(target) ?? (own && undeployedMount(own, scene))
      const origin = (mount && originOf(mount, own, scene)) ?? localOrigin(own, scene)
      const isReadOnly = (own ? own.read_only : mount?.ReadOnly) ?? false
      return origin ? [{ service, target, isReadOnly, own, origin }] : []
    })
  })
}

export function plainTarget(target = ''): string {
  return posix.resolve('/', target)
}

/** The path of this machine that the mount means; undefined for a volume, and for a path of the nodes. */
export function localPath(own: VolumeMountModel | undefined, { root }: ReadProject): string | undefined {
  if (own?.type !== 'bind') return undefined
  const path = resolveSource(own.source ?? '')
  return isOfProject(root, path) || !isAbsolute(own.written ?? '') ? path : undefined
}

function listedMounts({ deployed: { service } }: Scene): readonly MountSpec[] {
  return (service?.Spec.TaskTemplate?.ContainerSpec?.Mounts ?? []).filter((mount) => !isWrittenVolume(mount))
}

/** After `up --detach` or `compose rm`, only their labels tell of the volumes of an image. */
function unlistedImageVolumes(scene: Scene): readonly MountSpec[] {
  const { stack, volumes } = scene.cluster
  // The others are then those of an earlier image.
  if (listedMounts(scene).some(isImageVolume)) return []
  return volumes.flatMap(({ Name, Labels, IsDisowned }) => {
    const path = Labels[IMAGE_VOLUME_LABEL]
    const mount = path === undefined || IsDisowned ? undefined : imageVolumeMount(stack, scene.deployed.name, path)
    return mount && firstVolumeName(mount.Source ?? '') === Name ? [mount] : []
  })
}

/** What `up` would mount. A service of another profile, or one that was removed, may still have data. */
function undeployedMount(own: VolumeMountModel, { project, cluster, deployed }: Scene): MountSpec | undefined {
  const { stack, model } = project
  const { type, source = '', target = '', read_only: ReadOnly = false } = own
  if ((type || 'volume') === 'volume') {
    const { name, external, driver = '', driver_opts } = model.volumes.get(source) ?? {}
    const key = source || anonymousVolume(deployed.name.slice(stack.length + 1), target)
    const DriverConfig = { Name: driver, Options: Object.fromEntries(driver_opts ?? []) }
    const VolumeOptions = { DriverConfig, Subpath: own.volume?.subpath ?? '' }
    return { Type: 'volume', Source: name || (external ? key : scopedName(stack, key)), ReadOnly, VolumeOptions }
  }
  const packs = packedMounts(deployed.service?.Spec.TaskTemplate?.ContainerSpec ?? {})
  if (type !== 'bind' || packs.some(({ path }) => plainTarget(path) === plainTarget(target))) return undefined
  const path = localPath(own, project)
  if (path === undefined) return { Type: 'bind', Source: source, ReadOnly }
  const name = shownPath(path, project, own.written?.startsWith('~') === true && !isOfProject(project.root, path))
  const folder = cluster.movedIn.Folders?.find(({ Name, IsInVolume }) => Name === name && !IsInVolume)
  if (folder) return { Type: 'bind', Source: folder.Path, ReadOnly }
  const chosen = [...chosenVolumes(model)].find(([given]) => pathOf(given, project) === path)?.[1]
  const Source = [chosen ?? folderVolume(name), fileVolume(name)]
    .map((volume) => scopedName(stack, volume))
    .find((volume) => cluster.volumes.some(({ Name }) => Name === volume))
  if (Source === undefined) return undefined
  return { Type: 'volume', Source, VolumeOptions: { Subpath: isFileVolume(stack, Source) ? basename(path) : '' } }
}

export function isFileVolume(stack: string, name: string): boolean {
  return name.startsWith(scopedName(stack, 'file-'))
}

function originOf(mount: MountSpec, own: VolumeMountModel | undefined, scene: Scene): Origin | undefined {
  const { project, cluster, deployed } = scene
  const { Type = 'volume', Source = '', VolumeOptions: { DriverConfig: driver, Subpath: subpath = '' } = {} } = mount
  if (Type === 'volume' && isInMemory(driver)) return undefined
  const [data] = dataMounts({
    spec: { ContainerSpec: { Mounts: [mount] } },
    serviceId: deployed.service?.ID ?? '',
    serviceName: deployed.name,
    serviceLabels: deployed.service?.Spec.Labels ?? {},
    slot: 1,
  })
  if (data?.isBind) {
    const path = pathOfFolder(Type === 'bind' ? data.name : posix.join(driver?.Options?.device ?? '', subpath))
    const isLocal = localPath(own, project) !== undefined
    const isData = isLocal ? !isSystemPath(path) : data.writes && isStorableFolder(path)
    const nodeId = isData && !path.endsWith('.sock') ? nodeOfFolder(path, scene) : undefined
    if (nodeId === undefined) return isLocal ? undefined : { kind: 'host', path }
    return { kind: 'stored', nodeId, name: path, subpath: '', isPerReplica: data.isPerSlot }
  }
  if (Type === 'volume' && storageOf(driver) !== 'plain') return { kind: 'foreign', name: Source }
  if (!data) return undefined
  const { name, isPerSlot: isPerReplica } = data
  const lastNode = deployed.task?.NodeID
  // A node that is down may have a volume which it has not reported.
  const nodeId =
    validRecord(
      cluster.volumes.filter(({ Name }) => Name === name),
      scene,
    )?.NodeID ?? (lastNode && !isReady(nodeOf(cluster, lastNode)) ? lastNode : undefined)
  if (nodeId !== undefined) return { kind: 'stored', nodeId, name, subpath, isPerReplica }
  return { kind: project.model.volumes.get(own?.source ?? '')?.external ? 'foreign' : 'empty', name }
}

function localOrigin(own: VolumeMountModel | undefined, scene: Scene): Origin | undefined {
  const { project, cluster, deployed } = scene
  if (own?.type !== 'bind') return undefined
  const path = resolveSource(own.source ?? '')
  const { Labels, TaskTemplate } = deployed.service?.Spec ?? {}
  const isKept = deployed.service
    ? keptMounts(TaskTemplate?.ContainerSpec, Labels).some((one) => plainTarget(one.path) === plainTarget(own.target))
    : !own.read_only && localPath(own, project) !== undefined
  const written = cluster.volumes.filter(({ Name }) => {
    const writer = writerOf(Name)
    return writer?.serviceName === deployed.name && writer.slot <= 1
  })
  const record = isKept ? validRecord(written, scene) : undefined
  return { kind: 'local', path, changes: record && { nodeId: record.NodeID, name: record.Name } }
}

/** A move changes the records at once, while an ended task and Compose's folder still name the former node. */
function nodeOfFolder(path: string, scene: Scene): string | undefined {
  const { stack, volumes, movedIn } = scene.cluster
  const records = volumes.filter(
    ({ Name, Stacks, Slots }) =>
      Name.startsWith('/') &&
      isWithin(path, pathOfFolder(Name)) &&
      (Stacks?.includes(stack) || Slots.some((slot) => slot.startsWith(`${stack}_`))),
  )
  const exact = records.filter(({ Name }) => pathOfFolder(Name) === path)
  return (
    validRecord(exact.length > 0 ? exact : records, scene)?.NodeID ??
    scene.deployed.task?.NodeID ??
    movedIn.Folders?.find(({ Path }) => Path === path)?.NodeID
  )
}

/** Of namesakes on several nodes, the one that the first replica uses. */
function validRecord(records: readonly VolumeJson[], { deployed: { name, task } }: Scene): VolumeJson | undefined {
  const rank = ({ Slots, Stacks = [], NodeID }: VolumeJson): number =>
    (Slots.includes(`${name}.1`) ? 4 : 0) +
    (Slots.length + Stacks.length > 0 ? 2 : 0) +
    (NodeID === task?.NodeID ? 1 : 0)
  return records.toSorted((a, b) => rank(b) - rank(a))[0]
}
