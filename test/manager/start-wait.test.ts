// The reason that the managers give for a task that does not run yet.

import t from 'tap'
import { DISPATCHER_PROTOCOL_VERSION } from '../../src/api/messages/dispatcher.ts'
import type { Task, TaskStatus } from '../../src/api/objects.ts'
import { waitLine, waitText } from '../../src/api/observe/task-wait.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { encode } from '../../src/lib/encoding/codec.ts'
import { drainOf } from '../../src/manager/control/cluster/drain.ts'
import { startWait } from '../../src/manager/diagnosis/start-wait.ts'
import { parseWorkerMessage } from '../../src/manager/dispatcher/worker-message.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import { taskJson } from '../../src/manager/render/render.ts'
import { withMove } from '../../src/manager/volumes/moves/moves.ts'
import { statusOf } from '../support/objects.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'
import { DATA, waitText as errorOf, keep, labelled, record, report, spec, start } from './support/volume-cluster.ts'

async function twoStacks(): Promise<{ cluster: SmallCluster; own: Task; other: Task }> {
  const cluster = await SmallCluster.start({ nodes: 1 })
  for (const stack of ['shop', 'blog']) {
    await cluster.create(`${stack}_web`, replicatedSpec(1, { Labels: { [STACK_LABEL]: stack } }))
    await cluster.untilRunning(`${stack}_web`, 1)
  }
  return { cluster, own: cluster.running('shop_web')[0]!, other: cluster.running('blog_web')[0]! }
}

t.test('each step on the way to a start has its words', async (t) => {
  const { cluster, own } = await twoStacks()
  const said = (status: TaskStatus, more: Partial<Task> = {}): string | undefined => {
    const wait = startWait(cluster.store, { ...own, status, ...more }, cluster.clock.wallMs())
    return wait && waitText(wait).replace('waiting for ', '')
  }
  const [ready, starting] = [statusOf('ready'), statusOf('starting')]
  t.equal(said(statusOf('new')), 'addresses and ports')
  t.equal(said(statusOf('pending')), 'the leader to choose its node')
  t.equal(said(statusOf('assigned')), 'a report from node n1')
  t.equal(said(statusOf('preparing')), 'node n1 to get the image ok and create the container')
  t.equal(said(ready, { desiredState: 'ready', followsPredecessor: true }), 'its turn, while the old task runs on')
  t.equal(said(ready, { desiredState: 'ready', startAfter: '2030-01-01T00:00:00Z' }), 'the end of its restart delay')
  t.equal(said(starting), 'node n1 to start its container')
  t.equal(said({ ...starting, imageIntervalMs: 30_000 }), 'its health check to pass')
  t.equal(said({ ...starting, listeningPorts: [80] }, { awaitedPorts: [80, 81] }), 'its program to listen on port 81')
  t.equal(said({ ...starting, wait: { For: 'hook', Phase: 'pre_start' } }), 'its pre_start hook to end')
  t.equal(
    said({ ...starting, cause: { OtherServer: { Container: 'shop-db-1', IsAwaited: true } } }),
    'container shop-db-1, a database server on the same data',
  )
  t.equal(said(starting, { desiredState: 'shutdown' }), undefined)
  t.equal(said(statusOf('running')), undefined)
  await cluster.stop()
})

t.test('a writer of another stack is named only to those who may see it', async (t) => {
  const { cluster, own, other } = await twoStacks()
  const task = { ...own, status: statusOf('starting', { wait: { For: 'writer', TaskID: other.id, Data: 'data' } }) }
  const seenBy = (...stacks: string[]) =>
    startWait(scopedView(cluster.store, { role: 'deployer', stacks }), task, cluster.clock.wallMs())
  t.same(seenBy('shop', 'blog'), { For: 'writer', Data: 'data', TaskID: other.id, Task: 'blog_web.1' })
  t.same(seenBy('shop'), { For: 'writer', Data: 'data' })
  await cluster.stop()
})

t.test('a task without a node names the writer of its volume, and the latest end once that one stops', async (t) => {
  const mounts = [labelled({ writers: '1' })]
  const TaskTemplate = { ContainerSpec: { Image: 'ok:stop=60000', StopGracePeriod: 200e9, Mounts: mounts } }
  const cluster = await start({ ...spec(mounts), TaskTemplate })
  await cluster.create('other', spec(mounts))
  const said = async (): Promise<string> => {
    await cluster.clock.advance(1_000)
    const nowMs = cluster.clock.wallMs()
    return waitLine(startWait(cluster.store, cluster.tasks('other')[0]!, nowMs)!, nowMs)
  }
  t.equal(
    await said(),
    'waiting for task db.1, which keeps running and writes to data: the label io.swarmctl.writers=1 allows no second writer',
  )
  t.same(taskJson(cluster.tasks('other')[0]!).Status.Wait, { For: 'volume' }, 'the stored id is not for every caller')
  await cluster.scale('db', 0)
  t.equal(await said(), 'waiting for task db.1 to stop writing to data (4 minutes at most)')
  await cluster.stop()
})

t.test('a task whose volume moves, and the drain, name the stopping task that holds the move up', async (t) => {
  const TaskTemplate = { ContainerSpec: { Image: 'ok:stop=100000', StopGracePeriod: 200e9, Mounts: [DATA] } }
  const cluster = await start({ ...spec([DATA]), TaskTemplate })
  await cluster.create('web', spec([DATA]))
  await cluster.clock.advance(10_000)
  await cluster.write(withMove([record(cluster)], { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'stopping' }))
  await keep(cluster)
  await cluster.clock.advance(30_000)
  const nowMs = cluster.clock.wallMs()
  const said = (id: string): string => {
    const task = cluster.tasks(id).find(({ status }) => status.state === 'pending')!
    return waitLine(startWait(cluster.store, task, nowMs)!, nowMs)
  }
  t.equal(said('web'), 'waiting for task db.1 to stop, so that its volume can move (3 minutes at most)')
  t.match(said('db'), 'waiting for the old task db.1 to stop')
  const { Holds } = drainOf(cluster.store, cluster.store.get('node', 'n1')!, nowMs)
  t.match(
    Holds.find(({ Subject }) => Subject === 'task db.1')?.State,
    /^stopping \(until \S+ at the latest\); the move of data waits for it$/,
  )
  await cluster.stop()
})

t.test('a drain advises no move that every node would refuse', async (t) => {
  const cluster = await start(spec([DATA]))
  await report(cluster, 'n1', {})
  const set = async (Availability: 'active' | 'drain', ...ids: string[]): Promise<string | undefined> => {
    for (const id of ids) await cluster.changeNode(id, (node) => ({ spec: { ...node.spec, Availability } }))
    await cluster.clock.advance(600_000)
    return errorOf(cluster)
  }
  const stuck = await set('drain', 'n3', 'n2', 'n1')
  t.match(stuck, 'no other node can take the volume')
  t.notMatch(stuck, 'volume move')
  t.match(await set('active', 'n2'), 'volume move n1/data NODE')
  await cluster.stop()
})

t.test('the leader takes from a worker only the waits that a worker can know', async (t) => {
  const stored = (wait: unknown): unknown => {
    const updates = [{ taskId: 'a', status: { ...statusOf('starting'), wait } }]
    const message = parseWorkerMessage(encode([DISPATCHER_PROTOCOL_VERSION, { kind: 'status', sequence: 1, updates }]))
    return message.kind === 'status' && message.updates[0]?.status.wait
  }
  t.same(stored({ For: 'writer', TaskID: 'b', Data: 'data', Task: 'x' }), { For: 'writer', TaskID: 'b', Data: 'data' })
  t.same(stored({ For: 'hook', Phase: 'post_start' }), { For: 'hook', Phase: 'post_start' })
  t.same(stored({ For: 'secrets' }), { For: 'secrets' })
  t.equal(stored({ For: 'volume-move' }), undefined)
  t.equal(stored({ For: 'newer' }), undefined)
})
