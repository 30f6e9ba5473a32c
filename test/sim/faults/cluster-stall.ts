// Lets the leader or a worker of a cluster without faults stand still. No node was away for long, so none may count as down and lose its tasks.

import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Observer, SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const AFTERMATH_MS = 12_000
/** A heartbeat may be 4 s late. */
const WORKER_STALL_MS = 3_700

export async function stallLeader(cluster: SimulatedCluster, random: SeededRandom): Promise<void> {
  const leader = cluster.leader()
  if (!leader) return
  const stallMs = 3_000 + random.below(12_000)
  const observer: Observer = ({ old, new: next }) => {
    if (old?.kind !== 'node' || next?.kind !== 'node' || old.status.state === 'down') return
    // For another leader, the stalled machine was away.
    const wasAway = next.id === leader.files?.nodeId && cluster.profile.managers > 1
    if (next.status.state !== 'down' || wasAway) return
    const detail = `${next.description.Hostname} is down, because ${leader.host} stood still for ${stallMs} ms`
    throw new ClusterViolation('a stall counts against nobody', detail)
  }
  cluster.trace(leader.host, `the leader stands still for ${stallMs} ms`)
  cluster.mark('the leader stalls without other faults')
  cluster.observers.add(observer)
  leader.stall()
  await cluster.advance(stallMs)
  leader.resume()
  await cluster.advance(AFTERMATH_MS)
  cluster.observers.delete(observer)
}

export async function stallWorker(cluster: SimulatedCluster, random: SeededRandom): Promise<void> {
  const worker = cluster.machines.find(({ up, manager, files }) => up && files && !manager)
  if (!worker) return
  const observer: Observer = ({ old, new: next }) => {
    if (old?.kind !== 'node' || next?.kind !== 'node' || next.id !== worker.files?.nodeId) return
    if (old.status.state !== 'ready' || next.status.state !== 'down') return
    throw new ClusterViolation('a late heartbeat is in time', `${worker.host} is down after ${WORKER_STALL_MS} ms`)
  }
  await cluster.advance(random.below(2_000))
  cluster.trace(worker.host, `stands still for ${WORKER_STALL_MS} ms`)
  cluster.observers.add(observer)
  worker.stall()
  await cluster.advance(WORKER_STALL_MS)
  worker.resume()
  await cluster.advance(WORKER_STALL_MS)
  cluster.observers.delete(observer)
}
