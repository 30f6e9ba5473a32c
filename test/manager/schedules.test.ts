// Jobs on a schedule, on the leader's real loops. The clock begins at midnight, UTC.

import t, { type Test } from 'tap'
import { serviceGroups } from '../../src/api/kinds/groups.ts'
import { allObjects } from '../../src/api/kinds/kinds.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import type { Labels, ServiceSpec } from '../../src/api/spec.ts'
import { jobEvents } from '../../src/manager/control/events/job-events.ts'
import { jobJson } from '../../src/manager/control/services/job-json.ts'
import { pauseJob, resumeJob, runJob, stopJob } from '../../src/manager/control/services/jobs.ts'
import { createService, updateService } from '../../src/manager/control/services/services.ts'
import { newHistory } from '../../src/manager/membership/new-history.ts'
import { redacted } from '../../src/manager/rbac/redacted.ts'
import { after, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'
import { imageOf } from './support/small-cluster.ts'

const LABEL = 'io.swarmctl.schedule'
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const CRONJOB = { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': '0 * * * * *' }

/** With Docker's default restart policy. */
function scheduled(image: string, schedule: string, options: Labels = {}, over: ServiceSpec = {}): ServiceSpec {
  const more = Object.entries(options).map(([name, value]) => [`${LABEL}.${name}`, value])
  return shopJob('job', image, {
    TaskTemplate: {},
    Labels: { [LABEL]: schedule, ...Object.fromEntries(more) },
    ...over,
  })
}

async function start(t: Test, spec: ServiceSpec) {
  const stack = await ReleasedStack.start(t)
  const { cluster } = stack
  const { clock, store } = cluster
  await stack.request((context) => createService(context, spec, ''))
  const job = () => jobJson(store, stack.service('job'), clock.wallMs())
  return {
    stack,
    cluster,
    job,
    tasks: () => cluster.tasks(job().ID),
    pass: (minutes: number) => clock.advance(minutes * MINUTE_MS),
    /** oldest first, such as "00:05 missed ×3" */
    history: () =>
      job()
        .Runs.map(({ Due, By, State, Times }) => `${Due?.slice(11, 16) ?? By} ${State}${Times ? ` ×${Times}` : ''}`)
        .reverse(),
    update: (next: ServiceSpec) => {
      const asked = { service: 'job', spec: next, registryAuth: '', registryAuthFrom: '', rollback: '' }
      return stack.request((context) =>
        updateService(context, { ...asked, version: stack.service('job').meta.version }),
      )
    },
    outage: async (minutes: number) => {
      await cluster.stop()
      await clock.advance(minutes * MINUTE_MS)
      cluster.elect()
      await clock.advance(5_000)
    },
    setCluster: (Labels: Labels) => {
      const old = store.cluster()!
      return cluster.write([
        { kind: 'update', object: { ...old, spec: { Labels } }, expectedVersion: old.meta.version },
      ])
    },
  }
}

t.test('deploying starts no run and stops none, and runs make no release', async (t) => {
  const { stack, history, pass, tasks } = await start(t, scheduled('exit-90000', '*/5 * * * *'))
  const deploy = (job: string, web: string) =>
    stack.deploy([scheduled(job, '*/5 * * * *'), shopService('web', web, after('job:completed'))])
  t.equal((await deploy('exit-90000', 'ok')).state, 'live')
  t.same(tasks(), [])
  await pass(5)
  t.match(await deploy('exit-90000', 'ok:2'), { state: 'live', steps: [{ service: 'job', action: 'keep' }] })
  t.equal((await deploy('exit-100', 'ok:2')).state, 'live')
  t.equal((await stack.rollBack()).state, 'live')
  t.equal((await deploy('exit-200', 'ok:2')).state, 'live')
  t.same(history(), ['00:05 running'], 'no release has waited for the run')
  const [releases, { specVersion }] = [stack.summary, stack.service('job')]
  await pass(5)
  await stack.request((context) => pauseJob(context, 'job', 'ann'))
  await pass(1)
  t.same(history(), ['00:05 succeeded', '00:10 succeeded'])
  t.same(tasks().map(imageOf).sort(), ['exit-200', 'exit-90000'])
  t.same([stack.summary, stack.service('job').specVersion], [releases, specVersion])
})

t.test('a run keeps its spec for retries, later tasks, its node and its time limit', async (t) => {
  const { history, pass, tasks, update, cluster, stack } = await start(t, scheduled('crash-20000', '*/5 * * * *'))
  await pass(5.1)
  const Mode = { ReplicatedJob: { MaxConcurrent: 3, TotalCompletions: 3 } }
  const { nodeId } = tasks()[0]!
  const TaskTemplate = { Placement: { Constraints: [`node.id!=${nodeId}`] } }
  await update(scheduled('exit-200', '*/5 * * * *', {}, { Mode }))
  await update(scheduled('exit-100', '*/5 * * * *', { timeout: '15s' }, { Mode, TaskTemplate }))
  await cluster.changeNode(nodeId, ({ spec }) => ({ spec: { ...spec, Labels: { a: 'b' } } }))
  await pass(4)
  t.same(history(), ['00:05 failed'])
  t.same(
    tasks().map((task) => `${imageOf(task)} ${task.status.state}`),
    Array(3).fill('crash-20000 failed'),
  )
  t.notMatch(JSON.stringify(stack.service('job')), 'crash-20000')
  await pass(1.5)
  t.same([history()[1], tasks().filter((task) => imageOf(task) === 'exit-100').length], ['00:10 succeeded', 3])
})

t.test('the spec of a run keeps its secrets in use, and is hidden from viewers', async (t) => {
  const { pass, update, stack, cluster } = await start(t, scheduled('ok', '*/5 * * * *'))
  const meta = stack.service('job').meta
  await cluster.write([{ kind: 'create', object: { kind: 'secret', id: 'pw', meta, spec: { Name: 'pw', Data: '' } } }])
  const Secrets = [{ SecretID: 'pw', SecretName: 'pw', File: { Name: 'pw', UID: '0', GID: '0', Mode: 0o444 } }]
  const TaskTemplate = { ContainerSpec: { Image: 'exit-60000', Env: ['KEY=telling'], Secrets } }
  await update({ ...scheduled('ok', '*/5 * * * *'), TaskTemplate })
  await pass(5.1)
  await update(scheduled('exit-100', '*/5 * * * *'))
  const isUsed = () => serviceGroups(stack.service('job')).includes('secret/pw')
  t.ok(isUsed())
  t.notMatch(JSON.stringify(redacted(stack.service('job'), { role: 'viewer' } as Rights)), 'telling')
  await pass(1.5)
  t.notOk(isUsed())
})

t.test('a run that has ended in time does not time out because its node reports late', async (t) => {
  const { history, pass, cluster, tasks } = await start(t, scheduled('ok', '*/5 * * * *', { timeout: '15s' }))
  const mark = (state: 'unknown' | 'ready') =>
    cluster.changeNode(tasks()[0]!.nodeId, ({ status }) => ({ status: { ...status, state } }))
  await pass(5.1)
  await cluster.stop()
  await pass(1)
  cluster.elect()
  await pass(0.02)
  await mark('unknown')
  await pass(0.5)
  await mark('ready')
  await pass(0.02)
  const { id, status } = tasks()[0]!
  await cluster.write([{ kind: 'task-status', taskId: id, status: { ...status, state: 'complete' } }])
  await pass(3.4)
  await cluster.stop()
  await pass(1)
  cluster.elect()
  await pass(0.5)
  t.same(history(), ['00:05 succeeded', '00:10 timed out'])
})

t.test('a run that is due during another is skipped, waits or replaces it', async (t) => {
  for (const [overlap, expected] of Object.entries({
    forbid: ['00:01 succeeded', '00:03 skipped ×2', '00:04 running'],
    queue: ['00:01 succeeded', '00:02 skipped', '00:03 running'],
    replace: ['00:01 stopped', '00:02 stopped', '00:03 stopped', '00:04 running'],
  })) {
    const { history, pass, cluster, tasks } = await start(
      t,
      scheduled('exit-150000:stop-5000', '* * * * *', { overlap }),
    )
    let most = 0
    cluster.store.subscribe(() => {
      most = Math.max(most, tasks().filter(({ status }) => ['starting', 'running'].includes(status.state)).length)
    })
    await pass(4.5)
    t.same([history(), most], [expected, 1], overlap)
  }
})

t.test('after an outage one run catches up, or none; an election costs no run', async (t) => {
  const one = await start(t, scheduled('exit-100', '*/10 * * * *'))
  await one.outage(45)
  t.same(one.history(), ['00:30 missed ×3', '00:40 succeeded'])
  const events = one.cluster.events.flatMap(jobEvents)
  t.match(events, [
    { action: 'run_miss', attributes: { times: '3' } },
    { action: 'run_start' },
    { action: 'run_succeed' },
  ])
  const none = await start(t, scheduled('exit-100', '*/10 * * * *', { 'catch-up': 'none' }))
  await none.outage(45)
  await none.outage(5.2)
  t.same(none.history(), ['00:40 missed ×4', '00:50 succeeded'])
})

t.test('a failing job ends after three attempts, and later runs start', async (t) => {
  const { history, pass, job, tasks, cluster } = await start(t, scheduled('crash-100', '* * * * *'))
  const old = cluster.store.cluster()!
  const spec = { Orchestration: { TaskHistoryRetentionLimit: 0 } }
  await cluster.write([{ kind: 'update', object: { ...old, spec }, expectedVersion: old.meta.version }])
  await pass(2.9)
  t.same(history(), ['00:01 failed', '00:02 failed'])
  t.equal(job().Runs[0]?.Reason, 'task: non-zero exit (1) (3 attempts)')
  t.equal(tasks().length, 6)
})

t.test('the history is bounded, and the tasks of the last runs and of the last failure stay', async (t) => {
  const { history, pass, tasks, update, stack } = await start(t, scheduled('missing', '* * * * *'))
  await pass(1.9)
  await update(scheduled('exit-100', '* * * * *'))
  await pass(29)
  t.same([history().length, history()[0], history()[1]], [20, '00:01 failed', '00:12 succeeded'])
  t.same([...new Set(tasks().map(({ jobIteration }) => String(jobIteration)))].sort(), ['1', '28', '29', '30'])
  t.same(stack.service('job').runs?.totals, { failed: 1, succeeded: 29 })
})

t.test('the time limit ends a run that hangs, or that finds no node', async (t) => {
  const nowhere = { TaskTemplate: { Placement: { Constraints: ['node.hostname==gone'] } } }
  for (const over of [{}, nowhere]) {
    const { history, pass, tasks } = await start(t, scheduled('ok', '*/5 * * * *', { timeout: '90s' }, over))
    await pass(6.4)
    t.same(history(), ['00:05 running'])
    await pass(0.2)
    t.same([history(), tasks().map(({ status }) => status.state)], [['00:05 timed out'], ['shutdown']])
  }
})

t.test('the wait for a lost node does not use up the time limit of a run, even if the node returns', async (t) => {
  const { history, pass, tasks, cluster } = await start(t, scheduled('exit-250000', '5 0 * * *', { timeout: '5m' }))
  await pass(5.5)
  const { nodeId } = tasks()[0]!
  await cluster.takeDown(nodeId)
  await pass(3)
  await cluster.bringBack(nodeId)
  await pass(5)
  t.same(history(), ['00:05 succeeded'])
})

t.test('a clock that is set ahead does not use up the time limit of a run', async (t) => {
  const { history, pass, cluster } = await start(t, scheduled('ok', '5 0 * * *', { timeout: '10m' }))
  await pass(6)
  cluster.clock.setAhead(12 * 3_600_000)
  await pass(1)
  cluster.clock.setAhead(-12 * 3_600_000)
  await pass(1)
  t.same(history(), ['00:05 running'])
  await pass(11)
  t.same(history(), ['00:05 timed out'])
})

t.test('a run ends with all its tasks: on every node, or with all completions', async (t) => {
  const everywhere = await start(t, scheduled('exit-100', '* * * * *', {}, { Mode: { GlobalJob: {} } }))
  await everywhere.pass(1.5)
  await everywhere.cluster.addNode('n4')
  await everywhere.pass(0.2)
  t.equal(everywhere.tasks().length, 3, 'a node that joins waits for the next run')
  everywhere.cluster.failOn('n2')
  await everywhere.pass(1)
  t.same(everywhere.history(), ['00:01 succeeded', '00:02 failed'])
  const Mode = { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 5 } }
  const batch = await start(t, scheduled('exit-1000', '* * * * *', {}, { Mode }))
  await batch.pass(1.5)
  t.same([batch.history(), batch.tasks().length], [['00:01 succeeded'], 5])
})

t.test('a pause and another schedule catch nothing up; a user runs and stops a job', async (t) => {
  const { stack, history, pass, update, job } = await start(t, scheduled('exit-30000', '*/5 * * * *'))
  await stack.request((context) => pauseJob(context, 'job', 'ann'))
  await update(scheduled('exit-40000', '*/5 * * * *'))
  await pass(12)
  t.has(job(), { PausedBy: 'ann', Next: undefined })
  t.strictSame(job()?.Runs, [])
  const repeated = () => stack.request((context) => runJob({ ...context, objectId: 'same' }, 'job', 'bob'))
  t.same([await repeated(), await repeated()], [1, 1], 'a repeated request starts one run')
  await t.rejects(
    stack.request((context) => runJob(context, 'job', 'bob')),
    /has not ended: `swarmctl job stop job`/,
  )
  await stack.request((context) => stopJob(context, 'job', 'ann'))
  await stack.request((context) => resumeJob(context, 'job'))
  await pass(2)
  await update(scheduled('exit-100', '1-13,16 * * * *'))
  await pass(3)
  t.same(history(), ['bob stopped', '00:16 succeeded'])
})

t.test('a clock that is days ahead and is corrected causes no flood, no second run and no silence', async (t) => {
  const { cluster, history, pass, job } = await start(t, scheduled('exit-100', '0 3 * * *'))
  await pass(1)
  cluster.clock.setAhead(28 * HOUR_MS)
  await pass(1)
  t.same(history(), ['03:00 missed', '03:00 succeeded'])
  cluster.clock.setAhead(-28 * HOUR_MS)
  await pass(52 * 60)
  const started = job().Runs.flatMap(({ Started, Due }) => (Started ? Due!.slice(5, 10) : []))
  t.same(started, ['01-03', '01-01', '01-02'])
})

t.test('a restored cluster repeats no run of the lost one', async (t) => {
  const { cluster, history, pass } = await start(t, scheduled('exit-100', '*/10 * * * *'))
  await pass(1)
  const backup = allObjects(cluster.store)
  await pass(20)
  await cluster.stop()
  cluster.store.restore(cluster.store.index, backup)
  for (const transaction of newHistory(cluster.store, 'second')) await cluster.write(transaction)
  cluster.elect()
  await pass(10)
  t.same(history(), ['00:20 missed ×2', '00:30 succeeded'])
})

t.test('a job that gets a schedule finishes its run; one that loses it is an ordinary job again', async (t) => {
  const { history, pass, update, stack } = await start(t, shopJob('job', 'exit-70000'))
  await pass(0.5)
  await update(scheduled('exit-70000', '* * * * *'))
  await pass(1.7)
  t.same(history(), ['deployment succeeded', '00:01 skipped', '00:02 running'])
  await update(shopJob('job', 'exit-100'))
  await pass(3)
  await stack.request((context) => runJob(context, 'job', 'ann'))
  await pass(1)
  t.same(history().slice(2), ['00:02 stopped', 'deployment succeeded', 'ann succeeded'])
})

t.test('the labels of swarm-cronjob count only with the setting, and leave the spec as it is', async (t) => {
  const Labels = { ...CRONJOB, 'swarm.cronjob.replicas': '2' }
  const spec = shopService('job', 'exit-100', { Labels, Mode: { Replicated: { Replicas: 0 } } })
  const { stack, cluster, history, pass, tasks, setCluster, update } = await start(t, spec)
  const { specVersion } = stack.service('job')
  await pass(2.5)
  t.same(tasks(), [])
  await setCluster({ 'io.swarmctl.schedules.swarm-cronjob': 'on' })
  await pass(1)
  t.same([history(), tasks().length, stack.service('job').specVersion], [['00:03 succeeded'], 2, specVersion])
  const create = (other: ServiceSpec) => stack.request((context) => createService(context, other, ''))
  const { warnings } = await create(shopService('server', 'ok', { Labels: CRONJOB }))
  t.match(warnings, ['does not run server by its labels'])
  await setCluster({})
  await pass(2)
  t.same(history(), ['00:03 succeeded'])
  await update(spec)
  await pass(1)
  t.same([tasks(), stack.service('job').jobStatus], [[], undefined])
  t.equal(cluster.running(stack.service('server').id).length, 2, 'a server that swarm-cronjob restarts stays up')
  t.match((await create({ ...spec, Name: 'other' })).warnings, ['--label-add io.swarmctl.schedules.swarm-cronjob=on'])
})

t.test('switching the labels of swarm-cronjob off starts nothing, and keeps pause and history', async (t) => {
  const TaskTemplate = { RestartPolicy: { Condition: 'none' } } as const
  const spec = shopService('job', 'exit-100', { Labels: CRONJOB, Mode: { Global: {} }, TaskTemplate })
  const { stack, history, pass, tasks, job, setCluster } = await start(t, spec)
  const turn = async (value: string, minutes: number) => {
    await setCluster({ 'io.swarmctl.schedules.swarm-cronjob': value })
    await pass(minutes)
  }
  await turn('on', 1.5)
  const ids = tasks().map(({ id }) => id)
  await turn('off', 3)
  await turn('on', 0.1)
  await stack.request((context) => pauseJob(context, 'job', 'ann'))
  await turn('off', 1)
  await turn('on', 1)
  t.same([history(), job().PausedBy, tasks().map(({ id }) => id)], [['00:01 succeeded'], 'ann', ids])
})

t.test('the updates of a swarm-cronjob that still runs start nothing', async (t) => {
  const TaskTemplate = { RestartPolicy: { Condition: 'none' } } as const
  const spec = (ForceUpdate: number) =>
    shopService('job', 'exit-100', {
      Labels: CRONJOB,
      Mode: { Global: {} },
      TaskTemplate: { ...TaskTemplate, ForceUpdate },
    })
  const { stack, history, pass, tasks, update, setCluster } = await start(t, spec(0))
  await pass(0.5)
  await setCluster({ 'io.swarmctl.schedules.swarm-cronjob': 'on', 'io.swarmctl.schedules.time-zone': 'Asia/Tokyo' })
  await pass(0.7)
  await update(spec(7))
  await pass(0.5)
  t.same([history(), tasks().length], [['00:01 succeeded'], 3])
  const scheduler = shopService('cron', 'crazymax/swarm-cronjob:latest')
  t.match((await stack.request((context) => createService(context, scheduler, ''))).warnings, [
    'remove the service cron',
  ])
})
