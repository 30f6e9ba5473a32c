// The list of problems beside a leader's real loops: what is normal never enters it, a fault stays in it once, and it ends with its cause.

import t, { type Test } from 'tap'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { clipped } from '../../src/manager/notify/next-alerts.ts'
import { listed, listsDuring, problemsOf, requireKnownCommands } from './support/problem-watch.ts'
import { after, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'
import { nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const HOUR_MS = 3_600_000
const NOWHERE = { Placement: { Constraints: ['node.labels.zone==moon'] } }
/** Docker's default */
const RESTARTS = { RestartPolicy: { Delay: nanos(5_000) } }

async function started(t: Test, spec?: ServiceSpec): Promise<SmallCluster> {
  const c = await SmallCluster.start()
  t.teardown(() => c.stop())
  if (spec) await c.create('web', spec)
  return c
}

function job(image: string, over: ServiceSpec = {}): ServiceSpec {
  return replicatedSpec(0, { image, ...over, Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } } })
}

function createJob(c: SmallCluster, spec: ServiceSpec): Promise<void> {
  return c.create('task', spec, { jobStatus: { iteration: 0, lastExecution: formatTime(c.clock.wallMs()) } })
}

t.test('a slow start, an update, a scale-up, a drain, one crash and a scale to 0 are no problems', async (t) => {
  const c = await started(t, replicatedSpec(3, { image: 'ok:start=90000:stop=9000' }))
  const scale = (Replicas: number) => c.update('web', (spec) => ({ ...spec, Mode: { Replicated: { Replicas } } }))
  t.same(await listsDuring(c, 100), [''], 'start')
  await c.setImage('web', 'ok:start=80000:stop=9000')
  t.same(await listsDuring(c, 320), [''], 'update')
  t.equal(c.service('web').updateStatus?.State, 'completed')
  await scale(6)
  await c.setAvailability('n1', 'drain')
  t.same(await listsDuring(c, 120), [''], 'scale-up and drain')
  await c.kill(c.running('web')[0]!)
  t.same(await listsDuring(c, 120), [''], 'crash')
  await scale(0)
  t.same(await listsDuring(c, 400), [''], 'no replicas')
})

t.test('services that need no running task are no problems', async (t) => {
  const c = await started(t)
  const everywhere = (TaskTemplate: ServiceSpec['TaskTemplate'] & {}) =>
    replicatedSpec(0, { Mode: { Global: {} }, TaskTemplate })
  await c.create('nowhere', everywhere(NOWHERE))
  await c.create('windows', everywhere({ Placement: { Platforms: [{ OS: 'windows', Architecture: 'amd64' }] } }))
  await c.create(
    'once',
    replicatedSpec(1, { image: 'exit=500', TaskTemplate: { RestartPolicy: { Condition: 'none' } } }),
  )
  await c.create(
    'setup',
    replicatedSpec(1, { image: 'exit=15000', TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } }),
  )
  await c.create(
    'pauses',
    replicatedSpec(1, { image: 'exit=500', TaskTemplate: { RestartPolicy: { Delay: nanos(400_000) } } }),
  )
  await c.create(
    'cronjob',
    replicatedSpec(1, {
      image: 'exit=700000',
      Labels: { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': '@daily' },
      TaskTemplate: { RestartPolicy: { Condition: 'none' } },
    }),
  )
  await c.create(
    'migrate',
    replicatedSpec(1, { image: 'exit=500', TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } }),
  )
  await c.create('app', replicatedSpec(1, { Labels: { 'io.swarmctl.depends-on': 'migrate:completed' } }))
  await c.create('worker', replicatedSpec(1, { image: 'exit=70000', TaskTemplate: RESTARTS }))
  await createJob(c, job('exit=500'))
  t.same(await listsDuring(c, 1_700), [''])
})

for (const [Condition, seconds, Mode, problem, Ports = []] of [
  [
    'on-failure',
    15,
    { Replicated: { Replicas: 1 } },
    'critical replicas-missing: web runs 0 of 1 replica',
    [{ TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' }],
  ],
  ['on-failure', 700, { Global: {} }, 'critical replicas-missing: web runs 0 of 3 replicas'],
  ['none', 700, { Replicated: { Replicas: 1 } }, 'warning replicas-missing: web runs 0 of 1 replica'],
] as const) {
  t.test(`an exit with 0 after ${seconds} s leaves a service with the condition ${Condition} short`, async (t) => {
    const TaskTemplate = { RestartPolicy: { Condition } }
    const image = `exit=${seconds * 1000}`
    const c = await started(t, replicatedSpec(1, { image, Mode, TaskTemplate, EndpointSpec: { Ports } }))
    await c.clock.advance(2 * HOUR_MS)
    t.same(listed(c), [problem])
    t.match(problemsOf(c), [{ Cause: /is not restarted.*exits with 0/, Advice: /One-shot work belongs in a job/ }])
    if (!('Replicated' in Mode)) return
    await c.update('web', (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 0 } } }))
    t.same(listed(c), [])
  })
}

t.test('a service that exits with 0 every 15 s is a lasting warning', async (t) => {
  const c = await started(t, replicatedSpec(1, { image: 'exit=15000', TaskTemplate: RESTARTS }))
  const lists = await listsDuring(c, 300, ({ Severity, Summary }) => `${Severity} ${Summary}`)
  t.same(lists, ['', 'warning web keeps ending in 1 of 1 replica'])
})

t.test('a task that no node takes is listed after 30 s with the reason, until a node fits', async (t) => {
  const c = await started(t, replicatedSpec(2, { TaskTemplate: NOWHERE }))
  t.same(await listsDuring(c, 29), [''])
  await c.clock.advance(2_000)
  t.same(listed(c), ['critical replicas-missing: web runs 0 of 2 replicas'])
  t.match(problemsOf(c)[0]?.Cause, /scheduling constraints not satisfied on 3 nodes/)
  await c.changeNode('n2', ({ spec }) => ({ spec: { ...spec, Labels: { zone: 'moon' } } }))
  t.same(await listsDuring(c, 5), [''])
})

t.test('a start that hangs is listed after five minutes', async (t) => {
  const c = await started(t)
  c.stallOn('n1')
  await c.create('web', replicatedSpec(0, { Mode: { Global: {} } }))
  t.same(await listsDuring(c, 300), [''])
  await c.clock.advance(15_000)
  t.same(listed(c), ['warning replicas-missing: web runs 2 of 3 replicas'])
  await c.setAvailability('n1', 'drain')
  t.same(listed(c), [])
})

for (const [image, cause] of [
  ['crash=500', 'task: non-zero exit (1)'],
  ['crash=200000', 'task: non-zero exit (1)'],
  ['broken:start=70000', 'task: non-zero exit (1)'],
  ['missing', 'No such image: missing'],
  ['exit=100', 'its program exits with 0'],
] as const) {
  t.test(`a crash loop of ${image} enters the list once, and keeps its key and beginning`, async (t) => {
    const c = await started(t, replicatedSpec(1, { image, TaskTemplate: RESTARTS }))
    const lists = await listsDuring(c, 1_100, ({ Key, Kind, Severity, Since }) => `${Key} ${Kind} ${Severity} ${Since}`)
    t.match(lists, ['', /^service\/web crash-loop critical 20\S+$/])
    t.equal(lists.length, 2)
    t.equal(problemsOf(c)[0]?.Cause, cause)
    await c.setImage('web', 'ok')
    t.equal((await listsDuring(c, 10)).at(-1), '', 'a corrected service leaves it at once')
  })
}

t.test('tasks that were lost with their node make no crash loop', async (t) => {
  const Placement = { Constraints: ['node.id==n3'] }
  const c = await started(t, replicatedSpec(1, { TaskTemplate: { ...RESTARTS, Placement } }))
  for (let outage = 0; outage < 3; outage++) {
    await c.untilRunning('web', 1)
    await c.clock.advance(90_000)
    const { id, status } = c.running('web')[0]!
    await c.takeDown('n3')
    await c.clock.advance(20_000)
    const error = 'task: non-zero exit (255)'
    await c.write([{ kind: 'task-status', taskId: id, status: { ...status, state: 'failed', error } }])
    await c.bringBack('n3')
  }
  await c.untilRunning('web', 1)
  t.same(listed(c), [])
})

t.test('a crash loop ends a minute after its cause, also across an election', async (t) => {
  const c = await started(t, replicatedSpec(1, { TaskTemplate: RESTARTS }))
  for (let crash = 0; crash < 3; crash++) {
    await c.untilRunning('web', 1)
    await c.kill(c.running('web')[0]!)
  }
  c.elect()
  await c.untilRunning('web', 1)
  t.same(await listsDuring(c, 55), ['crash-loop service/web'])
  t.equal((await listsDuring(c, 15)).at(-1), '')
})

t.test('a loop of rejected tasks ends as soon as one runs', async (t) => {
  const c = await started(t, replicatedSpec(2, { image: 'missing', TaskTemplate: RESTARTS }))
  await c.clock.advance(20_000)
  t.match(listed(c), [/crash-loop/])
  c.push('missing')
  await c.untilRunning('web', 2)
  t.same(listed(c), [])
})

t.test('a slot whose restarts are used up is listed at once, with the kill for memory', async (t) => {
  const c = await started(t, replicatedSpec(2, { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }))
  await c.untilRunning('web', 2)
  const { id, status } = c.running('web').find(({ slot }) => slot === 1)!
  const cause = { OutOfMemory: { LimitBytes: 64 * 2 ** 20 }, HealthCheck: { ExitCode: 1, Output: 'private' } }
  const error = 'task: non-zero exit (137); last output: private'
  await c.write([{ kind: 'task-status', taskId: id, status: { ...status, state: 'failed', error, cause } }])
  await c.clock.advance(1_000)
  t.same(listed(c), ['warning replicas-missing: web runs 1 of 2 replicas'])
  t.match(problemsOf(c)[0]?.Cause, /^web\.1 is not restarted, .* is none: out of memory \(limit 64MiB\)/)
  t.notMatch(JSON.stringify(problemsOf(c)), /private/)
  await c.write([{ kind: 'remove', objectKind: 'service', id: 'web' }])
  t.same(listed(c), [])
})

t.test('a problem that a loop has written on a service is listed after 30 s', async (t) => {
  const c = await started(t, replicatedSpec(1))
  const problem = { source: 'test', code: 'X', message: 'port 80\nis in use', since: formatTime(c.clock.wallMs()) }
  await c.changeService('web', () => ({ problem }))
  t.same(await listsDuring(c, 35), ['', 'service-stuck service/web'])
  t.equal(problemsOf(c)[0]?.Cause, 'port 80 is in use')
  await c.setImage('web', 'ok:start=5000')
  t.same(await listsDuring(c, 10), ['service-stuck service/web'], 'an update does not turn it into missing replicas')
})

t.test('a paused update turns into a crash loop under one key, and a rollback ends it', async (t) => {
  const c = await started(t, replicatedSpec(3, { TaskTemplate: RESTARTS }))
  await c.untilRunning('web', 3)
  await c.setImage('web', 'broken:start=2000')
  t.same(await listsDuring(c, 60), ['', 'update-paused service/web', 'crash-loop service/web'])
  t.same(listed(c), ['warning crash-loop: web keeps failing in 1 of 3 replicas, and its update is paused'])
  await c.rollBack('web')
  t.same(await listsDuring(c, 30), [''])
})

t.test('a crash loop shows although a silent node keeps old tasks in the history', async (t) => {
  const c = await started(t, replicatedSpec(1, { TaskTemplate: RESTARTS }))
  await c.untilRunning('web', 1)
  await c.takeDown(c.running('web')[0]!.nodeId)
  await c.clock.advance(20_000)
  await c.takeDown(c.running('web')[0]!.nodeId)
  await c.setImage('web', 'broken:start=2000')
  await c.clock.advance(200_000)
  t.match(listed(c).join(), 'web keeps failing in 1 of 1 replica')
})

t.test('a paused update that leaves no replica advises the rollback, and a paused rollback does not', async (t) => {
  const c = await started(t, replicatedSpec(1, { TaskTemplate: RESTARTS }))
  await c.untilRunning('web', 1)
  await c.setImage('web', 'broken:start=2000')
  await c.clock.advance(60_000)
  t.match(problemsOf(c), [
    {
      Severity: 'critical',
      Advice: '`swarmctl service logs --tail 20 web`',
      Command: 'swarmctl service rollback web',
    },
  ])
  await c.setImage('web', 'broken:start=2001')
  await c.rollBack('web')
  await c.clock.advance(120_000)
  t.match(problemsOf(c), [{ Severity: 'critical', Command: 'swarmctl service logs --tail 20 web' }])
})

t.test('a cause with many commands is whole, and a cut leaves no part of a command', async (t) => {
  const c = await started(t, replicatedSpec(1))
  const causeOf = async (message: string): Promise<string> => {
    const since = formatTime(c.clock.wallMs() - HOUR_MS)
    await c.changeService('web', () => ({ problem: { source: 'test', code: 'X', message, since } }))
    return problemsOf(c)[0]!.Cause
  }
  const choices = (count: number): string => Array(count).fill('`swarmctl volume use n2/shop_data` takes it').join('; ')
  t.equal(await causeOf(choices(20)), choices(20))
  for (let shift = 1; shift < 45; shift += 7) {
    const text = `${'x'.repeat(shift)} ${choices(200)}`
    for (const cut of [await causeOf(text), clipped(text, 300)]) t.match(cut, /^[^`]*(`[^`]+`[^`]*)+…$/)
  }
  t.equal(clipped('Lower it: "ip link set LINK mtu 1380" there', 38), 'Lower it: …')
})

t.test('an update that has rolled itself back is listed for an hour', async (t) => {
  const c = await started(t, replicatedSpec(2, { UpdateConfig: { Parallelism: 1, FailureAction: 'rollback' } }))
  await c.untilRunning('web', 2)
  await c.setImage('web', 'missing')
  t.same(await listsDuring(c, 30), ['update-paused service/web'])
  t.match(problemsOf(c), [{ Summary: /was rolled back/, Cause: 'No such image: missing' }])
  t.same(listed(c, { nowMs: c.clock.wallMs() + HOUR_MS }), [])
})

t.test('an update that waits for a node is listed, although the old tasks run', async (t) => {
  const c = await started(t, replicatedSpec(2))
  await c.untilRunning('web', 2)
  await c.update('web', (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ...NOWHERE } }))
  t.same(await listsDuring(c, 60), ['', 'service-stuck service/web'])
})

t.test('a failed release is one problem with its service, and a deployment ends it', async (t) => {
  const shop = await ReleasedStack.start(t)
  const deploy = (image: string) =>
    shop.submit([
      shopService('shop_db', image, { TaskTemplate: RESTARTS }),
      shopService('shop_web', 'ok', after('shop_db:healthy')),
    ])
  await deploy('ok:start-100000')
  t.same(await listsDuring(shop.cluster, 130), [''], 'a service that waits for another one')
  await deploy('broken')
  const keys = await listsDuring(shop.cluster, 120, ({ Key }) => Key)
  t.same(keys.filter(Boolean), ['service/shop_db'])
  t.same([shop.summary.at(-1), problemsOf(shop.cluster)[0]?.Kind], ['2 deploy failed', 'crash-loop'])
  await deploy('ok')
  t.equal((await listsDuring(shop.cluster, 30)).at(-1), '')
})

t.test('an update that has missed its progress deadline is listed with a cause', async (t) => {
  for (const [FailureAction, Cause] of [
    ['pause', /did not run within 10s: no suitable node/],
    ['rollback', /did not start in time/],
  ] as const) {
    const Labels = { 'io.swarmctl.update.progress-deadline': '10s' }
    const c = await started(t, replicatedSpec(1, { Labels, UpdateConfig: { FailureAction, Order: 'start-first' } }))
    await c.untilRunning('web', 1)
    await c.update('web', (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ...NOWHERE } }))
    await c.clock.advance(25_000)
    t.match(problemsOf(c), [{ Kind: 'update-paused', Cause }])
  }
})

t.test('a release that was rolled back is listed for an hour, or until its stack is removed', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { cluster: c } = shop
  await shop.deploy([shopService('shop_web', 'ok')])
  await shop.deploy([shopService('shop_web', 'missing')], { RollbackOnFailure: true })
  t.same(await listsDuring(c, 60), ['release-failed service/shop_web'])
  t.match(problemsOf(c), [
    { Stack: 'shop', Summary: 'release 2 of stack shop has failed and was rolled back to 1', Cause: /No such image/ },
  ])
  t.same(listed(c, { nowMs: c.clock.wallMs() + HOUR_MS }), [])
  await c.write([{ kind: 'remove', objectKind: 'service', id: shop.service('shop_web').id }])
  t.same(listed(c), [])
})

t.test('a failed job is one problem with its release, until a run succeeds', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopJob('shop_migrate', 'crash-100')])
  t.same(listed(shop.cluster), ['warning job-failed: run 1 of job shop_migrate has failed'])
  await shop.deploy([shopJob('shop_migrate', 'exit-100')])
  t.same(listed(shop.cluster), [])
})

for (const [summary, spec] of [
  ['keeps failing', job('crash=100', { TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } })],
  ['does not start', job('exit=100', { TaskTemplate: NOWHERE })],
] as const) {
  t.test(`a job that ${summary} is listed`, async (t) => {
    const c = await started(t)
    await createJob(c, spec)
    t.same(await listsDuring(c, 200, ({ Summary }) => Summary), ['', `job task ${summary}`])
  })
}

t.test('a scheduled job is listed from its first failed run to its next success', async (t) => {
  const shop = await ReleasedStack.start(t)
  const deploy = (image: string) =>
    shop.deploy([shopJob('shop_dump', image, { Labels: { 'io.swarmctl.schedule': '* * * * *' } })])
  await deploy('crash-5000')
  const lists = await listsDuring(shop.cluster, 300, ({ Kind, Since }) => `${Kind} ${Since}`)
  t.match(lists, ['', /^job-failed 20/])
  t.equal(lists.length, 2)
  t.match(problemsOf(shop.cluster), [{ Summary: /has failed \(\d in a row\)/, Command: /job logs shop_dump \d$/ }])
  await deploy('exit-5000')
  t.same(await listsDuring(shop.cluster, 130), ['job-failed service/shop_dump', ''])
  const missed = { number: 99, outcome: 'missed', dueMs: shop.cluster.clock.wallMs() } as const
  await shop.cluster.changeService(shop.service('shop_dump').id, ({ runs }) => ({
    runs: { ...runs!, history: [...runs!.history, missed] },
  }))
  t.same(listed(shop.cluster), ['warning job-failed: job shop_dump has missed its last run'])
})

t.test('swarmctl understands every command that these problems name', requireKnownCommands)
