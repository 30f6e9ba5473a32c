// Gives a database server a named volume at the `VOLUME` of its image that holds its directory (api/mounts/database-volumes.ts).

import type Docker from 'dockerode'
import { imageDirectory } from '../../api/database/image-directory.ts'
import { databaseVolumeMount, databaseVolumesOf, isDatabaseVolume } from '../../api/mounts/database-volumes.ts'
import { isImageVolume, withImageVolumes } from '../../api/mounts/image-volumes.ts'
import { isOneShotAssignment } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import type { ContainerSpec, MountSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { slotVolumeName } from '../../api/volumes/project-names.ts'
import type { AssignedTask } from '../../api/worker-task.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { taskFailed } from '../executor.ts'
import { imageConfig } from './declared-volumes.ts'
import { unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import { hasFiles, isOfStack, lastContainer, type NamedMount, withDataOf, withKeptVolumes } from './image-volumes.ts'

/**
 * The spec with all named volumes that the task gets at its image's `VOLUME`s.
 * @param spec with its templates expanded
 * @throws {CodedError} TASK_FAILED if the server would start without its data
 */
export async function withNamedVolumes(
  engine: EngineClient,
  task: AssignedTask,
  spec: ContainerSpec,
): Promise<ContainerSpec> {
  const own =
    task.keepsDatabase || databaseVolumesOf(spec).length > 0 ? await mountsFor(engine.docker(), task, spec) : []
  const kept = await withKeptVolumes(engine, task, spec)
  const others = (kept.Mounts ?? []).filter(
    (one) => isImageVolume(one) && !own.some(({ Target }) => Target === one.Target),
  )
  return withImageVolumes(kept, [...others, ...own])
}

/**
 * Moves the data of an ended container from its anonymous volumes into the named ones that its task lists.
 * @param disable is called before, because the container would find these volumes empty at another start
 */
export async function keepDatabase(
  docker: Docker,
  task: Task,
  containerId: string,
  disable: () => Promise<void>,
): Promise<void> {
  const container = await docker.getContainer(containerId).inspect().catch(unlessGone)
  for (const { Target = '' } of databaseVolumesOf(task.spec.ContainerSpec)) {
    const mount = mountOf(task, Target)
    if (!container || !(await isFree(docker, task, mount)) || (await hasFiles(docker, mount.Source))) continue
    await disable()
    await withDataOf(docker, container, mount)
  }
}

async function mountsFor(docker: Docker, task: AssignedTask, spec: ContainerSpec): Promise<readonly MountSpec[]> {
  const image = await imageConfig(docker, spec.Image ?? '')
  const { kept, left, mount: next } = imageDirectory(spec, task.serviceLabels, image, isOneShotAssignment(task))
  if (kept.length + left.length === 0) return []
  const last = task.hasRunElsewhere ? undefined : await lastContainer(docker, task)
  for (const path of left) {
    const name = last ? nameAt(last, path) : mountOf(task, path).Source
    if (name && (await hasFiles(docker, name)) && !(await isChosen(docker, task, next, last)))
      throw taskFailed(movedText(task, path))
  }
  const mounts: MountSpec[] = []
  for (const mount of kept.map((path) => mountOf(task, path))) {
    if (!(await isFree(docker, task, mount)))
      throw taskFailed(`the volume ${mount.Source} belongs to another stack or has options: remove it on this node`)
    // The named volume may have come from another node, or the last container ran under `image-volumes=drop`.
    mounts.push(last && !(await hasFiles(docker, mount.Source)) ? await withDataOf(docker, last, mount) : mount)
  }
  return mounts
}

/** Whether the user has given the server this place: a mount that the replica has not had before, or a volume with data. */
async function isChosen(
  docker: Docker,
  task: Task,
  mount: MountSpec | undefined,
  last: Docker.ContainerInfo | undefined,
): Promise<boolean> {
  if (!mount) return false
  if (isDatabaseVolume(mount)) return hasFiles(docker, mountOf(task, mount.Target ?? '').Source)
  return !last?.Mounts.some(({ Name, Source }) => (Name || Source) === mount.Source)
}

async function isFree(docker: Docker, { serviceLabels }: Task, { Source }: NamedMount): Promise<boolean> {
  const found = await docker.getVolume(encodeURIComponent(Source)).inspect().catch(unlessGone)
  // A volume that was restored by hand has no stack.
  return !found || isOfStack(found, serviceLabels[STACK_LABEL]) || isOfStack(found, undefined)
}

function nameAt({ Mounts }: Docker.ContainerInfo, path: string): string | undefined {
  return Mounts.find(({ Destination }) => Destination === path)?.Name
}

function mountOf({ serviceName, serviceLabels, slot }: Task, path: string): NamedMount {
  const mount = databaseVolumeMount(serviceName, serviceLabels, path)
  return { ...mount, Source: slotVolumeName(mount.Source ?? '', slot) }
}

function movedText(task: Task, path: string): string {
  const { Source } = mountOf(task, path)
  return `service ${task.serviceName} has its data in ${printable(path)} (volume ${Source}), but the new server would start empty in another directory. Use the previous image, or mount a new named volume at the new directory and restore a dump into it`
}
