// What backups promise. A restored volume has exactly the data of the snapshot that was asked for, the volumes of one task are of one
// moment, and after `backup recover` no task starts without its stored data. Pruning takes no snapshot that is foreign, recent, the last of
// its volume, in use, or part of a state that stays, and no live lock is removed. A marked snapshot is never a volume's last one,
// and is never restored, since the operator names none. A key goes only when another one opens a state. No volume of a copy gets a snapshot.

import { parseSnapshot, type Snapshot } from '../../../src/api/backups/snapshot-tags.ts'
import { IDENTITY_FILE } from '../../../src/api/backups/state-keys.ts'
import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Task, Volume } from '../../../src/api/objects.ts'
import { downloadId } from '../../../src/api/volumes/restore.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { copyByLabels } from '../../../src/manager/tasks/stack-copies.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { type Content, sealedWith } from '../machine/simulated-repository.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { DataChecker } from './data-checker.ts'
import { type Contents, contains, contentsAt } from './data-contents.ts'

const RECENT_MS = 48 * 3_600_000
/** A command to forget may be on its way when a restore begins, and a leader that was cut off may not know of the restore. */
const COMMAND_TAKES_MS = 30_000

interface Download {
  readonly volume: Volume
  readonly snapshot: Snapshot
  readonly writes: Contents
  readonly sinceMs: number
}

export class BackupWatch {
  readonly #cluster: SimulatedCluster
  readonly #checker: DataChecker
  /** by the id of the download */
  readonly #downloads = new Map<string, Download>()

  constructor(cluster: SimulatedCluster, checker: DataChecker) {
    this.#cluster = cluster
    this.#checker = checker
    const { repository, machines, observers } = cluster
    observers.add((event, view) => this.#observe(event, view))
    repository.onForget = (listed) => cluster.guard(() => this.#forgets(parseSnapshot(listed)))
    repository.onRemoveKey = (id) => {
      const sealed = new Set(
        [...repository.keys].flatMap(([other, password]) => (other === id ? [] : sealedWith(password))),
      )
      const opens = ({ files }: Content): boolean => sealed.has(Buffer.from(files?.[IDENTITY_FILE] ?? []).toString())
      if (![...repository.snapshots.values()].some(opens)) cluster.fail(broken('no password recovers the cluster'))
      cluster.mark('backups: a replaced key is removed')
    }
    repository.onUnlock = ({ host, isAlive }) => {
      if (isAlive) cluster.fail(broken(`the live lock of ${host} is removed`))
      cluster.mark('backups: a stale lock is removed')
    }
    for (const machine of machines) {
      const { volumes } = machine
      const { onStart } = volumes
      volumes.onRestore = (id) => cluster.guard(() => this.#installed(machine, id))
      volumes.onStart = (task) => {
        cluster.guard(() => this.#starts(machine, task))
        onStart(task)
      }
    }
  }

  /** Those without a mark. */
  snapshots(): readonly Snapshot[] {
    return [...this.#cluster.repository.snapshots.values()]
      .flatMap((listed) => parseSnapshot(listed) ?? [])
      .filter((one) => !isMarked(one))
  }

  /** Notes the restores that the state has. */
  look(view: StoreView): void {
    for (const volume of view.list('volume')) this.#note(volume)
  }

  #note(volume: Volume): void {
    const { repository, clock } = this.#cluster
    const listed = repository.snapshots.get(volume.restore?.snapshotId ?? '')
    const snapshot = parseSnapshot(listed)
    const last = parseSnapshot(repository.snapshots.get(volume.backup?.stored?.snapshotId ?? ''))
    if (isMarked(snapshot) || isMarked(last)) throw broken(`${volume.spec.Name} relies on a marked snapshot`)
    if (volume.backup?.failure?.message.includes('is marked')) this.#cluster.mark('backups: a snapshot is marked')
    if (!volume.restore || !snapshot) return
    const id = downloadId(volume.id, volume.restore)
    const { sinceMs = clock.nowMs() } = this.#downloads.get(id) ?? {}
    this.#downloads.set(id, { volume, snapshot, writes: listed?.writes ?? [], sinceMs })
  }

  #observe({ old, new: next }: StoreEvent, view: StoreView): void {
    if (next?.kind !== 'volume') return
    this.#note(next)
    const before = old?.kind === 'volume' ? old.backup?.stored?.snapshotId : undefined
    const isStored = next.backup?.stored !== undefined && next.backup.stored.snapshotId !== before
    if (isStored && copyByLabels(view, next.spec.Labels))
      throw broken(`${next.spec.Name} is a copy's, and has a snapshot`)
    if (old?.kind !== 'volume' || !old.restore || next.restore || next.restored?.id !== old.restore.id) return
    const download = this.#downloads.get(downloadId(old.id, old.restore))
    const machine = this.#cluster.machineOf(next.nodeId)
    const found = contentsAt(machine, next.spec.Name)
    if (!download || !machine) return
    this.#cluster.mark(old.restore.isForLoss ? 'backups: a volume is recovered' : 'backups: a volume is restored')
    if (!contains(found, download.writes)) throw broken(`${next.spec.Name} is called restored, and has other data`)
    this.#checker.restored(next, machine)
    this.#checkMoment(download, view)
  }

  #installed(machine: SimMachine, id: string): void {
    const download = this.#downloads.get(id)
    if (!download) return
    const { volume, writes } = download
    const found = contentsAt(machine, volume.spec.Name)
    if (found.length !== writes.length || !contains(found, writes))
      throw broken(`${machine.host} installs other data as ${volume.spec.Name} than the snapshot has`)
    this.#checker.restoring(volume)
  }

  #checkMoment({ volume, writes }: Download, view: StoreView): void {
    for (const other of this.#downloads.values()) {
      const isPartner = other.volume.id !== volume.id && other.volume.restore?.id === volume.restore?.id
      const [last, own] = [other.writes.at(-1)?.id, writes.at(-1)?.id]
      const isOfOneTask = writes.some(({ id }) => id === last) || other.writes.some(({ id }) => id === own)
      if (!isPartner || !isOfOneTask || view.get('volume', other.volume.id) === undefined) continue
      this.#cluster.mark('backups: two volumes of a task are restored')
      if (last !== own)
        throw broken(`${volume.spec.Name} and ${other.volume.spec.Name} are restored to different moments`)
    }
  }

  /** The machines are new after a recovery, so no task is left over from before. */
  #starts(machine: SimMachine, task: Task): void {
    const view = this.#cluster.leader()?.manager?.store
    for (const { name, writes } of dataMounts(task)) {
      const awaited = view?.volumesOfSlot(task.serviceName, task.slot).find(({ spec }) => spec.Name === name)
      if (writes && awaited?.restore?.isForLoss && contentsAt(machine, name).length === 0 && !task.volumeNotice)
        throw broken(`${task.serviceName}.${task.slot} starts on an empty ${name} before its restore`)
    }
  }

  #forgets(snapshot: Snapshot | undefined): void {
    const cluster = this.#cluster
    const view = cluster.leader()?.manager?.store
    if (!snapshot || snapshot.clusterId !== (view?.cluster()?.id ?? snapshot.clusterId))
      throw broken('a snapshot of another program or cluster is removed')
    if (isMarked(snapshot)) return
    const { id, kind, number, timeMs } = snapshot
    const own = this.snapshots().filter(({ clusterId }) => clusterId === snapshot.clusterId)
    const isOfVolume = (other: Snapshot): boolean =>
      other.kind === 'volume' && kind === 'volume' && other.line === snapshot.line && other.isEmpty === snapshot.isEmpty
    const isUsed = (view?.list('volume') ?? []).some(({ id: volumeId, restore }) => {
      const download = restore?.snapshotId === id ? this.#downloads.get(downloadId(volumeId, restore)) : undefined
      return download !== undefined && cluster.clock.nowMs() - download.sinceMs > COMMAND_TAKES_MS
    })
    const reasons = {
      'is recent': cluster.clock.wallMs() - timeMs < RECENT_MS,
      'is the last one': !own.some(
        (other) => other.number > number && (isOfVolume(other) || (other.kind === kind && kind === 'state')),
      ),
      'is being restored': isUsed,
      'belongs to a state that stays':
        kind === 'volume' && own.some((one) => one.kind === 'state' && one.number === number),
    }
    const [reason] = Object.entries(reasons).find(([, holds]) => holds) ?? []
    if (reason) throw broken(`the ${kind} snapshot of run ${number} is removed, and ${reason}`)
    cluster.mark('backups: a snapshot expires')
  }
}

function isMarked(snapshot: Snapshot | undefined): boolean {
  return snapshot?.kind === 'volume' && snapshot.mark !== undefined
}

function broken(detail: string): ClusterViolation {
  return new ClusterViolation('backups keep their promises', detail)
}
