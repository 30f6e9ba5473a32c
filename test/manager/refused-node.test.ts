// A node older than 0.9.0 gets no session, and its tasks with data get no successor, because its containers keep running.

import t, { type Test } from 'tap'
import { UPGRADE_THIS_NODE } from '../../src/api/cluster/oldest-version.ts'
import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import { SESSION_CLOSE, type WorkerMessage } from '../../src/api/messages/dispatcher.ts'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { removeNode } from '../../src/manager/control/cluster/nodes.ts'
import { why } from '../../src/manager/control/why/why.ts'
import { whySubject } from '../../src/manager/control/why/why-subject.ts'
import { ClusterMap } from '../../src/manager/placement/cluster-map.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { isRefused, REFUSED } from '../../src/manager/tasks/refused-node.ts'
import { Dispatched, type FakeWorker, node } from './support/dispatched.ts'
import { problemsOf } from './support/problem-watch.ts'
import { replicatedSpec, type SmallCluster } from './support/small-cluster.ts'
import { COPIED, DATA, keep, places, random, record, spec, start, step, waitText } from './support/volume-cluster.ts'

const HOUR_MS = 3_600_000
const NFS: MountSpec = { ...DATA, VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } }
const FOLDER: MountSpec = { Type: 'bind', Source: '/srv/data', Target: '/data' }
const WAIT = /^waiting for node n1, where the previous task may still use its data: .* upgraded to 0\.9\.0/

/** The hello lacks fields that every current one has. */
async function knock(d: Dispatched, nodeId: string): Promise<FakeWorker> {
  const worker = await d.dial(nodeId)
  const description = { Hostname: 'old', SwarmdVersion: '0.8.0' }
  worker.say({ kind: 'hello', featureLevel: OLDEST_LEVEL - 1, description } as WorkerMessage)
  await d.clock.advance(50)
  return worker
}

async function dispatched(t: Test): Promise<Dispatched> {
  const d = await Dispatched.start(node('n1', { description: {} }))
  t.teardown(() => d.stopLeading())
  return d
}

/** Starts `db` on n1. */
async function running(t: Test, given: ServiceSpec): Promise<SmallCluster> {
  const c = await start(given)
  t.teardown(() => c.stop())
  const BindSources = { '/srv/data': 'local' } as const
  for (const { id } of c.store.list('node'))
    await c.changeNode(id, ({ description }) => ({ description: { ...description, BindSources } }))
  t.equal(await places(c), 'n1')
  return c
}

function refuse(c: SmallCluster, id = 'n1'): Promise<void> {
  return c.changeNode(id, ({ status, description, downSince }) => ({
    status: { ...status, state: 'down', message: REFUSED },
    description: { ...description, SwarmdVersion: '0.8.0' },
    downSince: downSince || formatTime(c.clock.wallMs()),
  }))
}

async function upgrade(c: SmallCluster): Promise<void> {
  await c.heal('n1')
  await c.changeNode('n1', ({ status }) => ({ status: { ...status, message: '' } }))
}

function withCopy(c: SmallCluster): Promise<number> {
  const copies = [{ nodeId: 'n2', generation: 1, takenAt: record(c).usedAt, pauseMs: 0 }]
  return c.write([updateTo({ ...record(c), copies })])
}

function told(c: SmallCluster, of: string): string {
  const map = new ClusterMap()
  for (const _ of map.build(c.store)) void _
  return JSON.stringify(why(c.store, whySubject(c.store, of), map, { nowMs: c.clock.wallMs(), limit: 8 }))
}

t.test('an older worker is told the way out, and its node stays refused until it has a session', async (t) => {
  const d = await dispatched(t)
  const worker = await knock(d, 'n1')
  t.match(worker.closed, { code: SESSION_CLOSE.malformed, reason: UPGRADE_THIS_NODE })
  t.ok(Buffer.byteLength(UPGRADE_THIS_NODE) <= 123, 'the reason fits into a close frame')
  t.same(worker.heard, [])
  const stored = () => d.store.get('node', 'n1')
  t.match(stored(), { status: { state: 'down' }, description: { Hostname: 'old', SwarmdVersion: '0.8.0' } })
  const { index } = d.store
  await knock(d, 'n1')
  await d.stopLeading()
  d.lead()
  await d.clock.advance(120_000)
  t.same([isRefused(stored()), d.store.index], [true, index], 'through attempts, an election and silence')
  await d.session('n1', { featureLevel: OLDEST_LEVEL })
  t.same([isRefused(stored()), d.state('n1')], [false, 'ready'])
})

t.test('a node that is down already is noted as refused, and its witness is refused too', async (t) => {
  const d = await dispatched(t)
  await d.clock.advance(20_000)
  const { status, downSince } = d.store.get('node', 'n1')!
  await knock(d, 'n1')
  t.match([status, d.store.get('node', 'n1')], [{ state: 'down' }, { status: { message: REFUSED }, downSince }])
  const witness = await d.dial('n1')
  witness.say({ kind: 'witness', sequence: 1, testimony: { state: 'shut-down', stoppingTaskIds: [] } })
  await d.clock.advance(50)
  t.same([witness.heard, witness.closed?.code], [[], SESSION_CLOSE.malformed])
})

t.test('an old copy of a machine does not take its node down', async (t) => {
  const d = await dispatched(t)
  const original = await d.session('n1')
  t.ok((await knock(d, 'n1')).closed)
  t.same([original.closed, d.state('n1')], [undefined, 'ready'])
})

for (const [what, given] of [
  ['a volume with copies', spec([COPIED])],
  ['shared storage', spec([NFS])],
  ['a folder', spec([FOLDER])],
  ['a volume that may be anywhere', spec([DATA], 1, { 'io.swarmctl.volumes': 'anywhere' })],
] as const)
  t.test(`a task with ${what} has no successor, and goes on after the upgrade`, async (t) => {
    const c = await running(t, given)
    const [original] = c.running('db')
    await refuse(c)
    await c.clock.advance(HOUR_MS)
    c.elect()
    await c.clock.advance(25 * HOUR_MS)
    t.equal(await places(c), '')
    t.match(waitText(c), WAIT)
    await upgrade(c)
    await places(c)
    t.same(
      c.running('db').map(({ id }) => id),
      [original!.id],
    )
  })

t.test(
  'a drain, an update or a scale through zero starts no successor, but the removal of the node does',
  async (t) => {
    const c = await running(t, spec([NFS]))
    await refuse(c)
    await c.setAvailability('n1', 'drain')
    t.equal(await places(c), '')
    await c.setImage('db', 'ok:v2')
    t.equal(await places(c), '')
    await c.scale('db', 0)
    await places(c)
    await c.scale('db', 1)
    t.equal(await places(c), '')
    await c.clock.wait(removeNode({ ...c.context(random), objectId: 'id' }, 'n1', true), 1_000, 'the removal')
    t.equal(await places(c), 'n2')
  },
)

t.test('a successor that an update has prepared on another node does not start', async (t) => {
  const c = await running(t, spec([NFS]))
  await c.setAvailability('n1', 'pause')
  c.stallOn('n1')
  await c.setImage('db', 'ok:v2')
  await c.until(() => c.tasks('db').some(({ status }) => status.state === 'ready'), 'a prepared successor')
  await refuse(c)
  await c.clock.advance(HOUR_MS)
  t.equal(await places(c), '')
  t.match(told(c, 'db'), 'the silent node n1')
})

t.test('tasks without data move, and a slot that has moved before the refusal keeps running', async (t) => {
  const c = await running(t, spec([NFS]))
  await c.create('web', replicatedSpec(3))
  await places(c, 'web')
  await c.takeDown('n1')
  await c.clock.advance(10_000)
  await refuse(c)
  await c.kill(c.running('db')[0]!)
  t.match(await places(c), /^n[23]$/)
  await refuse(c, 'n2')
  t.equal(await places(c, 'web'), 'n3 n3 n3')
})

t.test('no copy takes over by itself, but a recovery ends the wait', async (t) => {
  const c = await running(t, spec([COPIED]))
  await withCopy(c)
  await refuse(c)
  await c.clock.advance(HOUR_MS)
  t.equal(step(c).kind, 'rest')
  const move = { id: 'm', toNodeId: 'n2', cause: 'recovery', phase: 'installing', copy: record(c).copies[0]! } as const
  await c.write([updateTo({ ...record(c), move })])
  await c.clock.advance(1_000)
  t.equal(step(c).kind, 'move')
  t.match(waitText(c), /to move to node n2/)
})

t.test('a failover that has begun before the refusal is abandoned', async (t) => {
  const c = await running(t, spec([COPIED]))
  await withCopy(c)
  await c.takeDown('n1')
  await c.clock.advance(HOUR_MS)
  await keep(c)
  t.equal(record(c).move?.cause, 'failover')
  await refuse(c)
  await keep(c)
  await c.clock.advance(HOUR_MS)
  t.equal(record(c).move, undefined)
  t.match(waitText(c), WAIT)
})

t.test('the ways back to a volume begin with the upgrade, and say that the old container still runs', async (t) => {
  const c = await running(t, spec([DATA]))
  await refuse(c)
  await places(c)
  for (const name of ['db', 'n1']) {
    t.match(told(c, name), /upgrade swarmd on node n1 to keep all data; its containers still run, so stop them/)
    t.notMatch(told(c, name), 'start it')
  }
})

t.test('a new label lets the service start without its data', async (t) => {
  const c = await running(t, spec([DATA]))
  await refuse(c)
  t.equal(await places(c), '')
  await c.update('db', (old) => ({ ...old, Labels: { 'io.swarmctl.volumes': 'anywhere' } }))
  t.equal(await places(c), 'n2')
})

t.test('status and why name the node, its version and the ways out, also after a drain', async (t) => {
  const c = await running(t, spec([NFS]))
  await refuse(c)
  await c.setAvailability('n1', 'drain')
  await places(c)
  t.match(
    problemsOf(c).toSorted((a, b) => (a.Key < b.Key ? -1 : 1)),
    [
      {
        Kind: 'node-down',
        Summary: 'node n1 is refused, because its swarmd 0.8.0 is older than 0.9.0',
        Advice: /^Upgrade swarmd on that node.*SWARMCTL_FORCE=1.*stop its containers.*remove it/,
      },
      { Object: { Name: 'db' }, Cause: /waiting for node n1/ },
    ],
  )
  t.match(told(c, 'db'), 'that node is refused until')
  t.notMatch(told(c, 'db'), 'about to choose')
  t.match(told(c, 'n1'), /it is refused, but its containers keep running.*to give it up instead.*node rm n1/)
})
