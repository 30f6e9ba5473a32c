// Three managers with Raft on virtual time, whose stored state is that of 0.8.0: which of them work together.

import t, { type Test } from 'tap'
import { PIN_LABEL } from '../../src/api/cluster/rollout.ts'
import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import type { Labels } from '../../src/api/spec.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { Manager } from '../../src/manager/manager.ts'
import { storedLevel } from '../../src/manager/membership/feature-level.ts'
import { nodeOfRaftId } from '../../src/manager/membership/node-of-raft-id.ts'
import { PeerFloor } from '../../src/manager/membership/peer-floor.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Store } from '../../src/manager/store/store.ts'
import { StoreMachine } from '../../src/manager/store/store-machine.ts'
import { ConnectionRaftTransport } from '../../src/raft/connection-raft-transport.ts'
import { bootstrapState } from '../../src/raft/core.ts'
import { SimulatedDisk } from '../sim/world/disk.ts'
import { SimulatedNetwork } from '../sim/world/network.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { aCluster, aNode } from '../support/objects.ts'
import { storageOn } from './support/one-manager.ts'

const OLD = OLDEST_LEVEL - 1
const IDS = ['n1', 'n2', 'n3'] as const
const placeOf = (nodeId: string) => ({ raftId: `${nodeId}-1`, address: `${nodeId}:2377` })

function storedState(Labels: Labels): Store {
  const store = new Store()
  const nodes = IDS.map((id, at) => {
    const manager = { ...placeOf(id), featureLevel: OLD }
    return aNode(id, { number: at + 1, role: 'manager', spec: { Role: 'manager' }, description: {}, manager })
  })
  store.restore(0, [aCluster({ featureLevel: OLD, spec: { Name: 'default', Labels } }), ...nodes])
  return store
}

function group(t: Test, labels: Labels = {}) {
  const clock = new VirtualClock()
  const random = new SeededRandom(1)
  const network = new SimulatedNetwork({ clock, random: random.fork() })
  const managers: Manager[] = []
  const session = { leaderId: '' }
  const abort = new AbortController()
  const runs: Promise<void>[] = []
  t.teardown(async () => {
    abort.abort()
    await clock.wait(Promise.all(runs), 10_000, 'the end')
  })
  /** @param version a `released` one announces no level, and talks to every member */
  const start = async (nodeId: string, version: 'new' | 'released'): Promise<Manager> => {
    const disk = new SimulatedDisk({ clock, random: random.fork() })
    const first = storageOn(clock, disk)
    const members = IDS.map(placeOf).map(({ raftId: id, address }) => ({ id, address }))
    const conf = { voters: members.map(({ id }) => id), learners: [], outgoing: [], learnersNext: [], members }
    const snapshot = new StoreMachine({ store: storedState(labels), log: silentLog }).snapshot()
    await clock.wait(first.open(), 1_000, 'the disk')
    await clock.wait(first.bootstrap(bootstrapState(conf), snapshot), 1_000, 'the state')
    await clock.wait(first.close(), 1_000, 'the end of the disk')
    const own = { ...placeOf(nodeId), clock, random: random.fork(), log: silentLog }
    const facts = { view: () => manager.store, sessionLeaderId: () => session.leaderId }
    const levels = version === 'new' && { levels: new PeerFloor({ ...own, ...facts, featureLevel: OWN_FEATURE_LEVEL }) }
    const transport = new ConnectionRaftTransport({ ...own, ...levels, id: own.raftId, dialer: network.dialer(nodeId) })
    const manager: Manager = new Manager({ ...own, nodeId, storage: storageOn(clock, disk), transport })
    network.listen(own.address, (connection, path) => transport.accept(connection, path))
    runs.push(manager.run({ signal: abort.signal }))
    managers.push(manager)
    await clock.advance(15_000)
    return manager
  }
  const leader = (): Manager => managers.find(({ isLeader }) => isLeader)!
  const report = async (nodeId: string, featureLevel: number): Promise<void> => {
    await clock.wait(leader().members.refresh({ ...placeOf(nodeId), nodeId, featureLevel }), 1_000, 'the report')
    await clock.advance(1_000)
  }
  const problems = (of: Manager) => {
    const facts = { nowMs: clock.wallMs(), hasLeader: of.leader() !== undefined }
    return atOnce(findProblems(of.store, { ...facts, reachability: (id) => of.reachability(id) }))
  }
  return { clock, session, start, leader, report, problems }
}

const leaderSeenBy = (manager: Manager): string => nodeOfRaftId(manager.status()?.leader ?? '')

t.test('upgraded managers form the cluster one after the other, and the last one lets the level rise', async (t) => {
  const { start, leader, report, problems } = group(t)
  const n1 = await start('n1', 'new')
  t.same([n1.leader(), n1.store.cluster()?.featureLevel], [undefined, OLDEST_LEVEL])
  await start('n2', 'new')
  for (const id of ['n1', 'n2']) await report(id, OWN_FEATURE_LEVEL)
  t.equal(storedLevel(n1.store.cluster()!), OLDEST_LEVEL)
  t.match(problems(leader()).find((one) => one.Object.ID === 'n3')?.Advice, /the feature level stays at 17\.$/)
  const n3 = await start('n3', 'new')
  t.equal(leaderSeenBy(n3), leader().nodeId)
  await report('n3', OWN_FEATURE_LEVEL)
  t.equal(n3.store.cluster()?.featureLevel, OWN_FEATURE_LEVEL)
})

t.test('an old pin holds the level at 17', async (t) => {
  const { start, leader, report } = group(t, { [PIN_LABEL]: '1' })
  for (const id of IDS) await start(id, 'new')
  for (const id of IDS) await report(id, OWN_FEATURE_LEVEL)
  t.equal(storedLevel(leader().store.cluster()!), OLDEST_LEVEL)
})

t.test('an older manager beside two new ones gets no entry, and is asked to try again', async (t) => {
  const { start, leader, report } = group(t)
  const old = await start('n3', 'released')
  const before = old.status()?.lastIndex
  await start('n1', 'new')
  t.equal(leader(), undefined, 'it gives no vote and gets none')
  await start('n2', 'new')
  t.match(leader().nodeId, /^n[12]$/)
  t.same([old.leader(), old.status()?.lastIndex], [undefined, before])
  await t.rejects(report('n3', OLD), { code: 'FEATURE_LEVEL', retryable: true, message: /upgrade swarmd on this node/ })
  await report('n3', OLDEST_LEVEL)
  t.equal(leaderSeenBy(old), leader().nodeId, 'as 0.9.0, it is let in by its report')
})

t.test('a new manager follows no older leader, but one that its session has shown to be 0.9.0', async (t) => {
  const { clock, session, start, leader, problems } = group(t)
  for (const id of ['n2', 'n3']) await start(id, 'released')
  const { nodeId } = leader()
  const n1 = await start('n1', 'new')
  t.same([n1.leader(), leader().nodeId], [undefined, nodeId])
  t.match(problems(n1), [
    { Kind: 'no-leader', Cause: /older than 0\.9\.0.* on n2, n3$/, Advice: /--finish.*stop swarmd on all nodes/ },
  ])
  session.leaderId = nodeId
  await clock.advance(5_000)
  t.equal(leaderSeenBy(n1), nodeId)
})
