// Cuts cables in a cluster without other faults: that of the leader, and those of most workers. Nobody hears a connection close.

import type { SeededRandom } from '../../src/lib/random.ts'
import { SIMULATED_SMALL_UP_TO } from './cluster-data-plane.ts'
import type { SimMachine } from './cluster-machine.ts'
import { ClusterViolation } from './cluster-violation.ts'
import type { Observer, SimulatedCluster } from './simulated-cluster.ts'

/** far less than the heartbeat period, after which a worker would notice the silence by itself */
const FOLLOW_MS = 1_000
const ELECTION_MS = 15_000
const STANDBYS_MS = 40_000
const AFTERMATH_MS = 15_000

/** Workers follow the call of the new leader at once, and none counts as down. */
export async function cutLeader(cluster: SimulatedCluster): Promise<void> {
  const old = cluster.leader()
  const others = members(cluster).filter((machine) => machine !== old)
  const followers = others.filter(({ manager }) => manager)
  if (!old || followers.length < 2) return
  const areHeld = () => followers.every(({ manager }) => (manager?.metrics().standbys ?? 0) > others.length)
  await cluster.until(areHeld, STANDBYS_MS, 'each follower has a standby connection with each node')
  cluster.trace(old.host, 'the cable of the leader is cut')
  cluster.mark('the leader is cut off without other faults')
  await whileCut(cluster, [old], others, others, async () => {
    const successor = () => followers.find(({ manager }) => manager?.isLeader)?.manager
    await cluster.until(() => successor() !== undefined, ELECTION_MS, 'another manager leads')
    const areBack = () => others.every(({ files }) => successor()?.dispatcher.hasSession(files?.nodeId ?? ''))
    await cluster.until(areBack, FOLLOW_MS, 'all workers follow the call of the new leader')
    await cluster.advance(AFTERMATH_MS)
  })
}

/** The leader of a large cluster gives up no node while most are silent, and they are ready again when they return. */
export async function cutMostWorkers(cluster: SimulatedCluster, random: SeededRandom): Promise<void> {
  const workers = members(cluster).filter(({ manager }) => !manager)
  const store = cluster.leader()?.manager?.store
  if (!store || store.count('node') <= SIMULATED_SMALL_UP_TO) return
  if (2 * workers.length <= store.count('node')) return
  const have = (state: string) =>
    workers.every(({ files }) => store.get('node', files?.nodeId ?? '')?.status.state === state)
  const cutMs = 10_000 + random.below(50_000)
  cluster.trace('', `all workers are cut off for ${cutMs} ms`)
  cluster.mark('most nodes are cut off without other faults')
  const managers = members(cluster).filter(({ manager }) => manager)
  await whileCut(cluster, workers, managers, workers, async () => {
    await cluster.advance(cutMs)
    if (!have('unknown')) throw new ClusterViolation('silent nodes get no tasks', 'a worker still counts as ready')
  })
  if (!have('ready')) throw new ClusterViolation('a node that returns is ready', `not after ${AFTERMATH_MS} ms`)
}

function members({ machines }: SimulatedCluster): readonly SimMachine[] {
  return machines.filter(({ up, files }) => up && files)
}

/** @param spared must not count as down, neither meanwhile nor afterwards */
async function whileCut(
  cluster: SimulatedCluster,
  some: readonly SimMachine[],
  others: readonly SimMachine[],
  spared: readonly SimMachine[],
  meanwhile: () => Promise<void>,
): Promise<void> {
  const observer: Observer = ({ id, old, new: next }) => {
    if (old?.kind !== 'node' || next?.kind !== 'node' || old.status.state === 'down' || next.status.state !== 'down')
      return
    const machine = spared.find(({ files }) => files?.nodeId === id)
    if (machine) throw new ClusterViolation('a cut elsewhere costs no node', `${machine.host} is down`)
  }
  cluster.observers.add(observer)
  for (const one of some) for (const other of others) cluster.network.cut(one.host, other.host)
  await meanwhile()
  cluster.network.healAll()
  await cluster.advance(AFTERMATH_MS)
  cluster.observers.delete(observer)
}
