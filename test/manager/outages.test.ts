// The status judges a service by whether clients reach it, beside a leader's real loops.

import t, { type Test } from 'tap'
import type { StatusJson } from '../../src/api/observe/problems.ts'
import type { ContainerSpec } from '../../src/api/spec.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { nanos, SmallCluster } from './support/small-cluster.ts'

const SLOW = 'ok:listens=80:start=110000'
const CRITICAL = ['critical replicas-missing']

async function serving(t: Test, Image: string, more: ContainerSpec = {}, delayMs = 5_000): Promise<SmallCluster> {
  const c = await SmallCluster.start({ nodes: 1 })
  t.teardown(() => c.stop())
  const TaskTemplate = { ContainerSpec: { Image, ...more }, RestartPolicy: { Delay: nanos(delayMs) } }
  await c.create('web', { Mode: { Replicated: { Replicas: 1 } }, TaskTemplate })
  await c.untilRunning('web', 1)
  return c
}

/** Nothing is remembered between two calls, as on a manager that has just started. */
function statusOf({ store, clock }: SmallCluster): StatusJson {
  return atOnce(clusterStatus(store, { nowMs: clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }))
}

async function after(c: SmallCluster, seconds: number): Promise<readonly string[]> {
  await c.clock.advance(seconds * 1_000)
  const { Problems, Down = [] } = statusOf(c)
  return [...Problems.map(({ Severity, Kind }) => `${Severity} ${Kind}`), ...Down.map((name) => `down ${name}`)]
}

const crash = (c: SmallCluster): Promise<void> => c.kill(c.running('web')[0]!)
const hints = (c: SmallCluster): string => JSON.stringify(statusOf(c).Hints ?? [])

t.test('a service that is down is named at once, and is critical after a minute and its own delays', async (t) => {
  const Healthcheck = { StartPeriod: nanos(20_000), Interval: nanos(10_000) }
  for (const [more, seconds] of [
    [{}, 65],
    [{ Healthcheck }, 95],
  ] as const) {
    const c = await serving(t, SLOW, more)
    await crash(c)
    t.same(await after(c, 1), ['down web'])
    t.same(await after(c, seconds - 2), ['down web'])
    t.same(await after(c, 2), CRITICAL)
    t.match(statusOf(c).Problems[0]?.Cause, 'exit (137)')
    t.same(await after(c, 60), [])
  }
})

t.test("the interval of the image's health check is added like that of the service's", async (t) => {
  for (const more of [{}, { Healthcheck: { Retries: 2 } }]) {
    const c = await serving(t, 'ok:listens=80', more)
    await c.setImage('web', 'ok:listens=80:interval=120000:start=250000')
    t.same(await after(c, 180), ['down web'])
    t.same(await after(c, 10), CRITICAL)
  }
})

t.test("an earlier task tells the image's interval until the next one has a container", async (t) => {
  const c = await serving(t, 'ok:listens=80:interval=120000:start=110000')
  await crash(c)
  await c.clock.advance(90_000)
  await c.kill(c.tasks('web').find(({ status }) => status.state === 'starting')!)
  t.same(await after(c, 1), ['down web'])
})

t.test('work with a long restart delay is not down between its runs, with any port and task history', async (t) => {
  for (const port of [0, 80])
    for (const limit of [0, 1, 5]) {
      const c = await serving(t, `exit=500:listens=${port}:start=5000`, {}, 3_600_000)
      await c.keepHistory(limit)
      for (const seconds of [10, 600, 2_993, 10]) t.same(await after(c, seconds), [], `port ${port}, history ${limit}`)
    }
})

t.test('a long restart delay excuses neither a crash nor a server that does not return', async (t) => {
  const crashed = await serving(t, 'ok:listens=80', {}, 3_600_000)
  await crashed.keepHistory(1)
  await crash(crashed)
  t.same(await after(crashed, 10), ['down web'])
  t.same(await after(await serving(t, `${SLOW}:exit=500`, {}, 10_000), 75), CRITICAL)
})

t.test('a second update does not begin the minute again', async (t) => {
  const c = await serving(t, 'ok:listens=80')
  await c.clock.advance(600_000)
  await c.setImage('web', SLOW)
  t.same(await after(c, 50), ['down web'])
  await c.force('web')
  t.same(await after(c, 20), CRITICAL)
})

t.test('a start from 0 replicas, a drain and a reboot keep their longer time', async (t) => {
  const c = await serving(t, SLOW)
  await crash(c)
  await c.scale('web', 0)
  t.same(await after(c, 5), [])
  await c.scale('web', 1)
  t.same(await after(c, 100), ['down web'])
  await c.untilRunning('web', 1)
  await c.addNode('n2')
  await c.setAvailability('n1', 'drain')
  t.same(await after(c, 100), ['down web'])
  await c.untilRunning('web', 1)
  const task = c.running('web')[0]!
  await c.kill({ ...task, status: { ...task.status, cause: { EndedByNode: true } } })
  t.same(await after(c, 100), ['down web'])
})

t.test('neither a task with early traffic nor work between its runs is down', async (t) => {
  const early = await serving(t, 'ok:listens=80:early=100000')
  await crash(early)
  t.same(await after(early, 90), [])
  t.same(await after(await serving(t, 'exit=500:listens=0', {}, 3_600_000), 600), [])
})

t.test('one stop after a mended crash loop is no crash loop', async (t) => {
  const c = await serving(t, 'ok')
  for (let times = 0; times < 3; times++) {
    await crash(c)
    await c.untilRunning('web', 1)
  }
  t.same(await after(c, 1), ['critical crash-loop'])
  t.same(await after(c, 90), [])
  await crash(c)
  t.same(await after(c, 10), [], 'mended from outside')
  t.notMatch(hints(c), 'crashing')

  const updated = await serving(t, 'crash=500')
  t.same(await after(updated, 30), ['critical crash-loop'])
  await updated.setImage('web', 'ok')
  t.same(await after(updated, 20), [])
  await crash(updated)
  t.same(await after(updated, 10), [], 'mended by an update')
})

t.test('crashes at long intervals are a hint, until a task has run twice as long', async (t) => {
  const c = await serving(t, 'ok')
  for (let times = 0; times < 3; times++) {
    await c.clock.advance(1_210_000)
    t.notMatch(hints(c), 'crashing')
    await crash(c)
  }
  t.same(await after(c, 10), [])
  t.match(hints(c), 'web.1 keeps crashing: 3 times, each within 20 minutes')
  await c.clock.advance(2_500_000)
  t.notMatch(hints(c), 'crashing')
})
