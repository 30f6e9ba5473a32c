// Cuts cables in a cluster without other faults: that of the leader, and those of most workers, at once or in turn. Nobody hears a connection close.

import type { Node } from '../../../src/api/objects.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { updateNode } from '../../../src/manager/control/cluster/nodes.ts'
import type { StoreEvent } from '../../../src/manager/store/types.ts'
import { isSpared } from '../../../src/manager/tasks/missing-node.ts'
import { SIMULATED_SMALL_UP_TO } from '../cluster/cluster-data-plane.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { Observer, SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { Formation } from '../users/cluster-formation.ts'
import type { Requests } from '../users/cluster-requests.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

/** far less than the heartbeat period, after which a worker would notice the silence by itself */
const FOLLOW_MS = 1_000
/** three attempts that get no answer, and less than the 10 s after which the worker would be down */
const RELAY_MS = 8_000
const ELECTION_MS = 15_000
const STANDBYS_MS = 40_000
const AFTERMATH_MS = 15_000
/** so many nodes of a simulated large cluster may go down in a minute */
const LOSSES = Math.floor(SIMULATED_SMALL_UP_TO / 2)
/** less than a minute, because the leader's clock drifts */
const WINDOW_MS = 50_000
/** After this time, the nodes that an earlier fault has cost no longer count among these. */
const FORGOTTEN_MS = 70_000
/** the heartbeat period, and the time of a crash if the connection breaks in it */
const NOTICE_MS = 17_000
const SPARED_MS = 120_000
const DRAIN_MS = 2_000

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

/**
 * A worker that reaches only one manager stays ready when another one becomes the leader, and when its swarmd restarts. Once the way is
 * open, its session no longer depends on that manager.
 */
export async function cutAllButOneManager(cluster: SimulatedCluster, random: SeededRandom): Promise<void> {
  const [worker] = undrainedWorkers(cluster)
  const first = cluster.leader()
  const others = members(cluster).filter((machine) => machine.manager && machine !== first)
  if (!worker || !first?.manager || others.length < 2) return
  const { raft } = first.manager
  const hasSession = () => cluster.leader()?.manager?.dispatcher.hasSession(worker.files?.nodeId ?? '') === true
  await cluster.until(hasSession, AFTERMATH_MS, `${worker.host} has a session`)
  cluster.trace(worker.host, `reaches only ${first.host}`)
  cluster.mark('a worker reaches only one manager')
  await whileCut(cluster, [worker], others, [worker], async () => {
    // At first, the worker still trusts its standby connections.
    await cluster.advance(random.below(2) * AFTERMATH_MS)
    await cluster.settled(raft.transferLeadership(), 'the transfer of the leadership')
    const isRelayed = () => cluster.leader() !== first && hasSession()
    await cluster.until(isRelayed, RELAY_MS, `${first.host} passes on the session of ${worker.host}`)
    await cluster.advance(AFTERMATH_MS)
    void worker.terminate()
    await cluster.advance(AFTERMATH_MS)
    worker.start()
    await cluster.until(hasSession, AFTERMATH_MS, `${worker.host} is back after its restart`)
    cluster.network.healAll()
    await cluster.advance(STANDBYS_MS)
    cluster.trace(worker.host, `reaches all but ${first.host}`)
    cluster.network.cut(worker.host, first.host)
    await cluster.advance(AFTERMATH_MS)
  })
}

/** The leader of a large cluster gives up no node while most are silent, and they are ready again when they return. */
export async function cutMostWorkers(cluster: SimulatedCluster, random: SeededRandom): Promise<void> {
  const workers = undrainedWorkers(cluster)
  const store = cluster.leader()?.manager?.store
  if (!store || store.count('node') <= SIMULATED_SMALL_UP_TO) return
  if (2 * workers.length <= store.count('node')) return
  const have = (state: string) =>
    workers.every(({ files }) => store.get('node', files?.nodeId ?? '')?.status.state === state)
  const cutMs = NOTICE_MS + random.below(43_000)
  cluster.trace('', `all workers are cut off for ${cutMs} ms`)
  cluster.mark('most nodes are cut off without other faults')
  const managers = members(cluster).filter(({ manager }) => manager)
  await whileCut(cluster, workers, managers, workers, async () => {
    await cluster.advance(cutMs)
    if (!have('unknown')) throw new ClusterViolation('silent nodes get no tasks', 'a worker still counts as ready')
  })
  if (!have('ready')) throw new ClusterViolation('a node that returns is ready', `not after ${AFTERMATH_MS} ms`)
}

/**
 * The first silent workers of a large cluster are down in the usual time, and the others are spared. The last one returns, and was never
 * down. The rest go down at a bounded rate, in the time that the manual states, or at once if they are drained.
 */
export async function cutWorkersInTurn({ cluster, requests }: Formation, random: SeededRandom): Promise<void> {
  const store = cluster.leader()?.manager?.store
  const nodeOf = ({ files }: SimMachine) => store?.get('node', files?.nodeId ?? '')
  const isIn = (state: string) => (machine: SimMachine) => nodeOf(machine)?.status.state === state
  const managers = members(cluster).filter(({ manager }) => manager)
  const workers = undrainedWorkers(cluster).filter(isIn('ready'))
  const returner = workers.slice(LOSSES).at(-1)
  if (!store || store.count('node') <= SIMULATED_SMALL_UP_TO || !returner) return
  cluster.mark('workers are cut off one after another')
  await cluster.advance(FORGOTTEN_MS)
  const observer = lossWatch(cluster)
  cluster.observers.add(observer)
  await whileCut(cluster, [], [], [returner], async () => {
    for (const [at, worker] of workers.entries()) {
      cluster.trace(worker.host, 'is cut off')
      for (const { host } of managers) cluster.network.cut(worker.host, host)
      const isChecked = () => (at < LOSSES ? isIn('down')(worker) : isSpared(nodeOf(worker)!))
      await cluster.until(isChecked, NOTICE_MS, `${worker.host} is ${at < LOSSES ? 'down' : 'spared'}`)
      await cluster.advance(random.below(1_000))
    }
    cluster.trace(returner.host, 'is connected again')
    for (const { host } of managers) cluster.network.heal(returner.host, host)
    await cluster.until(() => isIn('ready')(returner), AFTERMATH_MS, `${returner.host} is ready`)
    const lost = workers.filter((worker) => worker !== returner)
    const spared = lost.flatMap((worker) => (isSpared(nodeOf(worker)!) ? nodeOf(worker)!.id : []))
    if (spared.length > 1) await drainSpared(cluster, requests, spared[0]!)
    const limitMs = SPARED_MS + (60_000 * lost.length) / LOSSES
    await cluster.until(() => lost.every(isIn('down')), limitMs, 'all lost workers are down')
  })
  cluster.observers.delete(observer)
}

/** A drain tells the leader that a spared node is lost, so it is down at once. */
async function drainSpared(cluster: SimulatedCluster, requests: Requests, nodeId: string): Promise<void> {
  const context = requests.contextOf(cluster.leader()!)
  const node = (): Node => context.view.get('node', nodeId)!
  const { spec } = node()
  const update = (next: Node['spec']): Promise<void> =>
    cluster.settled(updateNode(context, context.observation, nodeId, node().meta.version, next), 'the update of a node')
  cluster.mark('a spared node is drained')
  await update({ ...spec, Availability: 'drain' })
  await cluster.until(() => node().status.state === 'down', DRAIN_MS, 'a spared node is down after its drain')
  await update(spec)
}

function lossWatch(cluster: SimulatedCluster): Observer {
  const lossesMs: number[] = []
  return (event) => {
    if (!goesDown(event) || (event.new?.kind === 'node' && event.new.spec.Availability === 'drain')) return
    const nowMs = cluster.clock.nowMs()
    lossesMs.push(nowMs)
    const recent = lossesMs.filter((atMs) => nowMs - atMs < WINDOW_MS).length
    if (recent > LOSSES)
      throw new ClusterViolation('a large cluster loses nodes slowly', `${recent} are down within ${WINDOW_MS} ms`)
  }
}

function goesDown({ old, new: next }: StoreEvent): boolean {
  return old?.kind === 'node' && next?.kind === 'node' && old.status.state !== 'down' && next.status.state === 'down'
}

function members({ machines }: SimulatedCluster): readonly SimMachine[] {
  return machines.filter(({ up, files }) => up && files)
}

/** The leader spares no drained node. */
function undrainedWorkers(cluster: SimulatedCluster): readonly SimMachine[] {
  const store = cluster.leader()?.manager?.store
  return members(cluster).filter(
    ({ manager, files }) => !manager && store?.get('node', files?.nodeId ?? '')?.spec.Availability !== 'drain',
  )
}

/** @param spared must not count as down, neither meanwhile nor afterwards */
async function whileCut(
  cluster: SimulatedCluster,
  some: readonly SimMachine[],
  others: readonly SimMachine[],
  spared: readonly SimMachine[],
  meanwhile: () => Promise<void>,
): Promise<void> {
  const observer: Observer = (event) => {
    const machine = goesDown(event) && spared.find(({ files }) => files?.nodeId === event.id)
    if (machine) throw new ClusterViolation('a cut elsewhere costs no node', `${machine.host} is down`)
  }
  cluster.observers.add(observer)
  for (const one of some) for (const other of others) cluster.network.cut(one.host, other.host)
  await meanwhile()
  cluster.network.healAll()
  await cluster.advance(AFTERMATH_MS)
  cluster.observers.delete(observer)
}
