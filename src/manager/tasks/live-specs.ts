// Outdated tasks outlive their spec, for good if the update fails. So a service remembers what clients use of each spec that still has
// tasks: names, ports, virtual addresses and routes. The write that replaces a spec records it, so that no moment is without it. Only the
// allocator drops a record, because after a rollback the same write must return the record's ports and addresses to the service.

import { LIMITS } from '../../api/limits.ts'
import { PUBLISH_LABEL_PREFIX } from '../../api/networks/publish-addresses.ts'
import { heldVirtualIps } from '../../api/object-facts.ts'
import type { LiveSpec, Service, Task, VirtualIp } from '../../api/objects.ts'
import { HTTP_LABEL } from '../../api/settings/routes.ts'
import { SERVICE } from '../../api/settings/services.ts'
import type { Labels, ServiceSpec } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import type { StoreView } from '../store/types.ts'
import { isJob } from './service-settings.ts'
import { isLive, slotsOf } from './slots.ts'
import { DirtyTasks } from './task-dirty.ts'
import { isPaused, isUnderWay } from './update-run.ts'

/** Limits the size of a service. The oldest specs stay, because their tasks have served longest. */
const MAX_LIVE_SPECS = 8
const CLIENT_LABELS: readonly string[] = [HTTP_LABEL, 'traefik.', PUBLISH_LABEL_PREFIX, SERVICE.preferLocal.label]

/** Returns `next` with the specs that its tasks still need. A change that replaces no task takes effect for all tasks at once. */
export function withLiveSpecs(view: StoreView, current: Service, next: Service): Service {
  if (current.spec === next.spec || isJob(current.spec)) return next
  const [before, after] = [clientPart(current.spec), clientPart(next.spec)]
  if (specsEqual(before, after)) return next
  const { liveSpecs = [] } = current
  const tasks = holders(view, current)
  if (!replacesTasks(view, current, next, tasks))
    return current.liveSpecs ? { ...next, liveSpecs: liveSpecs.map((live) => relabelled(live, before, after)) } : next
  if (liveSpecs.length >= MAX_LIVE_SPECS) return next
  const versions = tasks.filter((task) => !liveSpecOf(current, task)).map(({ specVersion }) => specVersion)
  const live: LiveSpec = {
    // The orchestrator may be creating a task of the current version right now.
    specVersions: [...new Set([...versions, current.specVersion])],
    spec: before,
    // In a swap, `current` has already given up its claim to the port.
    ports: (view.get('service', current.id) ?? current).endpoint?.ports ?? [],
    virtualIps: offeredVirtualIps(current).filter(
      (ip) => isOn(before, ip.networkId) || current.endpoint?.virtualIps.some((own) => own.networkId === ip.networkId),
    ),
  }
  const all = [...liveSpecs, live]
  return hasRoomFor(all, [current.spec, next.spec]) ? { ...next, liveSpecs: all } : next
}

/** A service stores each port four times, which may fill a transaction. A record adds its ports twice, and must not block the update. */
function hasRoomFor(records: readonly LiveSpec[], specs: readonly ServiceSpec[]): boolean {
  const own = Math.max(...specs.map(({ EndpointSpec }) => EndpointSpec?.Ports?.length ?? 0))
  return own + records.flatMap(({ ports }) => ports).length / 2 <= LIMITS.servicePorts
}

/** The service's `liveSpecs` without the versions that have no outdated task any more; the same array if all have one. */
export function remainingLiveSpecs(view: StoreView, service: Service): Service['liveSpecs'] {
  const { liveSpecs } = service
  if (!liveSpecs) return undefined
  const dirty = new DirtyTasks(service)
  const outdated = holders(view, service).filter((task) => dirty.has(task, view.get('node', task.nodeId)))
  const versions = new Set(outdated.map(({ specVersion }) => specVersion))
  if (liveSpecs.every(({ specVersions }) => specVersions.every((version) => versions.has(version)))) return liveSpecs
  const remaining = liveSpecs
    .map((live) => ({ ...live, specVersions: live.specVersions.filter((version) => versions.has(version)) }))
    .filter(({ specVersions }) => specVersions.length > 0)
  return remaining.length > 0 ? remaining : undefined
}

/** undefined if clients reach the task as the service's current spec says */
export function liveSpecOf({ liveSpecs }: Service, { specVersion }: Task): LiveSpec | undefined {
  return liveSpecs?.find(({ specVersions }) => specVersions.includes(specVersion))
}

/** The addresses to which the service's names lead. A name that leads to the tasks themselves does so until the last of them is replaced. */
export function offeredVirtualIps(service: Service): readonly VirtualIp[] {
  const { liveSpecs = [] } = service
  const isDirect = (networkId: string): boolean =>
    liveSpecs.some(({ spec }) => spec.EndpointSpec?.Mode === 'dnsrr' && isOn(spec, networkId)) &&
    !liveSpecs.some(({ virtualIps }) => virtualIps.some((ip) => ip.networkId === networkId))
  return heldVirtualIps(service).filter(({ networkId }) => !isDirect(networkId))
}

/** The tasks that are meant to run, and those of which a node may get a copy when it returns during an update of a global service. */
function holders(view: StoreView, { id, spec, updateStatus }: Service): readonly Task[] {
  const tasks = view.tasksOfService(id)
  if (!spec.Mode?.Global || !(isPaused(updateStatus?.State) || isUnderWay(updateStatus?.State)))
    return tasks.filter(isLive)
  return slotsOf(tasks, true).flatMap((slot) => (slot.live.length > 0 ? slot.live : slot.tasks))
}

/** Judges this change alone: after a failed update, the tasks are outdated whatever it changes. */
function replacesTasks(view: StoreView, current: Service, next: Service, tasks: readonly Task[]): boolean {
  const { TaskTemplate = {}, Labels = {}, EndpointSpec = {} } = current.spec
  const upToDate: Partial<Task> = {
    spec: TaskTemplate,
    specVersion: current.specVersion,
    serviceLabels: Labels,
    endpoint: { spec: EndpointSpec, ports: [], virtualIps: [] },
  }
  const dirty = new DirtyTasks(next)
  return tasks.some((task) => dirty.has({ ...task, ...upToDate }, view.get('node', task.nodeId)))
}

function clientPart({ Name = '', Labels = {}, TaskTemplate, EndpointSpec = {} }: ServiceSpec): ServiceSpec {
  const isForClients = ([label]: readonly [string, string]): boolean =>
    CLIENT_LABELS.some((start) => label.trim().toLowerCase().startsWith(start))
  return {
    Name,
    Labels: Object.fromEntries(Object.entries(Labels).filter(isForClients)),
    TaskTemplate: { Networks: TaskTemplate?.Networks ?? [] },
    EndpointSpec,
  }
}

function relabelled(
  live: LiveSpec,
  { Labels: before = {} }: ServiceSpec,
  { Labels: after = {} }: ServiceSpec,
): LiveSpec {
  const isChanged = ([label]: readonly [string, string]): boolean => before[label] !== after[label]
  const labels: Labels = Object.fromEntries([
    ...Object.entries(live.spec.Labels ?? {}).filter((entry) => !isChanged(entry)),
    ...Object.entries(after).filter(isChanged),
  ])
  return { ...live, spec: { ...live.spec, Labels: labels } }
}

function isOn({ TaskTemplate }: ServiceSpec, networkId: string): boolean {
  return (TaskTemplate?.Networks ?? []).some(({ Target }) => Target === networkId)
}
