// Decides the host name of a project's replica that has data. The scheduler gives it to each task, and the replica's claims remember it
// (volumes/claims/hostname-keeper.ts). Pure.

import { createHash } from 'node:crypto'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import { imageVolumeMount } from '../../api/mounts/image-volumes.ts'
import type { Service, Task } from '../../api/objects.ts'
import { asksForKeptHostname, hasData, hasFreeHostname } from '../../api/projects/may-keep-hostname.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import { type DatedHostname, HOSTNAME_DIGITS } from '../../api/stacks/former-hostnames.ts'
import { IMAGE_VOLUME_LABEL } from '../../api/stacks/project-files.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { slotOf } from './mount-settings.ts'
import { serviceKind } from './service-settings.ts'
import { hasEnded, isLive, newest } from './slots.ts'
import { allowsTwoWriters } from './update-run.ts'

/** The name for a task that is about to get its node; undefined if the engine names it. In a paused update, it has an older spec. */
export function hostnameOfNew(view: StoreView, task: Task): string | undefined {
  const service = view.get('service', task.serviceId)
  if (!service || task.standsFor || !hasLastingReplicas(view, service)) return undefined
  const keeps = hasFreeHostname(task) && (hasData(task) || hasUnlistedVolume(view, task))
  return keeps ? replicaHostname(view, service, task.slot) : undefined
}

export function keepsHostnames(view: StoreView, service: Service): boolean {
  return hasLastingReplicas(view, service) && hasData(slotOf(service, 1)) && hasFreeHostname(slotOf(service, 1))
}

/**
 * The name under which the replica's data was written last. The claims come before ended tasks, because the history may have lost the
 * newest of those. They come before Compose's container only if that has not run since.
 */
export function replicaHostname(view: StoreView, service: Service, slot: number): string {
  const started = view.tasksOfSlot(service.id, slot).filter((task) => hasStarted(task) && hasFreeHostname(task))
  const present = newest(started.filter((task) => isLive(task) && !hasEnded(task)))
  const ofCompose = settingValue(SERVICE.formerHostnames, service.spec.Labels)?.[slot - 1] ?? []
  const [recorded] = claimedHostnames(view, service, slot)
    .concat(ofCompose)
    .toSorted((a, b) => parseTime(b.at) - parseTime(a.at))
  return hostnameOf(present) ?? recorded?.name ?? hostnameOf(newest(started)) ?? firstHostname(view, service, slot)
}

/** Whether the service is a project's, and never runs two tasks in one slot. */
function hasLastingReplicas(view: StoreView, service: Service): boolean {
  const { spec, schedule } = service
  if (!asksForKeptHostname(spec.Labels)) return false
  const mayStartFirst = [spec.UpdateConfig, spec.RollbackConfig].some((config) => config?.Order === 'start-first')
  return serviceKind(spec) === 'replicated' && !schedule && !(mayStartFirst && allowsTwoWriters(view, service))
}

/** After a first `up --detach`, the spec may lack the volumes of the image. They have no claim then, so the name passes from task to task. */
function hasUnlistedVolume(view: StoreView, task: Task): boolean {
  if (settingValue(SERVICE.imageVolumes, task.serviceLabels) !== 'keep') return false
  const nodeIds = new Set(view.tasksOfSlot(task.serviceId, task.slot).map(({ nodeId }) => nodeId))
  return [...nodeIds]
    .flatMap((nodeId) => view.volumesOfNode(nodeId))
    .some(({ spec: { Name, Labels } }) => {
      const path = Labels[IMAGE_VOLUME_LABEL]
      if (path === undefined) return false
      const Mounts = [imageVolumeMount(task.serviceLabels[STACK_LABEL] ?? '', task.serviceName, path)]
      return dataMounts({ ...task, spec: { ContainerSpec: { Mounts } } })[0]?.name === Name
    })
}

function claimedHostnames(view: StoreView, { spec: { Name = '' } }: Service, slot: number): readonly DatedHostname[] {
  return [...view.volumesOfSlot(Name, slot), ...view.volumesLeftBy(Name)]
    .flatMap(({ slots, leftBy = [] }) => [...slots, ...leftBy])
    .flatMap((claim) => (claim.service === Name && claim.slot === slot && claim.hostname) || [])
}

/** A task that was only prepared has a container too, and ends in the same state as one that has run. */
function hasStarted({ status, stopAt }: Task): boolean {
  const hasRun = status.listeningPorts !== undefined || stopAt !== undefined
  return hasRun || ['starting', 'running', 'complete', 'failed'].includes(status.state)
}

function hostnameOf(task: Task | undefined): string | undefined {
  return task?.keptHostname ?? (task?.status.container?.ContainerID?.slice(0, HOSTNAME_DIGITS) || undefined)
}

/**
 * The name is chosen before the container exists, so that no crash can come between its first use and its record. It is derived, because
 * data on shared storage has no claim that could remember a random one.
 */
function firstHostname(view: StoreView, { spec }: Service, slot: number): string {
  return createHash('sha256')
    .update(`${view.cluster()?.id}/${spec.Name}/${slot}`)
    .digest('hex')
    .slice(0, HOSTNAME_DIGITS)
}
