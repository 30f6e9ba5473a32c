// The record of a slot and the table of rules: docs/design/orchestrator.md.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../../lab/layout.ts'
import type { Task } from '../../src/api/objects.ts'
import type { TaskSpec, UpdateConfig } from '../../src/api/spec.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { successorOf } from '../../src/manager/diagnosis/why-history.ts'
import { RULES } from '../../src/manager/orchestrator/rules.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { isLive, isStarting } from '../../src/manager/tasks/slots.ts'
import { abandonMove } from '../../src/manager/volumes/moves/moves.ts'
import { imageOf, replicatedSpec, SmallCluster } from './support/small-cluster.ts'
import { DATA, keep, record, report, spec, start } from './support/volume-cluster.ts'

const FOLDER = { Type: 'bind', Source: '/srv/web', Target: '/files' } as const
const SLOW = 'ok:start=20000'

async function started(
  nodes: number,
  replicas: number,
  config: UpdateConfig = {},
  TaskTemplate: TaskSpec = {},
): Promise<SmallCluster> {
  const c = await SmallCluster.start({ nodes })
  await c.create('web', replicatedSpec(replicas, { TaskTemplate, UpdateConfig: { Parallelism: 1, ...config } }))
  await c.untilRunning('web', replicas)
  return c
}

const images = (c: SmallCluster): readonly string[] => c.running('web').map(imageOf).sort()
const starting = (c: SmallCluster): readonly Task[] =>
  c.tasks('web').filter(({ status }) => status.state === 'starting')

async function reboot(c: SmallCluster, tasks: readonly Task[]): Promise<void> {
  const end = { state: 'failed', cause: { EndedByNode: true } } as const
  await c.write(tasks.map(({ id, status }) => ({ kind: 'task-status', taskId: id, status: { ...status, ...end } })))
}

t.test('the design page shows the table', async (t) => {
  const page = readFileSync(join(projectRoot, 'docs/design/orchestrator.md'), 'utf8')
  t.strictSame(
    page.split('\n').filter((line) => /^\| \d+ \|/.test(line)),
    RULES.map(({ condition, action }, at) => `| ${at + 1} | ${condition} | ${action} |`),
  )
})

t.test('a turn that an older leader has not stored still holds the other slots', async (t) => {
  for (const Order of ['stop-first', 'start-first'] as const) {
    for (const step of ['update', 'drain']) {
      const c = await started(2, 4, { Order }, { ContainerSpec: { Image: SLOW } })
      await (step === 'update' ? c.force('web') : c.setAvailability('n1', 'drain'))
      await c.clock.advance(2_000)
      const { turn, ...older } = starting(c)[0]!
      await c.write([updateTo(older)])
      c.elect()
      await c.clock.advance(10_000)
      t.same([turn !== undefined, starting(c).map(({ id }) => id)], [true, [older.id]], `${Order}, ${step}`)
      await c.stop()
    }
  }
})

t.test('of the replicas that wait for their node, only one gets an untried version', async (t) => {
  for (const [image, expected] of [
    ['broken', ['ok', 'ok']],
    [SLOW, [SLOW, SLOW, SLOW]],
  ] as const) {
    const c = await started(1, 3)
    await c.takeDown('n1')
    await c.clock.advance(5_000)
    await c.setImage('web', image)
    await c.clock.advance(30_000)
    await c.bringBack('n1')
    await c.clock.advance(120_000)
    t.same(images(c), expected)
    await c.stop()
  }
})

t.test('a replica that returns after the loss of its node gives way only to a task that is prepared', async (t) => {
  for (const [image, afterMs, expected] of [
    ['missing', 30_000, SLOW],
    ['ok:v=2', 2_000, 'ok:v=2'],
  ] as const) {
    const c = await started(2, 1, {}, { ContainerSpec: { Image: SLOW } })
    await Promise.all([c.takeDown('n1'), c.setImage('web', image)])
    await c.clock.advance(afterMs)
    t.same(images(c), [expected])
    await c.stop()
  }
})

t.test('a replica that a scale brings back waits for its last task only if that writes to a mount', async (t) => {
  for (const Mounts of [[FOLDER], []]) {
    const c = await started(1, 1, {}, { ContainerSpec: { Image: 'ok:stop=5000', Mounts } })
    for (const replicas of [0, 1]) {
      await c.scale('web', replicas)
      await c.clock.advance(1_000)
    }
    t.equal(images(c).length, 1 - Mounts.length)
    await c.untilRunning('web', 1)
    await c.stop()
  }
})

t.test('with start-first, a restart does not wait for a task that an update has stopped', async (t) => {
  const c = await started(1, 1, { Order: 'start-first' }, { ContainerSpec: { Image: 'ok:stop=60000' } })
  await c.setImage('web', 'ok')
  await c.untilUpdate('web', 'completed')
  await reboot(c, c.running('web'))
  await c.clock.advance(2_000)
  t.same(images(c), ['ok'])
  await c.stop()
})

t.test('a paused update does not restart its task beside an old one that is not ready', async (t) => {
  const c = await started(1, 1, { Order: 'start-first' })
  const [{ id, status }] = c.running('web') as [Task]
  const timestamp = formatTime(c.clock.wallMs() + 1)
  await c.write([{ kind: 'task-status', taskId: id, status: { ...status, timestamp, isNotReady: true } }])
  await c.setImage('web', 'broken')
  await c.clock.advance(60_000)
  t.same(c.tasks('web').map(imageOf).sort(), ['broken', 'ok'])
  await c.stop()
})

t.test('a change to stop-first stops the old task, and lets the new one go on starting', async (t) => {
  const c = await started(1, 1, { Order: 'start-first' })
  await c.setImage('web', SLOW)
  await c.clock.advance(2_000)
  const [successor] = starting(c)
  await c.update('web', (now) => ({ ...now, UpdateConfig: { Order: 'stop-first' } }))
  await c.clock.advance(2_000)
  t.same(
    c
      .tasks('web')
      .filter(isLive)
      .map(({ id }) => id),
    [successor?.id],
  )
  await c.stop()
})

t.test('a rollback starts no task of the withdrawn version that a drain has prepared', async (t) => {
  const c = await started(1, 2, { Parallelism: 2 }, { ContainerSpec: { Image: SLOW } })
  await c.setImage('web', 'ok:stop=5000')
  await c.untilUpdate('web', 'completed')
  await c.addNode('n2')
  await c.setAvailability('n1', 'drain')
  await c.clock.advance(2_000)
  await c.rollBack('web')
  await c.clock.advance(10_000)
  t.same(images(c), [])
  await c.stop()
})

t.test('after a scale, a failure still counts against all slots of the update', async (t) => {
  const c = await started(2, 4, { MaxFailureRatio: 0.3 })
  await c.setImage('web', SLOW)
  await c.clock.advance(45_000)
  const [third] = starting(c)
  await c.scale('web', 5)
  await c.clock.advance(1_000)
  await c.kill(third!)
  await c.clock.advance(90_000)
  t.equal(c.service('web').updateStatus?.State, 'completed')
  await c.stop()
})

t.test('a task that returns from a silence does not end the start of one that has had the turn', async (t) => {
  const c = await started(2, 1)
  await c.takeDown('n1')
  await c.clock.advance(5_000)
  await c.setImage('web', SLOW)
  await c.clock.advance(5_000)
  const [first] = starting(c)
  await c.heal('n1')
  await c.untilUpdate('web', 'completed')
  t.same(
    c.running('web').map(({ id }) => id),
    [first?.id],
  )
  await c.stop()
})

t.test('why names the successor that has replaced a task, and not an earlier attempt', async (t) => {
  const c = await started(1, 1)
  const [old] = c.running('web')
  await c.setImage('web', 'missing')
  await c.untilUpdate('web', 'paused')
  await c.setImage('web', SLOW)
  await c.untilUpdate('web', 'completed')
  t.equal(imageOf(successorOf(c.store, old!)!), SLOW)
  await c.stop()
})

t.test(
  'a version that was never up does not return after the loss of its node, if the user has deployed another',
  async (t) => {
    const c = await started(2, 1)
    await c.setImage('web', SLOW)
    await c.clock.advance(2_000)
    await Promise.all([c.setImage('web', 'ok:v=2'), c.takeDown(starting(c)[0]!.nodeId)])
    await c.untilUpdate('web', 'completed')
    t.same(c.tasks('web').map(imageOf).sort(), ['ok', SLOW, 'ok:v=2'])
    await c.stop()
  },
)

t.test('with start-first, a task that returns from a silence serves until its successor does', async (t) => {
  const c = await started(2, 1, { Order: 'start-first' }, { Placement: { MaxReplicas: 1 } })
  await c.setImage('web', SLOW)
  await c.clock.advance(2_000)
  await c.takeDown('n1')
  await c.clock.advance(2_000)
  await c.heal('n1')
  await c.clock.advance(2_000)
  t.same(images(c), ['ok'])
  await c.stop()
})

t.test('with start-first, a fix gets the room of a task that is still starting after a reboot', async (t) => {
  const c = await started(
    1,
    1,
    { Order: 'start-first' },
    { ContainerSpec: { Image: SLOW }, Placement: { MaxReplicas: 1 } },
  )
  await reboot(c, c.running('web'))
  await c.clock.advance(1_000)
  await c.setImage('web', 'ok')
  await c.clock.advance(5_000)
  t.same(images(c), ['ok'])
  await c.stop()
})

t.test('with start-first, a drained replica keeps its turn when an update begins', async (t) => {
  const c = await started(2, 2, { Order: 'start-first' }, { ContainerSpec: { Image: SLOW } })
  await c.setAvailability('n2', 'drain')
  await c.clock.advance(2_000)
  await c.force('web')
  await c.clock.advance(2_000)
  t.same(
    starting(c).map(({ slot }) => slot),
    [2],
  )
  await c.stop()
})

t.test('an update still waits for its port after both tasks of a slot have lost their node', async (t) => {
  const c = await SmallCluster.start({ nodes: 1 })
  const Ports = [{ TargetPort: 80, PublishMode: 'host' }] as const
  await c.create(
    'web',
    replicatedSpec(1, { image: 'ok:listens=80', EndpointSpec: { Ports }, UpdateConfig: { Order: 'start-first' } }),
  )
  await c.untilRunning('web', 1)
  await c.setImage('web', 'ok:listens=81')
  await c.clock.advance(2_000)
  await c.addNode('n2')
  await c.takeDown('n1')
  await c.clock.advance(120_000)
  t.equal(c.service('web').updateProgress?.waitsFor, 'port')
  await c.stop()
})

t.test('a failure counts although a scale has come during the start', async (t) => {
  const c = await started(2, 3)
  await c.setImage('web', 'broken:start=10000')
  await c.clock.advance(2_000)
  await c.scale('web', 4)
  await c.clock.advance(9_000)
  t.equal(c.service('web').updateStatus?.State, 'paused')
  await c.stop()
})

t.test('an update waits for the task of a node that has joined meanwhile', async (t) => {
  const c = await SmallCluster.start({ nodes: 1 })
  await c.create('web', replicatedSpec(1, { Mode: { Global: {} } }))
  await c.untilRunning('web', 1)
  await c.setImage('web', SLOW)
  await c.clock.advance(15_000)
  await c.addNode('n2')
  await c.untilUpdate('web', 'completed')
  t.same(images(c), [SLOW, SLOW])
  await c.stop()
})

t.test('an update watches the next task if a reboot ends both tasks of a slot', async (t) => {
  const c = await started(1, 1, { Order: 'start-first' })
  await c.setImage('web', 'broken:start=10000')
  await c.clock.advance(2_000)
  await reboot(c, c.tasks('web'))
  await c.clock.advance(11_000)
  t.equal(c.service('web').updateStatus?.State, 'paused')
  await c.stop()
})

t.test('a successor goes on starting if the task that has lost its label ends', async (t) => {
  const Placement = { Constraints: ['node.labels.off!=1'] }
  const c = await started(2, 1, { Order: 'start-first' }, { ContainerSpec: { Image: SLOW }, Placement })
  await c.changeNode('n1', (node) => ({ spec: { ...node.spec, Labels: { off: '1' } } }))
  await c.clock.advance(2_000)
  const successor = c.tasks('web').find(isStarting)
  await reboot(c, c.running('web'))
  await c.clock.advance(2_000)
  t.same(
    c
      .tasks('web')
      .filter(isLive)
      .map(({ id }) => id),
    [successor?.id],
  )
  await c.stop()
})

t.test('a drained replica does not join one that stays with its folder in the same update', async (t) => {
  const c = await SmallCluster.start({ nodes: 3 })
  for (const { id } of c.store.list('node'))
    await c.changeNode(id, ({ description }) => ({
      description: { ...description, BindSources: { '/srv/web': 'local' }, BindContents: { '/srv/web': 'same' } },
    }))
  await c.create('web', spec([FOLDER], 2))
  await c.clock.advance(20_000)
  await Promise.all([c.setImage('web', SLOW), c.setAvailability('n1', 'drain')])
  await c.untilRunning('web', 2, SLOW)
  t.same(
    c
      .running('web')
      .map(({ nodeId }) => nodeId)
      .sort(),
    ['n2', 'n3'],
  )
  await c.stop()
})

t.test('a drain tries another node at once only if the target of its volume has gone down', async (t) => {
  const c = await start(spec([DATA]))
  await report(c, 'n1', {})
  await c.setAvailability('n1', 'drain')
  await keep(c)
  const move = record(c).move!
  await c.write(abandonMove(c.store, [record(c)], move, 'the copy has failed', c.clock.wallMs()))
  await keep(c)
  t.equal(record(c).move, undefined)
  await c.takeDown(move.toNodeId)
  await keep(c)
  t.same([move.toNodeId, record(c).move?.toNodeId], ['n2', 'n3'])
  await c.stop()
})

t.test(
  'a drain keeps the volumes of a service apart while it is scaled to 0, and goes on after a silence',
  async (t) => {
    const c = await start(spec([{ ...DATA, Source: 'data-{{.Task.Slot}}' }], 2), {})
    const target = async (): Promise<string | undefined> => {
      await c.clock.advance(1_000)
      await keep(c)
      return record(c, 'n1', 'data-1').move?.toNodeId
    }
    for (const slot of [1, 2]) await report(c, `n${slot}`, { name: `data-${slot}`, stamp: `s${slot}` })
    await c.scale('db', 0)
    await c.setAvailability('n1', 'drain')
    t.equal(await target(), 'n3')
    await c.takeDown('n1')
    t.equal(await target(), undefined)
    await c.heal('n1')
    t.equal(await target(), 'n3')
    await c.stop()
  },
)
