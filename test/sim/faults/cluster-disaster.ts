// Simulates the loss of a cluster's majority and its recovery: `swarm init --force-new-cluster` on one remaining manager, removal of the
// lost nodes' records, and new joins. A manager of the old cluster that returns becomes a worker.

import type { SeededRandom } from '../../../src/lib/random.ts'
import { removeNode } from '../../../src/manager/control/cluster/nodes.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { issueCertificate, verifies } from '../cluster/cluster-certificate.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { join } from '../users/cluster-formation.ts'
import type { Requests } from '../users/cluster-requests.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

/** The others continue without the remaining manager for at most this long. */
const AHEAD_MS = 6_000
const ALONE_MS = 10_000
const LIMIT_MS = 120_000
/** A large cluster spares many lost nodes for two minutes. */
const DOWN_MS = 180_000

export interface DisasterOptions {
  readonly cluster: SimulatedCluster
  readonly requests: Requests
  readonly random: SeededRandom
  /** ends all other faults */
  readonly heal: () => void
  /** gets the first state of the new cluster */
  readonly onRewound: (view: StoreView) => void
}

/** Call this at the end of the phase with faults, which it ends. */
export async function loseMajority(options: DisasterOptions): Promise<void> {
  const { cluster, random, heal } = options
  const { machines } = cluster
  const members = machines.filter(isMember)
  const survivor = members[random.below(members.length)]
  if (!survivor) return heal()
  // From here on, writes that the others acknowledge are lost.
  const managers = machines.filter(({ files }) => files?.role === 'manager')
  for (const other of managers) if (other !== survivor) cluster.network.cut(survivor.host, other.host)
  await cluster.advance(random.float() * AHEAD_MS)
  const lost = machines.filter((machine) => machine !== survivor && machine.files?.role === 'manager')
  if (!isMember(survivor) || lost.length === 0) return heal()
  // A manager that has seen the survivor's demotion does not look for it.
  const returning = lost.filter(
    (machine) => isMember(machine) && votersOf(machine) > 1 && machine.knows(survivor.address),
  )
  const back = random.float() < 0.6 ? returning[random.below(returning.length)] : undefined
  const gone = lost.filter((machine) => machine !== back)
  const oldRaftIds = new Set([survivor, ...lost].map(({ files }) => files?.raftId ?? ''))

  cluster.trace('', `all managers but ${survivor.host} are lost${back ? `, ${back.host} for a while` : ''}`)
  for (const machine of lost) machine.powerOff()
  for (const machine of lost) machine.isLost = true
  for (const machine of gone) machine.replace()
  heal()
  await cluster.advance(ALONE_MS)
  await cluster.until(() => survivor.manager?.status() !== undefined, LIMIT_MS, 'the manager that is left runs')

  cluster.trace(survivor.host, 'a new cluster is made of this manager')
  cluster.rewind(oldRaftIds)
  await cluster.settled(survivor.beginAnew(`${survivor.files?.nodeId}-${random.id().slice(0, 8)}`), 'a cluster of one')
  options.onRewound(survivor.manager!.store)
  await cluster.until(() => survivor.manager?.isLeader === true, LIMIT_MS, 'the manager that is left leads')
  const { conf } = survivor.manager!.raft.status()
  if (conf.members.length !== 1)
    throw new ClusterViolation('convergence', `the new cluster has ${conf.members.length} members`)

  for (const machine of lost) machine.isLost = false
  back?.powerOn()
  // Machines that have not learned of this manager cannot find it, and it refuses those whose root it has missed. They have to leave.
  const trusted = issueCertificate(survivor.manager!.store.cluster()!)
  for (const machine of machines) {
    if (!machine.up || !machine.files || machine === survivor) continue
    const findsIt = machine === back || machine.knows(survivor.address)
    if (findsIt && verifies(trusted, machine.files.certificate)) continue
    cluster.trace(machine.host, `leaves, since ${findsIt ? 'its root is unknown' : 'it knows lost managers only'}`)
    machine.kill()
    machine.replace()
    gone.push(machine)
  }
  await removeLost(options, survivor)
  for (const [at, machine] of gone.entries()) {
    machine.powerOn()
    await join(options, machine, at === 0 ? 'manager' : 'worker')
  }
}

/** A node that was removed so that a rotation could end trusts no manager, and never learns of its removal. Its operator makes it leave. */
export function resetEstranged(cluster: SimulatedCluster): void {
  const store = cluster.leader()?.manager?.store
  if (!store) return
  const managers = issueCertificate(store.cluster()!)
  for (const machine of cluster.machines) {
    const { up, files } = machine
    if (!up || !files || store.get('node', files.nodeId) || verifies(files.certificate, managers)) continue
    cluster.trace(machine.host, 'leaves, since it was removed and has missed a rotation')
    cluster.mark('a removed node has missed a rotation')
    machine.powerOff()
    machine.loseState()
    machine.powerOn()
  }
}

/** A node that was away while all its managers were replaced cannot find the cluster. Its operator runs `swarm rejoin`, as `status` advises. */
export function rejoinStranded(cluster: SimulatedCluster): void {
  const leader = cluster.leader()
  const store = leader?.manager?.store
  if (!leader?.files || !store) return
  const managers = cluster.machines.filter(({ files }) => files?.role === 'manager')
  for (const machine of cluster.machines) {
    if (!machine.up || store.get('node', machine.files?.nodeId ?? '')?.status.state !== 'down') continue
    if (managers.some((manager) => manager === machine || machine.knows(manager.address))) continue
    cluster.trace(machine.host, 'rejoins, since it knows only former managers')
    machine.rejoin({ nodeId: leader.files.nodeId, address: leader.address })
  }
}

/** Also removes nodes that had left according to the lost entries. */
async function removeLost({ cluster, requests }: DisasterOptions, survivor: SimMachine): Promise<void> {
  const store = survivor.manager!.store
  const nodes = store.list('node').filter(({ id }) => !cluster.machineOf(id))
  for (const { id, description } of nodes) {
    if (description.Hostname === undefined) continue
    await cluster.until(() => store.get('node', id)?.status.state === 'down', DOWN_MS, `the lost node ${id} is down`)
    await cluster.settled(removeNode(requests.contextOf(survivor), id, true), 'its removal')
  }
}

/** Whether a running manager knows that it has a vote. */
export function isMember({ manager, files }: SimMachine): boolean {
  return manager?.store.cluster() !== undefined && manager.status()?.conf.voters.includes(files?.raftId ?? '') === true
}

function votersOf({ manager }: SimMachine): number {
  return manager?.status()?.conf.voters.length ?? 0
}
