// Status, `why` and releases agree about a slot, beside a leader's real loops.

import t, { type Test } from 'tap'
import type { Task, TaskStatus } from '../../src/api/objects.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { Overview } from '../../src/manager/control/overview.ts'
import { specWarnings } from '../../src/manager/control/services/services.ts'
import { whyService } from '../../src/manager/control/why/why-service.ts'
import { Onsets } from '../../src/manager/problems/onsets.ts'
import { taskJson } from '../../src/manager/render/render.ts'
import { listed, listsDuring, problemsOf } from './support/problem-watch.ts'
import { ReleasedStack, shopService } from './support/released-stack.ts'
import { nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'
import { DATA, record, spec as withMounts, start as withVolume } from './support/volume-cluster.ts'

const RESTARTS = { RestartPolicy: { Delay: nanos(5_000) } }
const CHECK = { ExitCode: 1, Output: '' }

async function started(t: Test, spec: ServiceSpec): Promise<SmallCluster> {
  const c = await SmallCluster.start()
  t.teardown(() => c.stop())
  await c.create('web', spec)
  return c
}

function report(c: SmallCluster, { id, status }: Task, news: Partial<TaskStatus>): Promise<number> {
  const timestamp = formatTime(c.clock.wallMs() + 1)
  return c.write([{ kind: 'task-status', taskId: id, status: { ...status, ...news, timestamp } }])
}

async function endThrice(c: SmallCluster, news: Partial<TaskStatus>): Promise<void> {
  for (let end = 0; end < 3; end++) {
    await c.untilRunning('web', 1)
    await report(c, c.running('web')[0]!, { state: 'failed', error: 'task: non-zero exit (137)', ...news })
  }
  await c.clock.advance(1_000)
}

const why = (c: SmallCluster) => whyService(c.store, c.service('web'), undefined, { nowMs: c.clock.wallMs(), limit: 9 })
const keys = (c: SmallCluster, seconds: number) => listsDuring(c, seconds, ({ Key }) => Key)

t.test('a restart or an update does not end a crash loop before a task serves', async (t) => {
  const c = await started(t, replicatedSpec(1, { image: 'broken:start=60000', TaskTemplate: RESTARTS }))
  await c.clock.advance(210_000)
  await c.force('web')
  t.same(await keys(c, 50), ['service/web'])
  t.match(listed(c, { onsets: new Onsets() }), [/^critical crash-loop/], 'also for a new leader')
  for (let again = 0; again < 8; again++) {
    await c.force('web')
    t.same(await keys(c, 10), ['service/web'], 'also when the history has lost the failures')
  }
  await c.setImage('web', 'ok:start=60000')
  t.same(await keys(c, 55), ['service/web'])
  t.same(await keys(c, 20), ['service/web', ''])
})

t.test('a restart does not end a crash loop for the moments in which its task runs', async (t) => {
  const c = await started(t, replicatedSpec(1, { image: 'crash=40000', TaskTemplate: RESTARTS }))
  await c.clock.advance(150_000)
  await c.force('web')
  t.same(await listsDuring(c, 200), ['crash-loop service/web'])
})

t.test('without a history of tasks, a repeated update ends no crash loop while nothing serves', async (t) => {
  const c = await SmallCluster.start({ cluster: { spec: { Orchestration: { TaskHistoryRetentionLimit: 0 } } } })
  t.teardown(() => c.stop())
  await c.create('web', replicatedSpec(1, { image: 'crash=10000', TaskTemplate: RESTARTS }))
  await c.clock.advance(100_000)
  await c.untilRunning('web', 1)
  const onsets = new Onsets()
  t.match(listed(c, { onsets }), [/crash-loop/])
  await c.update('web', (same) => same)
  await c.untilRunning('web', 0)
  await c.clock.advance(1_000)
  t.match(listed(c, { onsets }), [/^critical/])
})

t.test('a slot whose restarts were used up stays listed until its new task serves', async (t) => {
  const TaskTemplate = { RestartPolicy: { Condition: 'none' } } as const
  const c = await started(t, replicatedSpec(1, { image: 'broken', TaskTemplate }))
  await c.clock.advance(10_000)
  await c.setImage('web', 'ok:start=60000')
  t.same(await keys(c, 55), ['service/web'])
  t.same(await keys(c, 20), ['service/web', ''])
})

t.test('a slot that no node took stays listed until its task serves', async (t) => {
  const Placement = { Constraints: ['node.labels.zone==moon'] }
  const c = await started(t, replicatedSpec(1, { image: 'ok:start=60000', TaskTemplate: { Placement } }))
  t.same(await keys(c, 40), ['', 'service/web'])
  t.same(taskJson(c.tasks('web')[0]!).Status.Wait, { For: 'node' })
  await c.force('web')
  t.same(await keys(c, 20), ['service/web'])
  await c.changeNode('n2', ({ spec }) => ({ spec: { ...spec, Labels: { zone: 'moon' } } }))
  t.same(await keys(c, 55), ['service/web'])
  t.same(await keys(c, 20), ['service/web', ''])
  t.notOk(c.running('web')[0]!.status.wait)
})

t.test('tasks that their node has ended make no crash loop', async (t) => {
  const c = await started(t, replicatedSpec(1, { TaskTemplate: RESTARTS }))
  await endThrice(c, { cause: { EndedByNode: true } })
  t.same(await keys(c, 90), [''])
})

t.test('a task that is not ready does not count as running anywhere', async (t) => {
  const c = await started(t, replicatedSpec(2))
  await c.untilRunning('web', 2)
  await report(c, c.running('web')[0]!, { isNotReady: true, cause: { HealthCheck: CHECK } })
  t.same(await keys(c, 40), ['', 'service/web'])
  t.match(problemsOf(c), [
    { Summary: 'web runs 1 of 2 replicas', Cause: /exited with 1; web.\d runs, but is not ready/ },
  ])
  t.match(why(c), { Now: '1 running of 2', Because: { length: 1, 0: /gets no traffic/ } })
  t.match(new Overview(c.store).nextLine('n1').Services, [{ Running: 1 }])
})

t.test('tasks that are killed before they were ever healthy get a hint about start_period', async (t) => {
  for (const [HealthCheck, hasHint] of [
    [{ ...CHECK, NeverPassed: true }, true],
    [CHECK, false],
  ] as const) {
    const c = await started(t, replicatedSpec(1, { TaskTemplate: RESTARTS }))
    await endThrice(c, { cause: { HealthCheck } })
    t.equal(problemsOf(c)[0]?.Advice.includes('start_period'), hasHint)
    t.equal(why(c).Because.join().includes('start_period'), hasHint)
    t.match(why(c).Because, [/^web\.1 keeps failing \(3 times in a row\)/])
  }
})

t.test('an update that holds says for what', async (t) => {
  const c = await started(t, replicatedSpec(1))
  await c.untilRunning('web', 1)
  await c.stop()
  const waitsSince = formatTime(c.clock.wallMs())
  await c.changeService('web', ({ specVersion }) => ({
    updateStatus: { State: 'updating' },
    updateProgress: {
      id: 'update',
      specVersion,
      failedTaskIds: [],
      failedSlots: [],
      totalSlots: 1,
      lastSlotDoneAt: '',
      waitsSince,
      waitsFor: 'image',
    },
  }))
  t.match(why(c).Because.join(), /the update waits until the node of the next new task has the image/)
  t.same(listed(c, { nowMs: c.clock.wallMs() + 60_000 }), [], 'a pull takes its time')
  t.match(listed(c, { nowMs: c.clock.wallMs() + 360_000 }), [/the update of web waits for its image/])
})

t.test('a planned move of a volume is no problem, however long it takes', async (t) => {
  const c = await withVolume(withMounts([DATA]))
  t.teardown(() => c.stop())
  const volume = record(c)
  const move = { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'stopping' } as const
  await c.write([{ kind: 'update', object: { ...volume, move }, expectedVersion: volume.meta.version }])
  await c.kill(c.running('db')[0]!)
  t.same(await keys(c, 900), [''])
  t.match(c.tasks('db').find(({ nodeId }) => nodeId === '')?.status, { error: /to move to node/ })
})

for (const [what, change] of [
  ['a deployment that leaves it unchanged', {}],
  ['a scale', { Mode: { Replicated: { Replicas: 1 } } }],
  ['a new variable', { TaskTemplate: { ContainerSpec: { Env: ['A=1'] } }, UpdateConfig: { Parallelism: 0 } }],
] as const) {
  t.test(`the release of a service in a crash loop is not live after ${what}`, async (t) => {
    const shop = await ReleasedStack.start(t)
    const web = (over: ServiceSpec) => shopService('shop_web', 'crash-12000', over)
    await shop.deploy([web({})])
    await shop.pass(40_000)
    await shop.cluster.untilRunning(shop.service('shop_web').id, 2)
    const release = await shop.deploy([web(change), shopService('shop_other', 'ok')])
    t.match(release, { number: 2, state: 'failed' })
    t.match(release.steps.find(({ service }) => service === 'shop_web')?.reason, /in a row: task: non-zero exit/)
    t.equal((await shop.deploy([shopService('shop_web', 'ok')])).state, 'live', 'a corrected one is')
  })
}

t.test('start_interval gets a warning for the nodes whose engine ignores it', async (t) => {
  const c = await started(t, replicatedSpec(0))
  const versions = { n1: '20.10.24+dfsg1', n2: '25.0.0', n3: '29.1.0' }
  for (const [id, EngineVersion] of Object.entries(versions))
    await c.changeNode(id, ({ description }) => ({
      description: { ...description, Hostname: id, Engine: { EngineVersion } },
    }))
  const warnings = (StartInterval: number, Constraints: readonly string[] = []) =>
    specWarnings(c.store, {
      Name: 'web',
      TaskTemplate: { ContainerSpec: { Healthcheck: { StartInterval } }, Placement: { Constraints } },
    })
  t.match(warnings(1e9), [/^start_interval .* needs Docker Engine 25, so it has no effect on n1:/])
  t.same(warnings(1e9, ['node.id!=n1']), [])
  t.same(warnings(0), [])
})
