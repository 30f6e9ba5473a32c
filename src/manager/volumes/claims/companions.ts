// Decides which slots of different services belong on one node. These companions share a local volume or a network namespace, directly or
// through others. They follow from the specs alone, so they are known before any of them has a task, a volume or even a service.

import { type DataMount, dataMounts, type SlotSpec } from '../../../api/mounts/data-mounts.ts'
import { networkOwnerName } from '../../../api/services/service-labels.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { labelledToStay } from '../../../api/volumes/labels.ts'
import type { StoreView } from '../../store/types.ts'
import { isGlobal, isJob } from '../../tasks/service-settings.ts'
import { sharesVolume } from '../../tasks/shared-volumes.ts'
import { isLive } from '../../tasks/slots.ts'

/**
 * The other slots that belong on the node of this one. Only a service's first replica shares a volume with another service, unless the
 * volume is named after the slot, or all replicas share it. A service that a release has yet to create has an empty `serviceId`.
 */
export function companionsOf(view: StoreView, slot: SlotSpec): readonly SlotSpec[] {
  const planned = plannedSpecs(view, (slot.standsFor ?? slot).serviceLabels[STACK_LABEL] ?? '')
  const found = new Map([[slot.serviceName, slot]])
  const followed = new Set<string>()
  for (const member of found.values())
    for (const other of [...neighboursOf(view, member, planned, followed), ...podMatesOf(view, member, planned)])
      if (!found.has(other.serviceName)) found.set(other.serviceName, other)
  return [...found.values()].slice(1)
}

/** @param followed the names of the volumes whose users were listed already; this adds the slot's */
function neighboursOf(
  view: StoreView,
  slot: SlotSpec,
  planned: ReadonlyMap<string, ServiceSpec>,
  followed: Set<string>,
): readonly SlotSpec[] {
  const isFirst = slot.slot <= firstSlot(view, slot.serviceName) || isJobSlot(view, slot)
  return sharedMounts(view, slot).flatMap(({ name, source, isPerSlot, writes }) => {
    if (followed.has(name) || !(isFirst || isPerSlot || sharesVolume(view, slot, name))) return []
    followed.add(name)
    const users = specsMounting(view, source, planned).flatMap((spec) => {
      const other = slotIn(view, spec, isPerSlot ? slot.slot : undefined)
      const mount = sharedMounts(view, other).find((one) => one.name === name)
      return mount ? [{ other, mount }] : []
    })
    return writes || users.some(({ mount }) => mount.writes) ? users.map(({ other }) => other) : []
  })
}

/** The slot's owner and its joiners (tasks/pods.ts). */
function podMatesOf(view: StoreView, slot: SlotSpec, planned: ReadonlyMap<string, ServiceSpec>): readonly SlotSpec[] {
  const owner = networkOwnerName(slot.serviceLabels)
  const existing = view.servicesOfStack(slot.serviceLabels[STACK_LABEL] ?? '').map(({ spec }) => spec)
  const mates = [...existing.filter(({ Name = '' }) => !planned.has(Name)), ...planned.values()]
    .filter(({ Name = '', Labels }) => Name === owner || networkOwnerName(Labels) === slot.serviceName)
    .filter((spec) => !isGlobal(spec) && !isJob(spec))
  return mates.map((spec) => slotIn(view, spec, slot.slot > firstSlot(view, slot.serviceName) ? slot.slot : undefined))
}

/** The slot's mounts that tie it to a node. It reads the slot's own labels, because its service may not exist yet. */
export function sharedMounts(view: StoreView, slot: SlotSpec): readonly DataMount[] {
  const cluster = view.cluster()
  return dataMounts(slot).filter(
    ({ isBind, labels }) =>
      !isBind && (labelledToStay(false, labels, slot.serviceLabels, cluster?.spec.Labels) ?? true),
  )
}

/** The spec that the slot's service is about to get from a release, or else its present one. */
export function comingSpec(view: StoreView, slot: SlotSpec): ServiceSpec | undefined {
  const planned = plannedSpecs(view, (slot.standsFor ?? slot).serviceLabels[STACK_LABEL] ?? '')
  return planned.get(slot.serviceName) ?? view.byName('service', slot.serviceName)?.spec
}

/** The specs that the stack's running release is about to write, by service name. */
function plannedSpecs(view: StoreView, stack: string): ReadonlyMap<string, ServiceSpec> {
  const release = view.releasesOf(stack).at(-1)
  if (release?.state !== 'running') return new Map()
  const waiting = new Set(release.steps.flatMap(({ service, state }) => (state === 'waiting' ? service : [])))
  const specs = release.revisionIds.flatMap((id) => view.get('revision', id)?.spec ?? [])
  return new Map(specs.flatMap((spec) => (waiting.has(spec.Name ?? '') ? [[spec.Name ?? '', spec]] : [])))
}

/** A global service is on every node, and the job of a `pre_start` step only stands for its service, so both are left out. */
function specsMounting(
  view: StoreView,
  source: string,
  planned: ReadonlyMap<string, ServiceSpec>,
): readonly ServiceSpec[] {
  const existing = view
    .servicesMounting(source)
    .filter(({ spec, preStartOf }) => !preStartOf && !planned.has(spec.Name ?? ''))
  const coming = [...planned.values()].filter(({ TaskTemplate }) =>
    TaskTemplate?.ContainerSpec?.Mounts?.some(({ Source }) => Source === source),
  )
  return [...existing.map(({ spec }) => spec), ...coming].filter((spec) => !isGlobal(spec))
}

/** @param slot undefined for the service's first slot */
function slotIn(view: StoreView, spec: ServiceSpec, slot: number | undefined): SlotSpec {
  const { Name = '', Labels = {}, TaskTemplate = {} } = spec
  return {
    spec: TaskTemplate,
    serviceId: view.byName('service', Name)?.id ?? '',
    serviceName: Name,
    serviceLabels: Labels,
    slot: slot ?? (isJob(spec) ? 0 : firstSlot(view, Name)),
  }
}

function firstSlot(view: StoreView, serviceName: string): number {
  const id = view.byName('service', serviceName)?.id ?? ''
  if (view.tasksOfSlot(id, 1).some(isLive)) return 1
  const lowest = view
    .tasksOfService(id)
    .reduce((min, task) => (isLive(task) ? Math.min(min, task.slot) : min), Infinity)
  return lowest === Infinity ? 1 : lowest
}

function isJobSlot(view: StoreView, { serviceId }: SlotSpec): boolean {
  return isJob(view.get('service', serviceId)?.spec ?? {})
}
