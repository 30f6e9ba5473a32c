// The two ways in which a cluster continues from an earlier state while faults go on: from a backup after all managers are lost, and from
// one manager that the others have left behind. The disks of the nodes are then newer than the cluster's records.

import type { BackupState } from '../../../src/api/kinds/backup-archive.ts'
import { allObjects } from '../../../src/api/kinds/kinds.ts'
import { createKey, createRequest } from '../../../src/lib/crypto/x509.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { restoredCluster } from '../../../src/manager/membership/restored-cluster.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { issueCertificate } from '../cluster/cluster-certificate.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { isMember } from './cluster-disaster.ts'

/** The other managers continue without the remaining one for at most this long. */
const AHEAD_MS = 20_000
const OUTAGE_MS = 8_000
/** The operator reaches each node within this time. */
const REJOIN_WITHIN_MS = 20_000
const REJOIN_EVERY_MS = 2_000
const LIMIT_MS = 120_000

export class Rewinds {
  readonly #cluster: SimulatedCluster
  readonly #random: SeededRandom
  readonly #onRewound: (view: StoreView) => void
  readonly #backups: { readonly state: BackupState; readonly marks: Readonly<Record<string, number>> }[] = []

  /** @param onRewound gets the first state of each new cluster */
  constructor(cluster: SimulatedCluster, random: SeededRandom, onRewound: (view: StoreView) => void) {
    this.#cluster = cluster
    this.#random = random
    this.#onRewound = onRewound
  }

  backUp(view: StoreView): void {
    const state = { index: view.index, objects: allObjects(view) }
    this.#backups.push({ state, marks: { ...this.#cluster.marks } })
  }

  async rewind(): Promise<void> {
    const { machines } = this.#cluster
    await this.#cluster.until(() => !machines.some(({ busy }) => busy), LIMIT_MS, 'all machines have stopped')
    const members = machines.filter((machine) => isMember(machine) && !machine.isStalled)
    if (members.length > 1 && this.#random.float() < 0.7) await this.#force(this.#pick(members))
    else if (this.#backups.length > 0) await this.#restore()
  }

  /** All machines are lost with their disks, and a new one begins with the state from the repository. */
  async recover(readState: () => BackupState): Promise<void> {
    const cluster = this.#cluster
    await this.#lose(cluster.machines, 0)
    const machine = this.#pick(cluster.machines)
    cluster.trace(machine.host, 'recovers the cluster from the repository')
    cluster.mark('backups: the cluster is recovered')
    this.#backups.length = 0
    await this.#begin(machine, readState(), 0)
  }

  async #force(survivor: SimMachine): Promise<void> {
    const cluster = this.#cluster
    const lost = this.#managers().filter((machine) => machine !== survivor)
    survivor.busy = true
    for (const { host } of lost) cluster.network.cut(survivor.host, host)
    await cluster.advance(this.#random.float() * AHEAD_MS)
    await this.#lose(lost)
    for (const { host } of lost) cluster.network.heal(survivor.host, host)
    cluster.trace(survivor.host, 'a new cluster is made of this manager')
    cluster.mark('forced cluster')
    cluster.rewind([survivor.files?.raftId ?? ''])
    const raftId = `${survivor.files?.nodeId}-${this.#random.id().slice(0, 8)}`
    await this.#continueWith(survivor, survivor.beginAnew(raftId))
  }

  async #restore(): Promise<void> {
    const cluster = this.#cluster
    const random = this.#random
    const managers = this.#managers()
    const machine = this.#pick(random.float() < 0.8 ? managers : cluster.machines)
    const { state: backup, marks } = this.#pick(this.#backups)
    await this.#lose([...new Set([...managers, machine])])
    cluster.trace(machine.host, `restores the backup of index ${backup.index}`)
    cluster.mark('restore')
    for (const branch of ['move', 'recovery', 'restore'])
      if ((cluster.marks[branch] ?? 0) > (marks[branch] ?? 0) + (branch === 'restore' ? 1 : 0))
        cluster.mark(`restore older than a ${branch}`)
    await this.#begin(machine, backup, this.#pick([0, 15_000, 30_000, 600_000]))
  }

  async #begin(machine: SimMachine, backup: BackupState, awaitNodesMs: number): Promise<void> {
    const cluster = this.#cluster
    const { clusterId, nodeId, raftId, state } = restoredCluster({
      backup,
      requestPem: createRequest({ keyPem: createKey(), subject: { commonName: 'swarm-node' } }),
      address: machine.address,
      host: machine.ip,
      availability: 'active',
      awaitNodesMs,
      wallMs: cluster.clock.wallMs(),
      random: this.#random.fork(),
    })
    const certificate = issueCertificate(state.objects.find((object) => object.kind === 'cluster')!)
    cluster.rewind([])
    machine.busy = true
    machine.featureLevel = OWN_FEATURE_LEVEL
    const files = { nodeId, clusterId, raftId, certificate, role: 'manager' as const, joined: true }
    await this.#continueWith(machine, machine.bootstrap(state, files))
  }

  /** The machines return empty, some with their volumes. */
  async #lose(machines: readonly SimMachine[], keepingShare = 0.5): Promise<void> {
    const cluster = this.#cluster
    await cluster.until(() => !machines.some(({ busy }) => busy), LIMIT_MS, 'the lost machines have stopped')
    for (const machine of machines) {
      const keepsVolumes = this.#random.float() < keepingShare
      cluster.trace(machine.host, `is lost${keepsVolumes ? ', but for its volumes' : ' with its volumes'}`)
      machine.powerOff()
      machine.isLost = true
      if (keepsVolumes) machine.loseState()
      else machine.replace()
    }
    await cluster.advance(this.#random.float() * OUTAGE_MS)
    for (const machine of machines) {
      machine.isLost = false
      machine.powerOn()
    }
  }

  async #continueWith(manager: SimMachine, start: Promise<void>): Promise<void> {
    const cluster = this.#cluster
    await cluster.settled(start, 'a cluster of one')
    this.#onRewound(manager.manager!.store)
    manager.busy = false
    const { rewinds } = cluster
    const target = { nodeId: manager.files?.nodeId ?? '', address: manager.address }
    for (const machine of cluster.machines.filter((one) => one !== manager)) {
      const rejoin = (): void => {
        if (cluster.rewinds !== rewinds) return
        machine.rejoin(target)
        cluster.clock.setTimer(REJOIN_EVERY_MS, rejoin)
      }
      cluster.clock.setTimer(this.#random.float() * REJOIN_WITHIN_MS, rejoin)
    }
  }

  #managers(): readonly SimMachine[] {
    return this.#cluster.machines.filter(({ files }) => files?.role === 'manager')
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!
  }
}
