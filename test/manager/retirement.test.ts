// What keeps a node from leaving the cluster, and what a drain waits for.

import t from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import type { VolumeMove, VolumeRecord } from '../../src/api/volumes/record.ts'
import { type BlockerJson, blockersText, lastingBlockers } from '../../src/api/volumes/retirement.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { drainOf } from '../../src/manager/control/cluster/drain.ts'
import { removeNode } from '../../src/manager/control/cluster/nodes.ts'
import { removed, updated } from '../../src/manager/volumes/claims/binding.ts'
import { abandonMove, completeMove } from '../../src/manager/volumes/moves/moves.ts'
import { volumeBlockers } from '../../src/manager/volumes/removal/retirement.ts'
import { SmallCluster } from './support/small-cluster.ts'

const DATA: MountSpec = { Type: 'volume', Source: 'data', Target: '/data' }
const BIND: MountSpec = { Type: 'bind', Source: '/srv/db', Target: '/data' }
const MOVE: VolumeMove = { id: 'm', toNodeId: 'n2', cause: 'drain', phase: 'copying' }
const NO_TARGET = 'it cannot move: no other node can take it with its tasks'
const copyOn = (nodeId: string, generation: number): Volume['copies'][number] => ({
  nodeId,
  generation,
  takenAt: `2026-01-01T00:00:0${generation}.000000000Z`,
  pauseMs: 0,
})

function spec(Mounts: readonly MountSpec[], Labels: Labels = {}, Constraints: string[] = []): ServiceSpec {
  return { Labels, TaskTemplate: { ContainerSpec: { Image: 'ok', Mounts }, Placement: { Constraints } } }
}

/** Three nodes with the service `db`, whose first slot is on n1. No keeper of volumes runs, so the test moves them. */
async function start(given: ServiceSpec = spec([DATA])): Promise<SmallCluster> {
  const c = await SmallCluster.start()
  for (const { id } of c.store.list('node'))
    await c.changeNode(id, ({ description }) => ({ description: { ...description, VolumeProblem: '' } }))
  await c.create('db', given)
  await c.clock.advance(10_000)
  return c
}

const blockers = (c: SmallCluster, nodeId = 'n1'): readonly BlockerJson[] =>
  volumeBlockers(c.store, nodeId, c.clock.wallMs())
const verdict = (found: readonly BlockerJson[]): string =>
  found.length === 0 ? 'go' : lastingBlockers(found, found).length > 0 ? 'refuse' : 'wait'
const verdicts = (c: SmallCluster): string => ['n1', 'n2', 'n3'].map((id) => verdict(blockers(c, id))).join(' ')
const record = (c: SmallCluster): Volume => c.store.volumesNamed('data')[0]!
const change = (c: SmallCluster, fields: Partial<VolumeRecord>): Promise<number> =>
  c.write([updated(record(c), fields)])

function remove(c: SmallCluster, force: boolean): Promise<void> {
  const context = { view: c.store, proposer: c.log, clock: c.clock, random: new SeededRandom(1), objectId: '' }
  return c.clock.wait(removeNode(context, 'n1', force), 1_000, 'the removal')
}

t.test('a node is refused until it is drained, waits for the move and the renaming, and may go then', async (t) => {
  const c = await start()
  t.equal(
    blockersText(blockers(c)),
    `  volume data: its node is not drained. Without this node, db would lose all of this data
\`swarmctl node update --availability drain --detach=false n1\` moves the node's volumes.`,
  )
  await c.setAvailability('n1', 'drain')
  t.equal(verdicts(c), 'wait go go')
  await change(c, { move: MOVE })
  t.equal(verdicts(c), 'wait refuse go', 'the target stays too')
  await c.write(
    completeMove(c.store, [record(c)], MOVE, new Map(), { nowMs: c.clock.wallMs(), random: new SeededRandom(1) }),
  )
  await c.clock.advance(60_000)
  t.equal(verdicts(c), 'wait refuse go')
  await change(c, { problem: { action: 'rename', nodeId: 'n1', message: 'in use', at: '' } })
  t.equal(verdicts(c), 'go refuse go', 'a renaming that fails blocks no node')
  await change(c, { leftBehind: [], problem: undefined })
  t.equal(verdicts(c), 'go refuse go')
})

t.test('the best copy of a volume blocks its node if the volume is missing on a node that is ready', async (t) => {
  const c = await start()
  await change(c, { copies: [copyOn('n2', 2)] })
  t.equal(verdict(blockers(c, 'n2')), 'go')
  await change(c, { presence: 'missing' })
  t.equal(verdict(blockers(c, 'n2')), 'refuse')
})

t.test('data that no slot returns to blocks no node', async (t) => {
  const nfs = { ...DATA, VolumeOptions: { DriverConfig: { Name: 'local', Options: { type: 'nfs' } } } }
  const cases: Readonly<Record<string, ServiceSpec>> = {
    'no volume': spec([]),
    anywhere: spec([DATA], { 'io.swarmctl.volumes': 'anywhere' }),
    global: { ...spec([DATA]), Mode: { Global: {} } },
    reader: spec([{ ...DATA, ReadOnly: true }]),
    logs: spec([{ ...BIND, Target: '/var/log' }]),
    "the machine's logs": spec([{ ...BIND, Source: '/var/log', Target: '/host/log' }]),
    nfs: spec([nfs]),
  }
  for (const [name, given] of Object.entries(cases)) t.equal(verdicts(await start(given)), 'go go go', name)
  const c = await start()
  await c.scale('db', 0)
  await c.clock.advance(10_000)
  t.equal(verdicts(c), 'refuse go go', 'a service without replicas keeps its data')
  await change(c, { presence: 'missing' })
  t.equal(verdicts(c), 'go go go', 'removed from the node')
  await change(c, { presence: 'present' })
  await c.write([{ kind: 'remove', objectKind: 'service', id: 'db' }])
  t.equal(verdicts(c), 'go go go', 'unused')
})

t.test('a folder that stays fails a drain only when the volumes of other services have moved', async (t) => {
  const c = await start()
  await c.create('wiki', spec([BIND], {}, ['node.id==n1']))
  await c.clock.advance(10_000)
  await c.setAvailability('n1', 'drain')
  await change(c, { move: MOVE })
  const lasting = (): readonly string[] => lastingBlockers(blockers(c), []).map(({ Subject }) => Subject)
  t.same(lasting(), [])
  await c.write([removed(record(c))])
  t.same(lasting(), ['directory /srv/db'])
})

t.test('a drained node is refused with the cause if its data cannot move', async (t) => {
  const device = { ...DATA, VolumeOptions: { DriverConfig: { Name: 'local', Options: { device: '/dev/sdb' } } } }
  const cases: readonly (readonly [ServiceSpec, RegExp])[] = [
    [spec([DATA], {}, ['node.hostname==n1']), /no other node can take it[\s\S]*volume rm --force n1\/data/],
    [spec([device]), /not a volume of the driver local[\s\S]*io.swarmctl.volumes=anywhere/],
    [spec([BIND], { 'io.swarmctl.binds': 'stay' }), /directory \/srv\/db[\s\S]*io.swarmctl.binds=anywhere/],
  ]
  for (const [given, text] of cases) {
    const c = await start(given)
    const { Obstacles = [] } = drainOf(c.store, c.store.get('node', 'n1')!, c.clock.wallMs())
    t.match(blockersText(Obstacles), text, 'the cause is known before the drain')
    await c.setAvailability('n1', 'drain')
    await c.clock.advance(5_000)
    t.equal(verdicts(c), 'refuse go go')
    t.match(blockersText(blockers(c)), text)
  }
})

t.test('a drain that finds no node for a volume gives the reason of each node', async (t) => {
  const c = await start(spec([DATA], {}, ['node.hostname!=n2']))
  await c.setAvailability('n3', 'pause')
  await c.setAvailability('n1', 'drain')
  const reasons = [
    'n2: db cannot run there: scheduling constraints not satisfied (node.hostname!=n2: the node has n2)',
    'n3: db cannot run there: not available for new tasks (its availability is pause)',
  ]
  t.equal(blockers(c)[0]?.State, `${NO_TARGET} (${reasons.join('; ')})`)
})

t.test('the reasons of many nodes stay short, and the rare ones come first', async (t) => {
  const c = await start(spec([DATA], {}, ['node.hostname==n1']))
  const setProblem = (id: string, VolumeProblem: string) =>
    c.changeNode(id, ({ description }) => ({ description: { ...description, VolumeProblem } }))
  const ids = Array.from({ length: 20 }, (_, at) => `w${at + 10}`)
  for (const id of ids) {
    await c.addNode(id)
    await setProblem(id, id === 'w29' ? 'its disk is read-only' : '')
  }
  await c.setAvailability('n1', 'drain')
  const excluded = 'db cannot run there: scheduling constraints not satisfied'
  const reasons = [
    'w29: its disk is read-only',
    ...['n2', 'n3', 'w10'].map((id) => `${id}: ${excluded} (node.hostname==n1: the node has ${id})`),
    `w11, w12, w13 and 15 more: ${excluded}`,
  ]
  t.equal(blockers(c)[0]?.State, `${NO_TARGET} (${reasons.join('; ')})`)
  for (const id of ids) await setProblem(id, `the disk of ${id} is read-only`)
  t.match(blockers(c)[0]?.State, /; w17: the disk of w17 is read-only; and 14 more nodes\)$/)
})

t.test('a replica that borrows the volume of another one blocks its node until its own data is given up', async (t) => {
  const c = await start({ ...spec([DATA]), Mode: { Replicated: { Replicas: 3 } } })
  await c.setAvailability('n1', 'drain')
  await c.clock.advance(10_000)
  t.equal(c.running('db').length, 3)
  t.match(blockers(c), [{ Passes: false, Advice: [/says why a node cannot/, /volume rm --force n1\/data/] }])
  await c.write([removed(c.store.volumeAt('n1', 'data')!)])
  t.equal(verdict(blockers(c)), 'go')
})

t.test('a failed move ends the wait, unless it failed before the wait began', async (t) => {
  const c = await start()
  await c.setAvailability('n1', 'drain')
  const before = blockers(c)
  const fail = (): Promise<number> => c.write(abandonMove(c.store, [record(c)], MOVE, 'disk full', c.clock.wallMs()))
  await fail()
  const failed = blockers(c)
  t.match(lastingBlockers(failed, before), [{ State: 'the move to node n2 has failed: disk full' }])
  t.same(lastingBlockers(failed, failed), [])
  await fail()
  t.equal(lastingBlockers(blockers(c), failed).length, 1)
})

t.test('a lost node is removed only by force, and the refusal names the loss', async (t) => {
  const c = await start()
  await c.takeDown('n1')
  await t.rejects(remove(c, false), { code: 'FAILED_PRECONDITION', message: /db would lose all of this data/ })
  await change(c, { copies: [copyOn('n2', 1), copyOn('n3', 2)] })
  await t.rejects(remove(c, false), /writes after 2026-01-01T00:00:02Z[\s\S]*volume move --from-copy n1\/data n3/)
  await change(c, { move: { ...MOVE, cause: 'failover', phase: 'installing', copy: copyOn('n2', 1) } })
  await t.rejects(remove(c, false), /its recovery from the copy on node n2 has not ended/)
  t.equal(verdict(blockers(c, 'n2')), 'refuse')
  await change(c, { move: { ...MOVE, phase: 'installing', copy: copyOn('n2', 3) } })
  t.equal(verdict(blockers(c)), 'wait', 'a move that has sent everything ends without its source')
  await remove(c, true)
  t.equal(c.store.get('node', 'n1'), undefined)
})

t.test('a copy blocks its node only while it is the best one of a lost volume', async (t) => {
  const c = await start()
  await change(c, { copies: [copyOn('n2', 1), copyOn('n3', 2)] })
  t.equal(verdicts(c), 'refuse go go')
  await c.changeNode('n1', ({ status }) => ({ status: { ...status, state: 'unknown' } }))
  t.equal(verdicts(c), 'refuse go wait', 'after an election')
  await c.clock.advance(60_000)
  t.equal(verdicts(c), 'refuse go refuse', 'after a restore')
  await c.takeDown('n1')
  await c.takeDown('n3')
  t.equal(verdicts(c), 'refuse refuse refuse', 'the older copy is the last within reach')
})

t.test('a drain waits for tasks to stop, and not for those of a node that is down', async (t) => {
  const c = await start({ TaskTemplate: { ContainerSpec: { Image: 'ok:stop=5000' } } })
  const drain = (): readonly BlockerJson[] => drainOf(c.store, c.store.get('node', 'n1')!, c.clock.wallMs()).Holds
  await c.setAvailability('n1', 'drain')
  await c.clock.advance(1_000)
  t.match(drain(), [{ Subject: 'task db.1', State: 'stopping', Passes: true }])
  await c.takeDown('n1')
  t.same(drain(), [])
})

t.test('a drain fails if a start-first task gets no successor that runs', async (t) => {
  const c = await start({ ...spec([]), UpdateConfig: { Order: 'start-first' } })
  for (const id of ['n2', 'n3']) c.failOn(id)
  const drain = (): readonly BlockerJson[] => drainOf(c.store, c.store.get('node', 'n1')!, c.clock.wallMs()).Holds
  await c.setAvailability('n1', 'drain')
  await c.clock.advance(1_000)
  t.equal(verdict(drain()), 'wait')
  await c.clock.advance(120_000)
  t.match(drain(), [{ Passes: false, State: /successors fail: task: non-zero exit/ }])
})
