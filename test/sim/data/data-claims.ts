// Rules 1 and 2: a task starts on the newest data of its slot, or says that it does not. A slot's claim is the disk on which its last task
// started. Claims belong to the volume's name and the slot's number, so they outlast the name of the service.

import type { DataMount } from '../../../src/api/mounts/data-mounts.ts'
import type { Task, Volume } from '../../../src/api/objects.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { isLive } from '../../../src/manager/tasks/slots.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { allDisks, type Contents, commonLength, contains, contentsAt, isSameLine } from './data-contents.ts'
import { exempts } from './data-limits.ts'
import type { Assignment } from './data-task-times.ts'
import { WRITERS_LABEL } from './data-writers.ts'

export interface Place {
  readonly name: string
  readonly slot: number
}

export interface Claim extends Place {
  /** the name that the service had when the slot's last task started; empty if a renaming has given the claim to this slot since */
  readonly service: string
  readonly serviceId?: string
  /** the list on the disk, so it grows with each write; undefined: the operator has given the data up */
  readonly writes: Contents | undefined
  readonly machine: SimMachine | undefined
  readonly nodeId: string
  /** A task that was assigned before this is left over on a node that was out of reach, and its writes do not count. */
  readonly since: Assignment
  /** how many writes the data had when the slot first started on it */
  readonly foundLength?: number
  /** other data on which the slot has started with a notice */
  readonly standIn?: Contents
}

export interface Start {
  readonly machine: SimMachine
  readonly task: Task
  readonly mount: DataMount
  readonly assignment: Assignment
  readonly view: StoreView
}

/** `recovery` and `unknown` leave writes of `from` behind: the first with a notice, the second because nobody could tell the cluster. */
export type Verdict =
  | { readonly kind: 'left over' | 'fine' }
  | { readonly kind: 'recovery' | 'unknown'; readonly from: Claim }

/** Replicas that began within this time are of the same age. */
export const START_TAKES_MS = 5_000

export class Claims {
  readonly #cluster: SimulatedCluster
  readonly #claims = new Map<string, Claim>()
  /** by service and place: the data of a further replica, while another service has the claim of that place */
  readonly #beside = new Map<string, Contents>()
  /** by name: when the user was last told that a task does not get the newest data, or has asked for that */
  readonly #toldMs = new Map<string, number>()
  /** by name: when the cluster last announced a recovery */
  readonly #recoveredMs = new Map<string, number>()
  /** the nodes that the cluster knew at its last rewind, and therefore has to wait for */
  #awaited: ReadonlySet<string> = new Set()
  /** the claims whose data the operator has given up */
  readonly #givenUp = new Set<Claim>()
  /** the data that the operator has chosen with `volume use` */
  readonly #used = new Set<Contents>()
  /** by node: when it first reported its volumes after the last rewind */
  readonly #heardMs = new Map<string, number>()
  /** wall time */
  #rewoundMs = 0

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  all(): readonly Claim[] {
    return [...this.#claims.values()]
  }

  named(name: string): readonly Claim[] {
    return this.all().filter((claim) => claim.name === name)
  }

  told(name: string): void {
    this.#toldMs.set(name, this.#cluster.clock.nowMs())
  }

  recovered(name: string): void {
    this.#recoveredMs.set(name, this.#cluster.clock.nowMs())
  }

  /** Whether the cluster has announced a recovery after the claim's task was assigned. */
  isRecovered({ name, since }: Claim): boolean {
    return (this.#recoveredMs.get(name) ?? 0) > since.atMs
  }

  used(writes: Contents): void {
    this.#used.add(writes)
  }

  heard(nodeId: string): void {
    this.#heardMs.set(nodeId, this.#cluster.clock.nowMs())
  }

  rewound(view: StoreView): void {
    this.#heardMs.clear()
    this.#rewoundMs = this.#cluster.clock.wallMs()
    this.#awaited = new Set(view.list('node').map(({ id }) => id))
  }

  /** The claims that a command about this line of `volume ls` concerns. */
  meantBy({ spec: { Name: name }, slots, nodeId }: Volume): readonly Claim[] {
    const there = contentsAt(this.#cluster.machineOf(nodeId), name)
    const isKeptThere = (claim: Claim): boolean => claim.writes === there && !this.#isOn('volume', claim)
    const isListed = (claim: Claim): boolean => slots.some(({ slot }) => slot === claim.slot)
    return this.all().filter((claim) =>
      claim.name === name
        ? isListed(claim) || claim.nodeId === nodeId || isSameLine(claim.writes ?? [], there)
        : isKeptThere(claim),
    )
  }

  /** These slots may start on any data. Returns a function that takes this back. */
  giveUp(places: readonly Place[]): () => void {
    const since = { atMs: this.#cluster.clock.nowMs(), rewinds: this.#cluster.rewinds }
    const before = new Map(places.map((place) => [placeKey(place), this.#claims.get(placeKey(place))]))
    for (const claim of before.values()) if (claim) this.#givenUp.add(claim)
    const nothing = { writes: undefined, machine: undefined, nodeId: '', service: '' }
    for (const { name, slot } of places) this.#set({ name, slot, ...nothing, since })
    return () => {
      for (const [key, claim] of before) {
        if (claim) this.#givenUp.delete(claim)
        if (this.#claims.get(key)?.since !== since) continue
        if (claim) this.#set(claim)
        else this.#claims.delete(key)
      }
    }
  }

  /** The operator has chosen this data for the slots, after `giveUp`. */
  choose(places: readonly Place[], data: Pick<Claim, 'writes' | 'machine' | 'nodeId'>): void {
    for (const place of places) {
      // A task may have started on the other data while the command ran.
      const open = this.#claims.get(placeKey(place))
      if (open) this.#set({ ...open, ...data })
    }
  }

  /** @throws {ClusterViolation} */
  writerStarts(start: Start): Verdict {
    const { machine, task, mount, assignment } = start
    const found = contentsAt(machine, mount.name)
    const claim = this.#claims.get(placeKey({ name: mount.name, slot: task.slot }))
    if (claim && assignment.atMs < claim.since.atMs) return { kind: 'left over' }
    if (!claim?.writes && isBorrowing(task)) return { kind: 'fine' }
    if (claim?.writes && contains(found, claim.writes)) return this.#adopt(start, claim, { kind: 'fine' })
    if (!claim) return this.#adopt(start, undefined, { kind: 'fine' })
    const ownKey = `${task.serviceName} ${placeKey(claim)}`
    const isOfOtherService = claim.service !== task.serviceName && start.view.byName('service', claim.service)
    if (isOfOtherService && task.slot > 1 && !mount.isPerSlot && this.#isOn('volume', claim)) {
      this.#beside.set(ownKey, found)
      return { kind: 'fine' }
    }
    const beside = this.#beside.get(ownKey)
    this.#beside.delete(ownKey)
    if (beside && contains(found, beside)) return this.#adopt(start, undefined, { kind: 'fine' })
    const inherited = this.#inherited(start, claim)
    if (inherited) this.#set({ ...claim, slot: inherited.slot, service: '' })
    if (inherited || !claim.writes) return this.#adopt(start, undefined, { kind: 'fine' })
    const isTold = task.volumeNotice !== undefined || this.#isTold(claim)
    const isEmptyCopy = found.length === 0 && task.volumeNotice?.startsWith('runs on a copy') === true
    if (isTold && (isSameLine(found, claim.writes) || isEmptyCopy))
      return this.#adopt(start, claim, { kind: 'recovery', from: claim })
    const isUnknown = contains(found, this.#knowable(claim, start.view)) || this.#isOutOfSight(start, claim)
    // A slot that borrows returns to its own data.
    if (isUnknown && !(isBorrowing(task) && !mount.isPerSlot))
      return this.#adopt(start, claim, { kind: 'unknown', from: claim })
    if (this.#returnsToGivenUp(found, claim)) return this.#adopt(start, undefined, { kind: 'fine' })
    const isReplaced = this.#isOn('kept', claim) && !this.#isOn('volume', claim)
    if (isReplaced && (isTold || (claim.standIn && contains(found, claim.standIn)))) {
      this.#cluster.mark('start after the data of a slot was replaced')
      return this.#adopt(start, undefined, { kind: 'fine' })
    }
    if (task.volumeNotice === undefined || mount.isPerSlot) throw violation(start, claim)
    // A replica that a rebalancing moves without the volume that it shares does not return to it.
    if (task.origin?.kind === 'move') return this.#adopt(start, undefined, { kind: 'fine' })
    if (this.#isDisplaced(start, claim)) return this.#adopt(start, undefined, { kind: 'fine' })
    this.#cluster.mark('start on the volume of another replica')
    this.#set({ ...claim, standIn: found, since: { ...claim.since, atMs: assignment.atMs } })
    return { kind: 'fine' }
  }

  /** A reader may follow any replica that writes under the name, or is about to. @throws {ClusterViolation} */
  readerStarts(start: Start): void {
    const { machine, task, mount, assignment, view } = start
    const found = contentsAt(machine, mount.name)
    const claims = this.named(mount.name)
    const hasNotice = task.volumeNotice !== undefined
    if (hasNotice && task.spec.Placement?.Constraints?.length && (assignment.allowsStandIn || found.length > 0)) {
      this.#cluster.mark('reader kept from its data')
      return
    }
    const allows = (claim: Claim): boolean =>
      assignment.atMs < claim.since.atMs ||
      contains(found, this.#knowable(claim, view)) ||
      this.#isOutOfSight(start, claim) ||
      (hasNotice && (this.#isOn('kept', claim) || claim.since.rewinds < this.#cluster.rewinds)) ||
      (isSameLine(found, claim.writes ?? []) && (hasNotice || this.#isTold(claim) || this.isRecovered(claim)))
    if (claims.length > 0 && !claims.some(allows)) throw violation(start, claims[0]!)
    if (found.length > 0) this.#cluster.mark('reader starts on data')
  }

  /** A renamed service may number the volumes of one name anew, as long as its first slot gets no younger data than before. */
  #inherited({ machine, task, mount, view }: Start, own: Claim): Claim | undefined {
    const found = contentsAt(machine, mount.name)
    const beganMs = ({ writes }: Claim): number => writes?.[0]?.wallMs ?? 0
    const isLeft = (claim: Claim): boolean => claim.service !== task.serviceName
    if (!isLeft(own) || isBorrowing(task)) return undefined
    // A slot without data may also just share the volume of one that goes on.
    const isFree = ({ slot }: Claim): boolean =>
      own.writes !== undefined || !view.tasksOfSlot(task.serviceId, slot).some(isLive)
    return this.named(mount.name)
      .filter((other) => isLeft(other) || other.serviceId !== task.serviceId)
      .filter((other) => isFree(other) && other.writes && contains(found, other.writes))
      .sort((a, b) => b.slot - a.slot)
      .find((other) => task.slot > 1 || !own.writes || beganMs(other) < beganMs(own) + START_TAKES_MS)
  }

  /**
   * A known limit: a renaming, or `volume use` of a volume with one writer, can give the data of a slot to another replica. `volume ls`
   * shows that, and the slot's task says that it goes on with a new volume.
   */
  #isDisplaced({ task, mount, view }: Start, { writes = [], service }: Claim): boolean {
    const hasHeir = ({ nodeId, slots }: Volume): boolean =>
      contains(contentsAt(this.#cluster.machineOf(nodeId), mount.name), writes) &&
      slots.some((heir) => heir.service === task.serviceName && heir.slot !== task.slot)
    return exempts(
      this.#cluster,
      'displaced',
      (service !== task.serviceName || mount.labels[WRITERS_LABEL] === '1') &&
        task.volumeNotice?.startsWith('runs without the data of') === true &&
        view.volumesNamed(mount.name).some(hasHeir),
    )
  }

  /**
   * A known limit: a restore returns a slot to a volume that was given up after the backup, if the slot has shared another replica's
   * volume since. The disks look the same as if it had only borrowed that one.
   */
  #returnsToGivenUp(found: Contents, claim: Claim): boolean {
    return exempts(
      this.#cluster,
      'givenBack',
      claim.since.rewinds < this.#cluster.rewinds &&
        this.named(claim.name).some(({ slot, writes }) => slot !== claim.slot && writes === claim.writes) &&
        [...this.#givenUp].some(({ slot, writes }) => slot === claim.slot && writes === found),
    )
  }

  /** Slots that have shared a disk share its successor too, if it has one. */
  #adopt({ machine, task, mount, assignment }: Start, former: Claim | undefined, verdict: Verdict): Verdict {
    const { name } = mount
    const place = { writes: contentsAt(machine, name), machine, nodeId: task.nodeId, serviceId: task.serviceId }
    const isGone = verdict.kind === 'unknown' && !isSameLine(place.writes, verdict.from.writes ?? [])
    const sharers = this.named(name).filter(
      ({ writes }) => writes && writes === former?.writes && writes !== place.writes && !isGone,
    )
    const foundLength = (slot: number): number => {
      const before = this.#claims.get(placeKey({ name, slot }))
      return before?.writes && isSameLine(place.writes, before.writes)
        ? Math.min(before.foundLength ?? 0, place.writes.length)
        : place.writes.length
    }
    const late = sharers.filter(
      (one) => one.slot !== task.slot && this.#isLateSharer(one, commonLength(place.writes, one.writes ?? [])),
    )
    this.giveUp(late)
    for (const { slot } of [...sharers.filter((one) => !late.includes(one)), task])
      this.#set({ name, slot, ...place, service: task.serviceName, since: assignment, foundLength: foundLength(slot) })
    return verdict
  }

  /** The part of the claim that the cluster can know of: after a rewind, only what lies on the nodes that it has to wait for. */
  #knowable(claim: Claim, view: StoreView): Contents {
    const { writes = [], since, nodeId } = claim
    const { machines, rewinds } = this.#cluster
    const disks = allDisks(machines).filter(({ kind }) => kind !== 'kept')
    if (since.rewinds === rewinds)
      return view.get('node', nodeId) || disks.some((disk) => isSameLine(disk.writes, writes)) ? writes : []
    const lengths = disks
      .filter(({ machine: { files } }) => files && this.#awaited.has(files.nodeId) && view.get('node', files.nodeId))
      .map((disk) => commonLength(disk.writes, writes))
    const length = Math.max(0, ...lengths)
    return length > 0 && this.#isLateSharer(claim, length) ? [] : writes.slice(0, length)
  }

  /**
   * A known limit: after a restore, nothing ties a further replica to a volume that it has shared, if what is left of that volume is from
   * before its first write.
   */
  #isLateSharer({ slot, since, foundLength = 0 }: Claim, leftLength: number): boolean {
    return exempts(
      this.#cluster,
      'lateSharer',
      slot > 1 && since.rewinds < this.#cluster.rewinds && leftLength <= foundLength,
    )
  }

  /**
   * A known limit: after a rewind, a task does not wait for a silent node whose data only `volume use` has made the valid one. Nor does it
   * if a left-over task has gone on writing to older data.
   */
  #isOutOfSight({ machine, mount, assignment }: Start, { writes = [], since, nodeId }: Claim): boolean {
    const found = contentsAt(machine, mount.name)
    const wasSilent = since.rewinds < this.#cluster.rewinds && (this.#heardMs.get(nodeId) ?? Infinity) > assignment.atMs
    const hasGoneOn = isSameLine(found, writes) && found.at(-1)!.wallMs > this.#rewoundMs
    return exempts(
      this.#cluster,
      'outOfSight',
      wasSilent && (hasGoneOn || (found.length > 0 && this.#used.has(writes))),
    )
  }

  #isTold({ name, since }: Claim): boolean {
    return (this.#toldMs.get(name) ?? 0) > since.atMs
  }

  #isOn(kind: 'volume' | 'kept', { writes = [] }: Claim): boolean {
    return allDisks(this.#cluster.machines).some((disk) => disk.kind === kind && contains(disk.writes, writes))
  }

  #set(claim: Claim): void {
    this.#claims.set(placeKey(claim), claim)
  }
}

function isBorrowing({ volumeNotice = '' }: Task): boolean {
  return volumeNotice.startsWith('runs without its own data')
}

function placeKey({ name, slot }: Place): string {
  return `${name} ${slot}`
}

function violation({ machine, task, mount }: Start, { writes = [], machine: holder }: Claim): ClusterViolation {
  const found = contentsAt(machine, mount.name)
  const data = found.length === 0 ? 'an empty' : isSameLine(found, writes) ? 'an older' : 'another'
  const who = `${mount.writes ? 'writer' : 'reader'} ${task.serviceName}.${task.slot} (${task.id})`
  return new ClusterViolation(
    'a task starts on the newest data',
    `${who} starts on ${data} ${mount.name} on ${machine.host}; its data was last written on ${holder?.host}`,
  )
}
