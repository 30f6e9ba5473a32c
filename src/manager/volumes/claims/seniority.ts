// Decides which slots keep or inherit data, by seniority: the order in which the slots of a service got their data. A service that is
// scaled down keeps its oldest data, and one that is scaled up reuses the oldest data first.

import { type DataMount, dataMounts, type SlotSpec } from '../../../api/mounts/data-mounts.ts'
import type { Service, Task, Volume } from '../../../api/objects.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { StoreView } from '../../store/types.ts'
import { followsBindData, writesTo } from '../../tasks/bind-data.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { replicas, serviceKind } from '../../tasks/service-settings.ts'
import { admits, hasContents, isInService, isLeft, mayHaveContents, usersOf } from '../records/volume-users.ts'

/**
 * Sorts the oldest claim first, and claims without `since` last. Only claims that an earlier version has stored lack it. They belong to removed
 * slots, because a survey adds `since` to the claims of running tasks.
 */
export function bySeniority(a: VolumeSlot, b: VolumeSlot): number {
  return compareText(a.since ?? '~', b.since ?? '~') || a.slot - b.slot
}

/** The slots that have volume data, the most senior first. Volumes that are named after their slots are ordered by slot number. */
export function slotsWithData(view: StoreView, service: Service): readonly number[] {
  const name = service.spec.Name ?? ''
  const claimsOf = (volume: Volume): readonly VolumeSlot[] =>
    usersOf(view, volume).flatMap(({ service: user, slot, mount }) => {
      const claim = volume.slots.find((one) => one.service === name && one.slot === slot)
      return user.id === service.id && claim ? [mount.isPerSlot ? { ...claim, since: '' } : claim] : []
    })
  const own = view.volumesOfService(name)
  const ofBinds = (followsBindData(view, service) ? own : []).flatMap(({ spec, slots }) =>
    slots.filter((claim) => claim.service === name && writesTo(slotOf(service, claim.slot), spec.Name)),
  )
  const slots = [...own.flatMap(claimsOf), ...ofBinds].sort(bySeniority).map(({ slot }) => slot)
  const inherits = slots.length > 0 && !slots.includes(1) && hasOutdatedClaims(view, service, own)
  return [...new Set([...(inherits ? [1] : []), ...slots])]
}

/**
 * Whether the claims under the service's name are outdated: the service was renamed and renamed back, and has used other data in between.
 */
function hasOutdatedClaims(view: StoreView, service: Service, own: readonly Volume[]): boolean {
  if (own.some(({ slots }) => slots.some(({ serviceId }) => serviceId === service.id))) return false
  const first = slotOf(service, 1)
  return dataMounts(first).some((mount) => {
    const left = mount.writes && leftTo(view, first, mount)
    return left && own.every(({ usedAt }) => usedAt < left.usedAt)
  })
}

/**
 * The `since` of a new claim. If the service has no other replica, the claim is backdated to the oldest claim of its removed slots.
 * Otherwise scaling to 0 and back would prefer a removed slot, and abandon the data of this replica.
 */
export function seniorityOfNew(view: StoreView, task: Task, since: string): string {
  const others = view
    .volumesOfService(task.serviceName)
    .flatMap(({ slots }) => slots.filter(({ service, slot }) => service === task.serviceName && slot !== task.slot))
  if (others.some((claim) => isInService(view, claim))) return since
  return others.reduce((earliest, { since: other = since }) => (other < earliest ? other : earliest), since)
}

/**
 * The volume of this name that the slot inherits from a removed service: that of the slot with its number. If the service
 * has other numbers, the first slot gets the data of the most senior slot, and so on, so that the oldest data stays in use.
 * If several removed services claim volumes of this name, it prefers one with reachable data, and then the newest claim.
 */
export function leftTo(view: StoreView, heir: SlotSpec, { name, isPerSlot }: DataMount): Volume | undefined {
  const { slot, serviceName } = heir
  const claims = view
    .volumesNamed(name)
    .flatMap(({ slots }) => slots.filter(({ service }) => !view.byName('service', service)))
  const newestFirst = claims.sort(bySeniority).reverse()
  const offers = [...new Set(newestFirst.map(({ service }) => service))].flatMap((former) => {
    const all = view.volumesOfService(former).flatMap(({ slots }) => slots.filter(({ service }) => service === former))
    const order = [...new Set(all.sort(bySeniority).map((claim) => claim.slot))]
    const own = isPerSlot || keepsNumbers(view, serviceName, former, order) ? slot : order[Math.max(slot, 1) - 1]
    if (own === undefined) return []
    const volume = view.volumesOfSlot(former, own).find(({ spec }) => spec.Name === name)
    const count = (of: string): number => volume?.slots.filter(({ service }) => service === of).length ?? 0
    // Do not let more replicas share a volume than shared it before.
    return [count(serviceName) < count(former) ? volume : undefined]
  })
  return offers.find((volume) => volume && hasContents(volume) && admits(view, heir, volume)) ?? offers[0]
}

/** Whether the heir has the same slots as the removed service, and none has taken the data of another number yet. */
function keepsNumbers(view: StoreView, heir: string, former: string, slots: readonly number[]): boolean {
  const { spec } = view.byName('service', heir) ?? {}
  const count = spec && serviceKind(spec) === 'replicated' ? replicas(spec) : 0
  const isRenumbered = ({ slots: claims }: Volume): boolean =>
    claims.some(
      ({ service, slot }) => service === heir && !claims.some((one) => one.service === former && one.slot === slot),
    )
  return (
    slots.length === count && slots.every((slot) => slot <= count) && !view.volumesOfService(former).some(isRenumbered)
  )
}

/** Other volumes of this name that may have data, left by removed services that never used this volume. */
export function leftByOthers(view: StoreView, { spec, slots }: Volume): readonly Volume[] {
  const isOfOthers = (other: Volume): boolean =>
    other.slots.length > 0 && !other.slots.some(({ service }) => slots.some((claim) => claim.service === service))
  return view
    .volumesNamed(spec.Name)
    .filter((other) => isOfOthers(other) && isLeft(view, other) && mayHaveContents(other))
}
