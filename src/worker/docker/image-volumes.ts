// Mounts named volumes at the `VOLUME`s of a task's image (api/mounts/image-volumes.ts).

import { existsSync } from 'node:fs'
import { mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type Docker from 'dockerode'
import { imageVolumeMount, unmountedVolumes, withImageVolumes } from '../../api/mounts/image-volumes.ts'
import { expectsImageVolumes, movedVolumesText, type ProjectService } from '../../api/mounts/moved-image-volumes.ts'
import type { Task } from '../../api/objects.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { ContainerSpec, MountSpec } from '../../api/spec.ts'
import { IMAGE_VOLUME_LABEL } from '../../api/stacks/project-files.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { isAnonymousName, slotVolumeName } from '../../api/volumes/project-names.ts'
import { taskFailed } from '../executor.ts'
import { declaredVolumes } from './declared-volumes.ts'
import { unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import type { InspectedContainer } from './observed.ts'

export type NamedMount = MountSpec & { readonly Source: string }

type Replica = Pick<Task, 'serviceId' | 'serviceName' | 'serviceLabels' | 'slot'>

/** @throws {CodedError} TASK_FAILED if the task would start without its data, because its image has moved a `VOLUME` */
export async function requireSameVolumes(engine: EngineClient, task: Task, container: ContainerSpec): Promise<void> {
  const text = await leftDataText(engine, { ...task, container })
  if (text !== undefined) throw taskFailed(text)
}

/** Says which data of the replica the image would leave behind; undefined if none. The engine must have the image. */
export async function leftDataText(
  engine: EngineClient,
  replica: Replica & ProjectService,
): Promise<string | undefined> {
  if (replica.slot === 0 || !expectsImageVolumes(replica)) return undefined
  const docker = engine.docker()
  const declared = await declaredVolumes(docker, replica.container.Image ?? '')
  return movedVolumesText(replica, declared, (path) => holdsData(docker, replica, path))
}

/** The last container tells which volumes are in use, and which were left long ago. After `down` there is none. */
async function holdsData(docker: Docker, replica: Replica, path: string): Promise<boolean> {
  const { serviceName, serviceLabels, slot } = replica
  const last = await lastContainer(docker, replica)
  const name = last
    ? last.Mounts.find(({ Destination }) => Destination === path)?.Name
    : slotVolumeName(imageVolumeMount(serviceLabels[STACK_LABEL] ?? '', serviceName, path).Source ?? '', slot)
  return name !== undefined && hasFiles(docker, name)
}

export async function hasFiles(docker: Docker, name: string): Promise<boolean> {
  const volume = await docker.getVolume(encodeURIComponent(name)).inspect().catch(unlessGone)
  if (!volume) return false
  // A folder that cannot be read may hold data.
  return (await readdir(volume.Mountpoint).catch(() => undefined))?.length !== 0
}

/** The replica's newest container that has run on this node. */
export async function lastContainer(docker: Docker, replica: Replica): Promise<Docker.ContainerInfo | undefined> {
  const { serviceId, serviceName, slot } = replica
  const filters = { label: [`com.docker.swarm.service.id=${serviceId}`] }
  return (await docker.listContainers({ all: true, filters }))
    .filter(({ State, Names }) => State !== 'created' && Names[0]?.startsWith(`/${serviceName}.${slot}.`))
    .sort((a, b) => b.Created - a.Created)[0]
}

/**
 * A spec that says nothing about these volumes, as after a rollback to an older release, gets those that exist, and creates none.
 * @param spec with its templates expanded
 */
export async function withKeptVolumes(engine: EngineClient, task: Task, spec: ContainerSpec): Promise<ContainerSpec> {
  const { serviceName, serviceLabels, slot, standsFor } = task
  const stack = serviceLabels[STACK_LABEL] ?? ''
  const choice = settingValue(SERVICE.imageVolumes, serviceLabels)
  if (standsFor || slot === 0 || choice === 'drop' || !serviceName.startsWith(`${stack}_`))
    return withImageVolumes(spec, [])
  const docker = engine.docker()
  const mounts: MountSpec[] = []
  for (const path of unmountedVolumes(spec, serviceLabels, await declaredVolumes(docker, spec.Image ?? ''))) {
    const wanted = imageVolumeMount(stack, serviceName, path)
    const mount = { ...wanted, Source: slotVolumeName(wanted.Source ?? '', slot) }
    const found = await docker.getVolume(encodeURIComponent(mount.Source)).inspect().catch(unlessGone)
    if (found && !isOfStack(found, stack)) continue
    if (choice === 'keep') mounts.push(await withDataOf(docker, await lastContainer(docker, task), mount))
    else if (found?.Labels?.[IMAGE_VOLUME_LABEL] !== undefined) mounts.push(mount)
  }
  return withImageVolumes(spec, mounts)
}

/** The name alone must not give a task another stack's data, or a volume with options. */
export function isOfStack({ Labels, Options }: Docker.VolumeInspectInfo, stack: string | undefined): boolean {
  return Labels?.[STACK_LABEL] === stack && Object.keys(Options ?? {}).length === 0
}

/**
 * Moves the data of the predecessor's anonymous volume into the named one. The predecessor may still run: its mount follows the directory.
 * If the directory cannot be moved, the task mounts the anonymous volume itself, as Compose does.
 */
export async function withDataOf(
  docker: Docker,
  last: Pick<Docker.ContainerInfo, 'Mounts'> | undefined,
  mount: NamedMount,
): Promise<MountSpec> {
  const { Name = '' } = last?.Mounts.find(({ Destination }) => Destination === mount.Target) ?? {}
  const earlier = isAnonymousName(Name) ? await docker.getVolume(Name).inspect().catch(unlessGone) : undefined
  if (!earlier) return mount
  try {
    if ((await readdir(earlier.Mountpoint)).length === 0) return mount
    await docker.createVolume({ Name: mount.Source, Labels: { ...mount.VolumeOptions?.Labels } })
    await writeFile(movedMark(earlier.Mountpoint), '')
    await rename(earlier.Mountpoint, (await docker.getVolume(encodeURIComponent(mount.Source)).inspect()).Mountpoint)
  } catch {
    await rm(movedMark(earlier.Mountpoint), { force: true }).catch(() => {})
    return { ...mount, Source: Name }
  }
  await mkdir(earlier.Mountpoint)
  return mount
}

/** Whether another start of the container would find an anonymous volume empty, because its data has moved to a named one. */
export function hasMovedData({ Mounts }: InspectedContainer): boolean {
  return (Mounts ?? []).some(({ Name = '', Source }) => isAnonymousName(Name) && existsSync(movedMark(Source)))
}

/** The engine removes this file with the volume. */
function movedMark(directory: string): string {
  return join(dirname(directory), 'swarmd-moved')
}
