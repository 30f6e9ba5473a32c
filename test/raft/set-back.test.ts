// A member whose machine was set back to a snapshot has forgotten votes and entries, and nothing on its disk shows it.

import t from 'tap'
import { SeededRandom } from '../../src/lib/random.ts'
import { bootstrapState, RaftCore } from '../../src/raft/core.ts'
import type { MessageBody } from '../../src/raft/outbox.ts'
import type { Entry } from '../../src/raft/types.ts'
import { SimulatedCluster } from './simulated-cluster.ts'

const WAIT_TICKS = 30
const LOST = { code: 'RAFT_STATE_LOST' }

/** The member `f` of `a`, `b` and `f`, just started in term 2 with the entries 2 to 4 of that term. */
function started() {
  const voters = ['a', 'b', 'f']
  const members = voters.map((id) => ({ id, address: `${id}:2377` }))
  const { snapshot } = bootstrapState({ voters, learners: [], outgoing: [], learnersNext: [], members })
  const entries = [2, 3, 4].map((index): Entry => ({ index, term: 2, kind: 'normal', data: new Uint8Array() }))
  const stored = { snapshot, entries, hardState: { term: 2, vote: '', commit: 1 } }
  const core = new RaftCore({ id: 'f', random: new SeededRandom(1), stored, limits: { startWaitTicks: WAIT_TICKS } })
  const tell = (from: string, term: number, body: MessageBody) => {
    core.step({ from, to: 'f', term, ...body })
    const ready = core.ready()
    return [...(ready?.messages ?? []), ...(ready?.messagesAfterPersist ?? [])]
  }
  const grants = (from: string, term: number, lastIndex: number, pre = true): boolean =>
    tell(from, term, { kind: 'vote', pre, lastIndex, lastTerm: 2, transfer: false }).some(
      (message) => message.kind === 'vote-reply' && message.granted,
    )
  const wait = (): void => {
    for (let tick = 0; tick < WAIT_TICKS; tick++) core.tick()
  }
  return { core, tell, grants, wait }
}

t.test('a member that has just started votes when it has heard all others, or after a bounded wait', async (t) => {
  const heard = started()
  t.notOk(heard.grants('b', 3, 4))
  t.ok(heard.grants('a', 3, 4))
  const alone = started()
  alone.wait()
  t.ok(alone.grants('b', 3, 4))
})

t.test('it supports nobody who lacks entries of another member, for a bounded time', async (t) => {
  const { grants, wait } = started()
  t.notOk(grants('a', 3, 9))
  t.notOk(grants('b', 3, 4))
  t.ok(grants('a', 3, 9))
  wait()
  t.notOk(grants('b', 3, 4))
  wait()
  t.ok(grants('b', 3, 4))
})

t.test('it gives no vote in a term that had begun before its start, because it may have voted in it', async (t) => {
  const { grants } = started()
  grants('a', 4, 4)
  t.notOk(grants('b', 3, 4, false))
  t.ok(grants('b', 4, 4, false))
})

t.test('its vote for itself waits too', async (t) => {
  const { core, tell } = started()
  core.campaignNow()
  tell('b', 3, { kind: 'vote-reply', pre: true, granted: true })
  t.equal(core.status().role, 'pre-candidate')
  tell('a', 3, { kind: 'vote-reply', pre: true, granted: true })
  t.equal(core.status().role, 'candidate')
})

t.test('a leader that finds its log complete ends the wait', async (t) => {
  const { core, tell, grants } = started()
  tell('a', 2, { kind: 'heartbeat', commit: 4, readContext: 0 })
  core.leaderLost('a')
  t.ok(grants('b', 3, 4))
})

t.test("it commits no older entries in the place of the leader's, and notices the loss", async (t) => {
  const { core, tell } = started()
  tell('a', 3, { kind: 'heartbeat', commit: 3, readContext: 0 })
  t.equal(core.status().commit, 1)
  t.throws(() => tell('a', 3, { kind: 'append', prevIndex: 3, prevTerm: 3, entries: [], commit: 3 }), LOST)
})

t.test('a follower that was set back stops with an error, and does not start again', async (t) => {
  const cluster = new SimulatedCluster(1)
  const [leader] = await cluster.grow(3)
  const setBack = cluster.disk('n3').freeze()
  await cluster.wait(leader!.node.propose(Buffer.from('acknowledged')))
  await cluster.converged()
  cluster.kill('n3')
  setBack()
  t.match(await cluster.wait((await cluster.start('n3')).ended), { ...LOST, message: /set back/ })
  for (const id of ['n1', 'n2', 'n3']) cluster.kill(id)
  await t.rejects(cluster.start('n3'), LOST, 'without the leader that knew of the loss')
})

t.test('an acknowledged write survives a restart of all, although only one of its two copies is left', async (t) => {
  for (let seed = 1; seed <= 6; seed++) {
    const cluster = new SimulatedCluster(seed)
    const [leader] = await cluster.grow(3)
    const setBack = cluster.disk('n3').freeze()
    cluster.kill('n2')
    await cluster.wait(leader!.node.propose(Buffer.from('acknowledged')))
    for (const id of ['n1', 'n3']) cluster.kill(id)
    setBack()
    for (const id of ['n2', 'n3', 'n1']) await cluster.start(id)
    t.strictSame((await cluster.leader()).machine.texts, ['acknowledged'], `seed ${seed}`)
  }
})
