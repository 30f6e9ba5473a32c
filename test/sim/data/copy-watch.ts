// What `--data-from` promises, checked against the disks. A copy's task starts only on the whole data of one fill, a fill from the source
// itself is of one moment, the source is only read, and nothing stays of a removed copy.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Task, Volume } from '../../../src/api/objects.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { copySettings } from '../../../src/api/volumes/labels.ts'
import { downloadId } from '../../../src/api/volumes/restore.ts'
import { Store } from '../../../src/manager/store/store.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { Write } from '../machine/simulated-volumes.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { DataChecker } from './data-checker.ts'
import { allDisks, type Contents, contains, contentsAt } from './data-contents.ts'

export const SOURCE = 'shop'

const WHOLE = 'a copy starts on the whole data of one fill'
const ONE_MOMENT = 'a fill is of one moment'
const ONLY_READ = "a copy's source is only read"

/** The data that a fill has put into a volume of the copy. */
interface Installed {
  readonly fillId: string
  readonly name: string
  readonly fromNodeId: string | undefined
  readonly writes: Contents
}

export class CopyWatch {
  /** the stacks that were copies, and are ordinary ones now */
  readonly promoted = new Set<string>()
  readonly #cluster: SimulatedCluster
  readonly #checker: DataChecker
  /** While this holds, nothing but a fill could change the source. */
  readonly #isCalm: () => boolean
  /** the records that wait for a download, by its id */
  readonly #downloads = new Map<string, Volume>()
  readonly #installed: Installed[] = []
  /** the name of the copy, by each id under which a node may have a replica of its volumes */
  readonly #replicas = new Map<string, string>()
  /** the order of the source's writes on all machines, by their ids */
  readonly #numbers = new Map<string, number>()
  /** by `keyOf` a write: the number of the next one to that volume */
  readonly #nextNumbers = new Map<string, number>()
  /** the source as the first fill has found it */
  #source: string | undefined
  #view: StoreView = new Store()

  constructor(cluster: SimulatedCluster, checker: DataChecker, isCalm: () => boolean) {
    this.#cluster = cluster
    this.#checker = checker
    this.#isCalm = isCalm
    cluster.observers.add((event, view) => this.#observe(event, view))
    for (const machine of cluster.machines) {
      const { volumes } = machine
      const { onStart } = volumes
      volumes.onRestore = (id) => cluster.guard(() => this.#installs(machine, id))
      volumes.onWrite = (task, write) => cluster.guard(() => this.#writes(machine, task, write))
      volumes.onStart = (task) => {
        cluster.guard(() => this.#starts(machine, task))
        onStart(task)
      }
    }
  }

  /** What the store and the disks still have of a copy. */
  remains(view: StoreView, stack: string): readonly string[] {
    const records = view.list('volume').filter(({ spec }) => stackOf(spec.Name) === stack)
    return [
      ...records.map(({ spec }) => `the record of ${spec.Name} stays`),
      ...this.#cluster.machines.flatMap(({ host, volumes }) => [
        ...[...volumes.volumes.keys()].flatMap((name) => (stackOf(name) === stack ? `${host} keeps ${name}` : [])),
        ...volumes.copyIds().flatMap((id) => {
          if (this.#downloads.has(id)) return `${host} keeps a download of ${this.#downloads.get(id)?.spec.Name}`
          return this.#replicas.get(id) === stack ? `${host} keeps the replica ${id} of ${stack}` : []
        }),
      ]),
    ]
  }

  /** Tells the checker that the user has asked to delete all data of the copy. */
  #givesUp(stack: string): void {
    const disks = allDisks(this.#cluster.machines).filter(
      ({ name }) => (this.#replicas.get(name) ?? stackOf(name)) === stack,
    )
    const names = this.#installed.flatMap(({ name }) => (stackOf(name) === stack ? name : []))
    this.#checker.removingAll(
      new Set(names),
      disks.map(({ writes }) => writes),
    )
  }

  #observe({ old, new: next }: StoreEvent, view: StoreView): void {
    this.#view = view
    const [before, fill] = [old, next].map((one) => (one?.kind === 'stack' ? one.copy?.Fill : undefined))
    if (old?.kind === 'stack' && before?.HasData && !fill) this.promoted.add(old.name)
    if (fill && before?.State === 'running' && fill.State !== 'running')
      this.#cluster.mark(`copies: a fill is ${fill.State}`)
    if (before?.HasData && fill?.State === 'running' && !fill.HasData) this.#cluster.mark('copies: data is replaced')
    if (next?.kind === 'stack' && next.copy?.Fill.Error?.includes('down --volumes')) this.#givesUp(next.name)
    if (next?.kind === 'volume') this.#observeVolume(old?.kind === 'volume' ? old : undefined, next)
    if (fill) this.#source ??= this.#describeSource()
    if (this.#isCalm() && this.#source !== undefined && this.#source !== this.#describeSource())
      throw new ClusterViolation(ONLY_READ, `${this.#source} has become ${this.#describeSource()}`)
  }

  #observeVolume(old: Volume | undefined, volume: Volume): void {
    const { id, spec, nodeId, restore, restored } = volume
    if (stackOf(spec.Name) === SOURCE) {
      if (restore || restored) throw new ClusterViolation(ONLY_READ, `${spec.Name} is being restored`)
      return
    }
    this.#replicas.set(id, stackOf(spec.Name))
    if (restore) this.#downloads.set(downloadId(id, restore), volume)
    const machine = this.#cluster.machineOf(nodeId)
    if (machine && restored && restored.id === old?.restore?.id) this.#checker.restored(volume, machine)
  }

  /** Leaves out the lineages that change with each replica of their volume. */
  #describeSource(): string {
    const volumes = this.#view.list('volume').filter(({ spec }) => stackOf(spec.Name) === SOURCE)
    const tasks = this.#view.list('task').filter(({ serviceName }) => stackOf(serviceName) === SOURCE)
    return JSON.stringify([
      tasks.map(({ id, desiredState, status }) => [id, desiredState, status.state]),
      volumes.map(({ spec, nodeId, move, problem, slots }) => {
        const { stamp, labels = {}, lineage } = this.#cluster.machineOf(nodeId)?.volumes.volumes.get(spec.Name) ?? {}
        const line = copySettings(labels).copies === 0 && [lineage?.branch, lineage?.state, lineage?.holders]
        return [spec.Name, nodeId, stamp, move, problem, slots.map(({ service }) => service), line]
      }),
    ])
  }

  #writes(machine: SimMachine, { serviceName }: Task, { id, name }: Write): void {
    if (stackOf(name) !== SOURCE) return
    if (stackOf(serviceName) !== SOURCE) throw new ClusterViolation(ONLY_READ, `${serviceName} writes to ${name}`)
    if (!this.#numbers.has(id)) this.#numbers.set(id, this.#numbers.size)
    const contents = contentsAt(machine, name)
    const foreign = contents.find((write) => write.name !== name)
    if (foreign) throw new ClusterViolation(ONLY_READ, `${name} has a write to ${foreign.name}`)
    this.#nextNumbers.set(keyOf(contents.at(-2)), this.#numbers.get(id)!)
  }

  #installs(machine: SimMachine, id: string): void {
    const volume = this.#downloads.get(id)
    if (!volume?.restore) return
    const { id: fillId, from, snapshotId } = volume.restore
    const { Name: name } = volume.spec
    const writes = [...contentsAt(machine, name)]
    const stored = this.#cluster.repository.snapshots.get(snapshotId)?.writes
    const partner = SOURCE + name.slice(stackOf(name).length)
    if (writes.length === 0 || writes.some((write) => write.name !== partner || !this.#numbers.has(write.id)))
      throw new ClusterViolation(WHOLE, `${machine.host} installs other data as ${name} than that of ${partner}`)
    if (stored && !(contains(stored, writes) && contains(writes, stored)))
      throw new ClusterViolation(WHOLE, `${machine.host} installs other data as ${name} than the snapshot has`)
    this.#installed.push({ fillId, name, fromNodeId: from?.nodeId, writes })
    this.#checker.restoring(volume)
    if (this.#view.byName('stack', stackOf(name))?.copy?.Fill.ID !== fillId) this.#givesUp(stackOf(name))
    if (from) this.#checkMoment(this.#installed.filter((one) => one.fillId === fillId))
    else this.#cluster.mark('copies: a volume is filled from a backup')
  }

  /** There is such a moment unless one volume has a write that came after one which another volume lacks. */
  #checkMoment(parts: readonly Installed[]): void {
    for (const one of parts)
      for (const other of parts) {
        const last = this.#numbers.get(one.writes.at(-1)!.id)!
        if (last >= (this.#nextNumbers.get(keyOf(other.writes.at(-1))) ?? Infinity))
          throw new ClusterViolation(ONE_MOMENT, `${one.name} has a write from after one that ${other.name} lacks`)
      }
    if (new Set(parts.map(({ fromNodeId }) => fromNodeId)).size > 1)
      this.#cluster.mark('copies: a fill reads two nodes')
  }

  #starts(machine: SimMachine, task: Task): void {
    const stack = task.serviceLabels?.[STACK_LABEL] ?? ''
    const pairs = this.#view.byName('stack', stack)?.copy?.Fill.Pairs ?? []
    const mounted = dataMounts(task).map(({ name }) => name)
    const found = pairs.map(({ To }) =>
      (mounted.includes(To) ? [machine] : this.#cluster.machines).flatMap((one) => this.#fillsIn(one, To)),
    )
    if (found[0]?.some((fillId) => found.every((ids) => ids.includes(fillId))) === false) {
      const parts = pairs.map(({ To }, at) => `${To} has ${found[at]!.join(' or ') || 'none'}`)
      throw new ClusterViolation(WHOLE, `${task.serviceName} starts on ${machine.host}, and ${parts.join(', ')}`)
    }
  }

  /** The fills on whose data the volume builds. Several may have brought the same data. */
  #fillsIn(machine: SimMachine, name: string): readonly string[] {
    const brought = contentsAt(machine, name).filter((write) => write.name !== name)
    return this.#installed
      .filter((one) => one.name === name && one.writes.length === brought.length && contains(brought, one.writes))
      .map(({ fillId }) => fillId)
  }
}

/** The stack of a service, a volume or a kept volume. */
function stackOf(name: string): string {
  return name.split('_')[0]!
}

/** A task writes to all its volumes under one id. */
function keyOf(write: Write | undefined): string {
  return `${write?.name}/${write?.id}`
}
