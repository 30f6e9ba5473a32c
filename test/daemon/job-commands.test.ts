// `swarmctl job` and schedules through the API, with the leader's controller and a worker that the test plays.

import t from 'tap'
import { encodeFrame, STREAM } from '../../src/api/logs/log-frames.ts'
import type { Service, Task } from '../../src/api/objects.ts'
import { notTaken } from '../../src/cli/commands/swarm/import/not-taken.ts'
import type { SwarmFile } from '../../src/cli/commands/swarm/import/swarm-file.ts'
import type { Scrape } from '../../src/daemon/metrics/metric.ts'
import { JOB_METRICS } from '../../src/daemon/metrics/service-metrics.ts'
import { routePorts } from '../../src/manager/http/service-routes.ts'
import { ServiceController } from '../../src/manager/orchestrator/service-controller.ts'
import { ScheduleController } from '../../src/manager/schedules/schedule-controller.ts'
import { VOLUME_TIES } from '../../src/manager/volumes/volume-ties.ts'
import { swarmctl } from '../cli/compose-run.ts'
import { ask } from '../support/api-client.ts'
import { NODE_ID } from '../support/api-cluster.ts'
import { serveSwarm } from '../support/served-api.ts'

const { folder, socket, cluster } = await serveSwarm(t)
const { store, random } = cluster
const run = (line: string, ...more: string[]) =>
  swarmctl([...line.split(' '), ...more], { HOME: folder, DOCKER_HOST: `unix://${socket}` })
const create = (name: string, schedule: string, flags = '--mode replicated-job') =>
  run(
    `service create --no-resolve-image --restart-condition none --name ${name} ${flags} -l`,
    `io.swarmctl.schedule=${schedule}`,
    'busybox',
  )
const job = (name: string): Service => store.byName('service', name)!

function reconcile(name: string): void {
  for (const controller of [new ScheduleController(), new ServiceController({ volumes: VOLUME_TIES, routePorts })])
    for (const one of controller.reconcile(store, job(name).id, { nowMs: Date.now(), random }).transactions)
      cluster.apply(one)
}

function report(task: Task, state: 'running' | 'complete' | 'failed', ExitCode = 0): void {
  const error = ExitCode === 0 ? '' : `task: non-zero exit (${ExitCode})`
  const status = { ...task.status, state, error, container: { ContainerID: task.id, ExitCode } }
  cluster.apply([{ kind: 'task-status', taskId: task.id, status }])
}

/** Runs the job with `job run`. The first connection to its log breaks after one line. */
async function runByHand(name: string, exitCode: number): ReturnType<typeof run> {
  reconcile(name)
  const started = new Promise<void>((resolve) => {
    const stop = store.subscribe(() => {
      stop()
      resolve()
    })
  })
  const ran = run(`job run ${name}`)
  await started
  reconcile(name)
  const created = store.tasksOfService(job(name).id).find((one) => one.jobIteration === job(name).jobStatus?.iteration)!
  const task = { ...created, nodeId: NODE_ID }
  cluster.apply([{ kind: 'update', object: task, expectedVersion: task.meta.version }])
  let connections = 0
  cluster.logs = async function* ({ jobIteration }) {
    const line = (stream: number, text: string) =>
      encodeFrame(stream, Buffer.from(`2027-01-01T00:00:00.000000000Z ${text}\n`))
    yield line(STREAM.stdout, `begin ${jobIteration}`)
    if (++connections === 1) throw new Error('the node is gone')
    yield line(STREAM.stderr, 'end')
    if (connections > 2) return
    report(task, exitCode === 0 ? 'complete' : 'failed', exitCode)
    reconcile(name)
  }
  report(task, 'running')
  return ran
}

t.test('a schedule that cannot work is refused with its cause, and nothing is stored', async (t) => {
  for (const [schedule, cause] of Object.entries({
    'CRON_TZ=Europe/Bonn 0 3 * * *': 'unknown time zone "Europe/Bonn"',
    '0 0 30 2 *': '"0 0 30 2 *" is never due',
    'CRON_TZ=Europe/Berlin * 2 * 3 0L': 'is never due',
    '61 * * * *': 'Invalid value for minute: 61',
    '* * * *': 'write five fields',
    '2030-01-01T00:00:00': 'write five fields',
    '@reboot': 'unknown schedule "@reboot"',
    '@every 10ms': 'whole seconds from 1s',
    [`${'1,'.repeat(300)}1 * * * *`]: 'at most 500 characters',
  }))
    t.match(await create('bad', schedule), { exitCode: 1, stderr: cause }, cause)
  t.match(await create('bad', '@daily', '--replicas 1'), { exitCode: 1, stderr: 'only a job runs on a schedule' })
  t.match(await create('bad', '@daily', '--mode global-job -l io.swarmctl.schedule.time-zone=Mars'), {
    stderr: 'unknown time zone',
  })
  t.same(store.list('service'), [])
})

t.test('commands that wait end at once, and ls and why say when the job runs', async (t) => {
  await run('swarm update --label-add io.swarmctl.schedules.time-zone=Asia/Tokyo')
  t.match(await create('yearly', '@yearly'), { exitCode: 0, stdout: 'job scheduled' })
  t.match(await run('service update --no-resolve-image --env-add A=1 yearly'), { exitCode: 0, stdout: 'job scheduled' })
  t.match(
    (await run('job ls')).stdout,
    /^NAME +SCHEDULE +ZONE +NEXT +LAST +STATE\nyearly +@yearly +Asia\/Tokyo +in \w+/,
  )
  t.match((await run('job ls --format {{.NextAt}}')).stdout, /^\d{4}-12-31T15:00:00Z\n$/)
  t.equal((await run('job ls --quiet')).stdout, 'yearly\n')
  t.match(
    (await run('why yearly')).stdout,
    /runs next at \d{4}-12-31 15:00:00Z\n {2}- its schedule is @yearly \(Asia\/Tokyo\)/,
  )
  t.match(await run('job logs yearly'), { exitCode: 1, stderr: 'has not run yet' })
})

t.test('job run shows the output once and exits with the result, also while the job is paused', async (t) => {
  t.has(await run('job pause yearly'), { exitCode: 0, stdout: 'yearly\n' })
  t.match((await run('job ls')).stdout, 'paused by machine:')
  t.has(await runByHand('yearly', 0), { exitCode: 0, stdout: 'begin 1\n', stderr: 'end\n' })
  t.has(await runByHand('yearly', 42), {
    exitCode: 42,
    stdout: 'begin 2\n',
    stderr: 'end\nrun 2 of yearly failed: task: non-zero exit (42)\n',
  })
  t.equal((await run('job logs --follow yearly')).stdout, 'begin 2\n')
  t.equal((await run('job logs yearly 1')).stdout, 'begin 1\n')
  t.match(await run('job logs yearly 9'), { exitCode: 1, stderr: 'has no run 9' })
  t.match(
    (await run('job history yearly')).stdout,
    /\n2 +machine:.* failed +task: non-zero exit \(42\)\n1 .* succeeded/,
  )
  t.match((await run('why yearly -n 20')).stdout, /paused the service.*started a run of the service/s)
  t.has(await run('job resume yearly'), { exitCode: 0 })
  t.notMatch((await run('job ls')).stdout, 'paused')
})

t.test('a failed run is an event, a metric and, as a request, an audit record', async (t) => {
  const filters = encodeURIComponent('{"event":["run_fail"]}')
  const { text } = await ask(socket, 'GET', `/events?since=0&until=${Math.floor(Date.now() / 1000)}&filters=${filters}`)
  t.match(text, /"Action":"run_fail".*"exitCode":"42","name":"yearly","outcome":"failed","run":"2"/)
  const [runs, failed] = JOB_METRICS.map((metric) => metric.read({ state: cluster.current } as Scrape))
  t.match(runs, [{ value: 1 }, { value: 1, labels: { service: 'yearly', outcome: 'failed' } }, { value: 0 }])
  t.match(failed, [{ value: 1 }])
  t.match((await run('audit --format json')).stdout, /POST \/swarmd\/jobs\/yearly\/pause/)
})

t.test('job stop ends a run; other services and jobs without a schedule are told apart', async (t) => {
  t.has(await run('job run --detach yearly'), { exitCode: 0, stdout: '3\n' })
  t.match(await run('job run yearly'), { exitCode: 1, stderr: 'has not ended' })
  await run('job stop yearly')
  t.match((await run('job history --format {{.State}} yearly')).stdout, /^stopped\n/)
  await run('service create -d --no-resolve-image --name web busybox')
  await run('service create -d --no-resolve-image --name once --mode replicated-job busybox')
  t.match(await run('job run web'), { exitCode: 1, stderr: 'service web is not a job' })
  t.match(await run('job pause once gone'), { exitCode: 1, stderr: /job once has no schedule\n.*gone/ })
  t.equal((await run('job history --format {{.By}}:{{.State}} once')).stdout, 'deployment:running\n')
})

t.test('swarm import points to the setting for swarm-cronjob', async (t) => {
  const Labels = { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': '@daily' }
  const services = new Map([['prune', { Labels, Mode: { Replicated: { Replicas: 0 } } }]])
  const file = { services, nodes: new Map(), swarm: {} } as unknown as SwarmFile
  const [note] = notTaken(file, { swarm: {}, nodes: [], services: new Set() })
  t.match(note, /^services prune: .*io.swarmctl.schedules.swarm-cronjob=on/)
})
