// Checks the five rules of docs/reference/volumes.md at each start of a container and after each change, also after a restore or a forced cluster.
// It checks from the contents of the disks, the operator's commands and what users are told; it asks the product for no decision.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Task, Volume } from '../../../src/api/objects.ts'
import { KEPT_LABEL } from '../../../src/api/volumes/labels.ts'
import { Store } from '../../../src/manager/store/store.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { RefusedWriters } from '../checks/cluster-refused-writers.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Claim, Claims, type Start } from './data-claims.ts'
import { allDisks, type Contents, contains, contentsAt, isSameLine } from './data-contents.ts'
import { dataComplaints } from './data-convergence.ts'
import { Deletions } from './data-deletions.ts'
import { Divergences } from './data-divergences.ts'
import { promiseOf, Recoveries } from './data-recoveries.ts'
import { TaskTimes } from './data-task-times.ts'
import { checkWriters } from './data-writers.ts'

/** Containers write this often, and the checker looks at the disks. */
const WRITE_EVERY_MS = 1_000

/** Tells the checker how a command has ended. It is not told if the outcome is unknown. */
export interface Outcomes {
  readonly done?: () => void
  readonly refused?: () => void
}

export class DataChecker {
  readonly #cluster: SimulatedCluster
  readonly #times: TaskTimes
  readonly #claims: Claims
  readonly #divergences: Divergences
  readonly #deletions: Deletions
  readonly #recoveries: Recoveries
  readonly #refused: RefusedWriters
  /** by name: all volumes that its writer mounts */
  readonly #partners = new Map<string, readonly string[]>()
  /** the newest committed state */
  #view: StoreView = new Store()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
    this.#times = new TaskTimes(cluster)
    this.#claims = new Claims(cluster)
    this.#divergences = new Divergences(cluster)
    this.#deletions = new Deletions(cluster)
    this.#recoveries = new Recoveries(cluster)
    this.#refused = new RefusedWriters(cluster)
    cluster.observers.add((event, view) => this.#observe(event, view))
    for (const machine of cluster.machines) {
      machine.volumes.onStart = (task) => cluster.guard(() => this.#starts(machine, task))
      machine.onErase = () => cluster.guard(() => this.#deletions.erasing(machine))
    }
    this.#lookLater()
  }

  /** The cluster continues from this earlier state. */
  rewound(view: StoreView): void {
    this.#view = view
    this.#times.rewound(view)
    this.#claims.rewound(view)
    this.#refused.rewound()
    this.#divergences.dissolved()
  }

  /** `volume rm`. Without force, it may not cost a running or waiting slot its data. */
  removing(volume: Volume, isForced: boolean): Outcomes {
    const { id, spec, nodeId, slots, copies } = volume
    const claims = this.#claims.meantBy(volume)
    const there = contentsAt(this.#cluster.machineOf(nodeId), spec.Name)
    if (!isForced && claims.some((claim) => claim.writes === there && this.#isNeeded(claim))) return {}
    const isKept = spec.Labels[KEPT_LABEL] !== undefined
    const contents = [there, ...claims.map(({ writes = [] }) => writes)]
    const forbid = this.#deletions.allow({
      contents,
      copiesOf: isKept ? undefined : [id, ...copies.flatMap(({ storedAs }) => storedAs ?? [])],
    })
    const reclaim = this.#claims.giveUp([...claims, ...slots.map(({ slot }) => ({ name: spec.Name, slot }))])
    this.#divergences.decided(spec.Name)
    if (isForced) this.#refused.decided(spec.Name)
    return {
      refused: () => {
        // The command may have deleted the volume before a race has stopped it.
        if (there.length > 0 && !allDisks(this.#cluster.machines).some(({ writes }) => writes === there)) return
        forbid()
        reclaim()
      },
    }
  }

  /** `down --volumes` of a copy, whose volumes have these names. */
  removingAll(names: Iterable<string>, contents: readonly Contents[]): void {
    this.#deletions.allow({ contents, copiesOf: undefined })
    for (const name of names) {
      this.#claims.giveUp(this.#claims.named(name))
      this.#divergences.decided(name)
    }
  }

  /** `volume use`, also of a kept volume. Its partners, and slots with other lines of the name, may get other data too. */
  choosing({ spec, nodeId }: Volume): Outcomes {
    const name = spec.Labels[KEPT_LABEL] ?? spec.Name
    const machine = this.#cluster.machineOf(nodeId)
    const writes = contentsAt(machine, spec.Name)
    const names = this.#partners.get(name) ?? [name]
    const ofLine = this.#claims.named(name).filter((claim) => isSameLine(claim.writes ?? [], writes))
    for (const one of names) this.#divergences.decided(one)
    this.#refused.decided(name)
    const refused = this.#claims.giveUp(names.flatMap((one) => this.#claims.named(one)))
    const done = (): void => {
      for (const one of names) this.#claims.used(contentsAt(machine, one))
      // A task may have started on the replaced data while the command waited for a node.
      const isReplaced = (claim: Claim): boolean => claim.writes !== contentsAt(machine, claim.name)
      this.#claims.giveUp(names.flatMap((one) => this.#claims.named(one)).filter(isReplaced))
      if (contentsAt(machine, name) === writes) this.#claims.choose(ofLine, { writes, machine, nodeId })
    }
    return { refused, done }
  }

  /** `up` has filled and claimed the volume, so the first replica must start on that data. */
  filled(name: string, machine: SimMachine, nodeId: string): void {
    const places = [{ name, slot: 1 }]
    this.#claims.giveUp(places)
    this.#claims.choose(places, { writes: contentsAt(machine, name), machine, nodeId })
  }

  /** A node has replaced the volume by a snapshot. Until the cluster knows that, its slots may get either data. */
  restoring(volume: Volume): void {
    const { spec, slots } = volume
    this.#claims.giveUp([...this.#claims.meantBy(volume), ...slots.map(({ slot }) => ({ name: spec.Name, slot }))])
    this.#divergences.decided(spec.Name)
  }

  /** The cluster calls the volume restored, so its slots must start on that data. */
  restored({ spec: { Name: name }, slots, nodeId }: Volume, machine: SimMachine): void {
    const places = slots.map(({ slot }) => ({ name, slot }))
    this.#claims.giveUp(places)
    this.#claims.choose(places, { writes: contentsAt(machine, name), machine, nodeId })
  }

  /** `volume move --from-copy`, which takes the volume's partners along. */
  recovering({ spec, nodeId }: Volume): Outcomes {
    const tell = (): void => {
      for (const name of this.#partners.get(spec.Name) ?? [spec.Name]) this.#claims.told(name)
    }
    const writes = contentsAt(this.#cluster.machineOf(nodeId), spec.Name)
    const done = (): void => {
      tell()
      this.#divergences.givenUp(writes)
    }
    tell()
    this.#refused.decided(spec.Name)
    return { done }
  }

  /** `swarm leave` or `node rm` without force, which may not take the only data of a slot out of the cluster. */
  retiring(nodeId: string): Outcomes {
    const before = this.#strandedOn(nodeId)
    const done = (): void => {
      const claim = this.#strandedOn(nodeId).find((one) => before.includes(one))
      if (claim)
        throw new ClusterViolation(
          'a slot keeps its claim',
          `${claim.machine?.host} is retired with the only ${claim.name}`,
        )
    }
    return { done }
  }

  /** The cluster knows no better way than to give the volume up. @throws {ClusterViolation} */
  advisedToGiveUp(volume: Volume): void {
    const claims = this.#claims.meantBy(volume)
    const copy = allDisks(this.#cluster.machines).find(
      ({ kind, writes, machine }) =>
        kind === 'copy' && machine.files && claims.some((claim) => isSameLine(claim.writes ?? [], writes)),
    )
    if (!copy) return
    const detail = `the only advice for ${volume.spec.Name} is to give it up, and ${copy.machine.host} has a copy`
    throw new ClusterViolation('a slot keeps its claim', detail)
  }

  /** `volume check` has answered. */
  checked(problems: readonly string[]): void {
    this.#divergences.checked(problems)
  }

  /** The list must become empty after the faults. */
  complaints(): readonly string[] {
    const wanted = this.#claims.all().filter(({ writes = [] }) => !this.#deletions.isGivenUp(writes))
    return [...this.#divergences.complaints(this.#claims), ...dataComplaints(this.#cluster, this.#view, wanted)]
  }

  #starts(machine: SimMachine, task: Task): void {
    const cluster = this.#cluster
    const assignment = this.#times.assignment(task)
    const recovered: (readonly [Start, Claim])[] = []
    for (const mount of dataMounts(task).filter(({ isBind }) => !isBind)) {
      const start = { machine, task: withNoticeOf(task, mount.name), mount, assignment, view: this.#view }
      const found = contentsAt(machine, mount.name)
      if (found.some(({ id }) => id === 'torn'))
        throw new ClusterViolation('a recovery keeps its promises', `${task.id} starts on a torn ${mount.name}`)
      this.#divergences.starts(start)
      if (!mount.writes) {
        this.#claims.readerStarts(start)
        continue
      }
      this.#partners.set(
        mount.name,
        dataMounts(task).map(({ name }) => name),
      )
      if (checkWriters(start, this.#times)) cluster.mark('writers overlap on request')
      const verdict = this.#claims.writerStarts(start)
      if (verdict.kind === 'left over') cluster.mark('a left-over task starts')
      if (!('from' in verdict)) continue
      const { writes = [], machine: holder, since } = verdict.from
      if (verdict.kind === 'recovery') recovered.push([start, verdict.from])
      // A node that was removed has only an id, and the node of a copy that a restored store has found has no name at all.
      const called = cluster.machines.find(({ host }) => host === promiseOf(start.task)?.host)
      const isCalledLost = verdict.kind === 'recovery' && (!called || called === holder)
      if (!isCalledLost && since.rewinds < cluster.rewinds && isSameLine(found, writes))
        this.#divergences.leftBehind(mount.name, writes)
    }
    if (recovered.length > 0) cluster.mark('start on a copy')
    this.#recoveries.starts(recovered)
  }

  #observe(event: StoreEvent, view: StoreView): void {
    const cluster = this.#cluster
    const { old, new: next } = event
    this.#view = view
    this.#refused.observe(event, view)
    const assigned = this.#times.observe(event, view)
    if (assigned?.volumeNotice)
      for (const { name } of dataMounts(assigned))
        if (withNoticeOf(assigned, name).volumeNotice) this.#claims.told(name)
    if (old?.kind === 'node' && next?.kind === 'node' && old.surveyedIn !== next.surveyedIn) this.#claims.heard(next.id)
    if (old?.kind === 'node' && !next) this.#divergences.dissolved()
    if (old?.kind === 'task' && next?.kind === 'task' && !isWaiting(old) && isWaiting(next))
      cluster.mark('a task waits for its data')
    if (old?.kind !== 'volume' || next?.kind !== 'volume') return
    this.#deletions.look()
    const isFromCopy = next.move?.cause === 'failover' || next.move?.cause === 'recovery'
    if (isFromCopy && next.move?.id !== old.move?.id) this.#recoveries.begun(next, view)
    if (next.recovery?.at !== old.recovery?.at) {
      cluster.mark('recovery')
      this.#claims.recovered(next.spec.Name)
      for (const { nodeId, writes = [] } of this.#claims.named(next.spec.Name))
        if (nodeId === old.nodeId) this.#divergences.givenUp(writes)
    } else if (old.move && !next.move) cluster.mark(old.nodeId === next.nodeId ? 'move abandoned' : 'move')
    if (next.problem?.at !== old.problem?.at && next.problem?.message.includes('longer pause'))
      cluster.mark('copy fails for its pause')
  }

  #lookLater(): void {
    const cluster = this.#cluster
    cluster.clock.setTimer(WRITE_EVERY_MS, () => {
      for (const { volumes } of cluster.machines) volumes.work()
      this.#recoveries.look(this.#view)
      cluster.guard(() => this.#deletions.look())
      this.#lookLater()
    })
  }

  /** The claims of slots in service whose newest writes are on this node alone. */
  #strandedOn(nodeId: string): readonly Claim[] {
    const { machines, rewinds } = this.#cluster
    return this.#claims.all().filter((claim) => {
      const { name, writes, machine, since, standIn } = claim
      const isThere = claim.nodeId === nodeId && (machine?.files?.nodeId ?? nodeId) === nodeId
      if (!writes || !isThere || standIn || since.rewinds < rewinds || contentsAt(machine, name) !== writes)
        return false
      const isElsewhere = allDisks(machines).some((disk) => disk.machine !== machine && contains(disk.writes, writes))
      return !isElsewhere && !this.#claims.isRecovered(claim) && this.#isNeeded(claim)
    })
  }

  /** Whether a live task of the claim's slot writes under its name. */
  #isNeeded({ name, slot }: Claim): boolean {
    return this.#view.list('task').some((task) => {
      const isLive = ['ready', 'running'].includes(task.desiredState) && this.#view.get('service', task.serviceId)
      return isLive && task.slot === slot && dataMounts(task).some((mount) => mount.name === name && mount.writes)
    })
  }
}

/** The task without the notices about its other volumes, which neither excuse nor promise anything for this one. */
function withNoticeOf({ volumeNotice: all = '', ...task }: Task, name: string): Task {
  const isAbout = (notice: string): boolean => (/(?:: the volume |\/)([\w-]+)/.exec(notice)?.[1] ?? name) === name
  const volumeNotice = all.split('; ').find(isAbout)
  return { ...task, ...(volumeNotice && { volumeNotice }) }
}

function isWaiting({ status }: Task): boolean {
  return status.error.startsWith('waiting for')
}
