// What a deployment, an update, a rollback and the status report is what has happened to the service.

import { writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import type { Release } from '../../src/api/objects.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { parseTime } from '../../src/lib/time/clock.ts'
import type { Ran } from '../cli/compose-run.ts'
import { ReleasedStack, shopJob, shopService } from '../manager/support/released-stack.ts'
import { type RunOptions, ServedCluster } from '../support/served-cluster.ts'

const ONE: ServiceSpec = { Mode: { Replicated: { Replicas: 1 } } }
const SLOW_DATABASE = shopService('db', 'ok:start-65000', ONE)
const UPDATE = 'service update --no-resolve-image'

async function withWeb(
  t: Test,
): Promise<{ served: ServedCluster; run: (line: string, options?: RunOptions) => Promise<Ran> }> {
  const served = await ServedCluster.start(t)
  const run = (line: string, options?: RunOptions): Promise<Ran> => served.swarmctl(line.split(' '), options)
  await run('service create -d --no-resolve-image --name web ok:1')
  await served.pass(10_000)
  return { served, run }
}

t.test('a release fails if a service keeps crashing after it has converged', async (t) => {
  const stack = await ReleasedStack.start(t)
  const { release } = await stack.submit([shopService('api', 'ok:crash-10000', ONE), SLOW_DATABASE])
  await stack.pass(75_000)
  stack.cluster.elect()
  const { state, steps } = await stack.endOf(release)
  t.equal(state, 'failed')
  t.match(
    steps.find(({ service }) => service === 'api'),
    { reason: /times in a row: .*exit \(1\)/, taskId: String },
  )
  await stack.pass(200_000)
  t.same(stack.summary, ['1 deploy failed'])
})

/** The API crashes 8 s after each start until `listensMs`. The database has converged long before. */
async function withLateDatabase(t: Test, listensMs: number, TimeoutMs = 0, history = 5): Promise<ReleasedStack> {
  const stack = await ReleasedStack.start(t)
  const { cluster } = stack
  await cluster.keepHistory(history)
  const services = [shopService('api', 'ok:1', ONE), shopService('db', 'ok:start-12000', ONE)]
  await stack.submit(services, { TimeoutMs })
  await stack.pass(1_000)
  const endMs = cluster.clock.nowMs() + listensMs
  while (cluster.clock.nowMs() < endMs && stack.history[0]?.state === 'running') {
    await cluster.untilRunning(stack.service('api').id, 1)
    await stack.pass(8_000)
    await cluster.kill(cluster.running(stack.service('api').id)[0]!)
  }
  return stack
}

const secondsOf = ({ endedAt, meta }: Release): number => (parseTime(endedAt) - parseTime(meta.createdAt)) / 1_000

t.test('a release waits for a service that restarts until its database listens, and says why', async (t) => {
  for (const history of [1, 5]) {
    const stack = await withLateDatabase(t, 90_000, 0, history)
    const release = stack.history[0]!
    t.equal(release.state, 'running')
    t.match(release.steps.find(({ service }) => service === 'api')?.reason, /keeps crashing, .* another service/)
    t.equal((await stack.endOf(release)).state, 'live')
  }
})

t.test('that wait ends with the first crash after two minutes, or at the timeout', async (t) => {
  for (const history of [1, 5]) {
    const [unlimited] = (await withLateDatabase(t, 400_000, 0, history)).history
    t.equal(unlimited?.state, 'failed')
    t.ok(secondsOf(unlimited!) > 128 && secondsOf(unlimited!) < 170, `after ${secondsOf(unlimited!)} s`)
    const [limited] = (await withLateDatabase(t, 400_000, 45_000, history)).history
    t.same([limited?.state, Math.round(secondsOf(limited!))], ['failed', 45])
  }
})

t.test('one crash after the others have converged leaves a service the time for its trial', async (t) => {
  const stack = await ReleasedStack.start(t)
  const { cluster } = stack
  const services = [shopService('api', 'ok:1', ONE), shopService('db', 'ok:start-12000', ONE)]
  const { release } = await stack.submit(services, { TimeoutMs: 35_000 })
  for (const afterMs of [15_000, 15_000]) {
    await stack.pass(afterMs)
    await cluster.kill(cluster.running(stack.service('api').id)[0]!)
  }
  t.equal((await stack.endOf(release)).state, 'live')
})

t.test('a release that has started no other service fails at the second crash', async (t) => {
  const stack = await ReleasedStack.start(t)
  await stack.deploy([shopService('api', 'ok:1', ONE), SLOW_DATABASE])
  await stack.cluster.kill(stack.cluster.running(stack.service('db').id)[0]!)
  const release = await stack.deploy([shopService('api', 'ok:crash-10000', ONE), SLOW_DATABASE])
  t.equal(release.state, 'failed')
  t.ok(secondsOf(release) < 120, `after ${secondsOf(release)} s`)
})

t.test('a neighbour that has passed its health check, or has completed, excuses no crashes', async (t) => {
  const checked = (Test: string[]): ServiceSpec => ({
    ...ONE,
    TaskTemplate: { ContainerSpec: { Healthcheck: { Test } } },
  })
  const once: ServiceSpec = { ...ONE, TaskTemplate: { RestartPolicy: { Condition: 'none' } } }
  const worker = shopService('worker', 'ok:start-12000', checked(['CMD', 'true']))
  for (const [title, others, isExcused] of [
    ['a health check', [worker], false],
    ['a one-shot service', [worker, shopService('migrate', 'exit-500', once)], false],
    ['a job', [worker, shopJob('migrate', 'exit-500')], false],
    ['a check that is turned off', [shopService('worker', 'ok:start-12000', checked(['NONE']))], true],
    ['a further service without a check', [worker, shopService('db', 'ok:1', ONE)], true],
  ] as const) {
    const stack = await ReleasedStack.start(t)
    const submitted = await stack.submit([shopService('api', 'ok:crash-10000', ONE), ...others])
    await stack.pass(60_000)
    const release = await stack.endOf(submitted.release)
    t.match(release.steps.find(({ service }) => service === 'api')?.reason, /times in a row/, title)
    t.equal(secondsOf(release) > 60, isExcused, `${title}: after ${secondsOf(release)} s`)
  }
})

t.test('a forced run of one-shot or periodic work with a port succeeds with any task history', async (t) => {
  for (const [policy, limit] of [
    ['--restart-condition none', 0],
    ['--restart-condition on-failure', 1],
    ['--restart-delay 12h', 1],
    ['--restart-delay 12h', 5],
  ] as const) {
    const served = await ServedCluster.start(t)
    const run = (line: string): Promise<Ran> => served.swarmctl(line.split(' '))
    await served.cluster.keepHistory(limit)
    await run(
      `service create -d --no-resolve-image --name certbot -p published=80,target=80,mode=host ${policy} exit-500`,
    )
    for (let times = 0; times < 2; times++) {
      await served.pass(10_000)
      t.match(await run(`${UPDATE} --force certbot`), { exitCode: 0 }, `${policy}, history ${limit}`)
    }
  }
})

t.test('an update fails if a server with a published port now exits with 0, and is not restarted', async (t) => {
  for (const limit of [1, 5]) {
    const { served, run } = await withWeb(t)
    await served.cluster.keepHistory(limit)
    const flags = '--restart-condition on-failure --publish-add published=80,target=80,mode=host'
    t.match(await run(`${UPDATE} ${flags} --image exit-500 web`), { exitCode: 1, stderr: 'paused' })
  }
})

t.test('a service that only lacked its database succeeds after its trial, which extends the timeout', async (t) => {
  const stack = await ReleasedStack.start(t)
  const { cluster } = stack
  const { release } = await stack.submit([shopService('api', 'ok:1', ONE), SLOW_DATABASE], { TimeoutMs: 80_000 })
  for (let times = 0; times < 4; times++) {
    await stack.pass(16_000)
    await cluster.kill(cluster.running(stack.service('api').id)[0]!)
  }
  await stack.pass(28_000)
  t.same(stack.summary, ['1 deploy running'])
  t.equal((await stack.endOf(release)).state, 'live')
})

t.test('an update fails if a later one undoes its change, and only then', async (t) => {
  const cases = [
    [`${UPDATE} -d --image ok:3 web`, 1],
    [`${UPDATE} -d --env-add V=3 web`, 1],
    [`${UPDATE} -d --env-add OTHER=1 --force --label-add a=b --replicas 2 web`, 0],
  ] as const
  for (const [later, exitCode] of cases) {
    const { run } = await withWeb(t)
    let sent: Promise<Ran> | undefined
    const meanwhile = (): Promise<Ran> => (sent ??= run(later))
    const ran = await run(`${UPDATE} --image ok:start-3000 --env-add V=2 web`, { meanwhile })
    t.match(await sent, { exitCode: 0 })
    t.match(ran, { exitCode, stderr: exitCode ? /overtaken by a later update\n.* runs now\.\n$/ : /^$/ }, later)
  }
})

t.test('after a failed update of one replica, scales keep the way back', async (t) => {
  for (const [scales, Replicas] of [
    [[0, 1], 1],
    [[0], 1],
    [[2, 0, 3, 3], 3],
  ] as const) {
    const { served, run } = await withWeb(t)
    t.match(await run(`${UPDATE} --image broken:2 web`), { exitCode: 1 })
    for (const count of scales) {
      await run(`service scale -d web=${count}`)
      await served.pass(3_000)
    }
    t.match(await run('service rollback web'), { exitCode: 0 })
    t.match(served.cluster.store.byName('service', 'web')?.spec, {
      Mode: { Replicated: { Replicas } },
      TaskTemplate: { ContainerSpec: { Image: 'ok:1' } },
    })
  }
})

t.test('a stack does not roll back to 0 replicas of its failed version', async (t) => {
  const stack = await ReleasedStack.start(t)
  await stack.deploy([shopService('web', 'ok:1', ONE)])
  await stack.deploy([shopService('web', 'broken:2', ONE)])
  for (const Replicas of [0, 1]) {
    await stack.update('web', (spec) => ({ ...spec, Mode: { Replicated: { Replicas } } }))
    await stack.pass(60_000)
  }
  t.match(await stack.rollBack(), { state: 'live', restores: 1 })
})

t.test('a stopped service that had failed does not hide the later releases of the others', async (t) => {
  const stack = await ReleasedStack.start(t)
  await stack.deploy([shopService('web', 'ok:1', ONE), shopService('mail', 'broken:1', ONE)])
  await stack.update('mail', (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 0 } } }))
  await stack.pass(60_000)
  await stack.deploy([shopService('web', 'broken:2', ONE)])
  t.match(await stack.rollBack(), { state: 'live', restores: 2 })
})

t.test('a version that was scaled in its update is the way back once it has run for a while', async (t) => {
  const { served, run } = await withWeb(t)
  await run(`${UPDATE} -d --image ok:start-20000 web`)
  await served.pass(5_000)
  await run('service scale -d web=2')
  await served.pass(200_000)
  const web = () => served.cluster.store.byName('service', 'web')!
  for (const task of served.cluster.running(web().id)) await served.cluster.kill(task)
  await served.pass(40_000)
  await run(`${UPDATE} -d --image ok:3 web`)
  t.equal(web().previousSpec?.TaskTemplate?.ContainerSpec?.Image, 'ok:start-20000')
})

t.test('neither a long restart delay nor a worker that exits with 0 holds a release', async (t) => {
  const stack = await ReleasedStack.start(t)
  const hourly = shopService('backup', 'ok:crash-20000', { ...ONE, TaskTemplate: { RestartPolicy: { Delay: 3600e9 } } })
  await stack.submit([hourly, shopService('queue', 'ok:exit-30000', ONE), SLOW_DATABASE])
  await stack.pass(80_000)
  t.same(stack.summary, ['1 deploy live'])
})

t.test('an unchanged deployment succeeds after a service has returned to its file', async (t) => {
  const { served, run } = await withWeb(t)
  writeFileSync(`${served.folder}/shop.yml`, 'services: {api: {image: ok}}')
  const deploy = `stack deploy --resolve-image never -c ${served.folder}/shop.yml shop`
  for (const line of [deploy, `${UPDATE} --env-add A=1 shop_api`, 'service rollback shop_api']) await run(line)
  await served.pass(10_000)
  t.match(await run(deploy), { exitCode: 0, stdout: 'unchanged' })
})

t.test('the summary names a service that is down, with exit code 0', async (t) => {
  const { served, run } = await withWeb(t)
  await served.cluster.kill(served.cluster.store.list('task')[0]!)
  await served.pass(1_000)
  t.match(await run('status'), { exitCode: 0, stdout: /^web is down\. Nodes ready: 1\/1, services whole: 0\/1/ })
  t.match((await run('status', { isTTY: true })).stdout, 'services with all replicas: 0/1')
})
