// `compose logs` shows each replica as Compose shows a container: through its restarts, and without the containers before it.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { STREAM } from '../../src/api/logs/log-frames.ts'
import { forcedUpdate } from '../../src/api/services/forced-update.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { hasStarted } from '../../src/daemon/api/cluster/logs/replica-logs.ts'
import { logNodes } from '../daemon/support/log-nodes.ts'
import { nanos, replicatedSpec } from '../manager/support/small-cluster.ts'
import { logLine } from '../sim/machine/simulated-logs.ts'
import { open } from '../support/api-client.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const WEB = 'shop_web'

/** The Nth container that starts writes `outN` and then, to its standard error, `errN`. */
async function shop(t: Test, spec?: ServiceSpec) {
  const served = await ServedCluster.start(t)
  const { cluster } = served
  const { writes } = logNodes(served.access)
  const started = new Map<string, Promise<void>>()
  cluster.store.subscribe((events) => {
    for (const { new: task } of events) {
      if (task?.kind !== 'task' || !hasStarted(task) || started.has(task.id)) continue
      const n = started.size + 1
      started.set(
        task.id,
        writes(task, [logLine(n * 1000, `out${n}`), logLine(n * 1000 + 1, `err${n}`, STREAM.stderr)]),
      )
    }
  })
  const untilStarted = async (count: number): Promise<void> => {
    await cluster.until(() => started.size >= count, `container ${count}`)
    await served.pass(1_000)
  }
  const compose = (...words: string[]) => served.swarmctl(['compose', '-p', 'shop', ...words])
  if (spec) {
    await cluster.create(WEB, { ...spec, Labels: { [STACK_LABEL]: 'shop' } })
    await untilStarted(spec.Mode?.Replicated?.Replicas ?? 1)
  }
  return {
    served,
    cluster,
    compose,
    untilStarted,
    crash: async (slot = 1): Promise<void> => {
      const next = started.size + 1
      await cluster.kill(cluster.running(WEB).find((task) => task.slot === slot)!)
      await untilStarted(next)
    },
    logs: async (...words: string[]): Promise<string> => {
      await Promise.all(started.values())
      const { stdout, stderr } = await compose('logs', '--no-log-prefix', ...words)
      return `${stdout.trim().replaceAll('\n', ' ')}${stderr}`
    },
  }
}

t.test('a log lasts through a crash, a stop, a restart and a drain', async (t) => {
  const { served, cluster, compose, crash, logs, untilStarted } = await shop(t, replicatedSpec(1))
  await served.swarmctl(['service', 'update', '-d', '--no-resolve-image', '--image', 'ok:2', WEB])
  await untilStarted(2)
  await crash()
  for (const command of ['stop', 'start', 'restart']) t.match(await compose(command), { exitCode: 0 })
  await cluster.addNode('n2')
  await cluster.setAvailability('n1', 'drain')
  await untilStarted(6)
  t.equal(await logs(), 'out2 err2 out3 err3 out4 err4 out5 err5 out6 err6')
  t.equal(await logs('--tail', '3'), 'err5 out6 err6')
  t.equal(await logs('--tail', '0'), '')
  await compose('stop')
  t.equal(await logs('--tail', '1'), 'err6')
})

t.test('a change, a rollback and a recreation each begin a new log, and --earlier adds the others', async (t) => {
  const { served, cluster, logs, untilStarted } = await shop(t, replicatedSpec(1))
  await cluster.setImage(WEB, 'ok:2')
  await untilStarted(2)
  t.equal(await logs('--tail', '9'), 'out2 err2')
  await cluster.rollBack(WEB)
  await untilStarted(3)
  t.equal(await logs(), 'out3 err3')
  await cluster.update(WEB, ({ TaskTemplate, ...spec }) => ({
    ...spec,
    TaskTemplate: { ...TaskTemplate, ForceUpdate: forcedUpdate(TaskTemplate, 'recreate') },
  }))
  await untilStarted(4)
  t.equal(await logs(), 'out4 err4')
  t.equal(await logs('--earlier'), 'out1 err1 out2 err2 out3 err3 out4 err4')
  t.equal(await logs('--earlier', '--tail', '3'), 'err3 out4 err4')
  const ofService = await served.swarmctl(['service', 'logs', '--raw', '--tail', '1', WEB])
  t.equal(ofService.stderr, 'err1\nerr2\nerr3\nerr4\n', 'service logs counts for each task')
})

t.test('--tail and --index count for the replica, also with tasks that the store has forgotten', async (t) => {
  const { cluster, crash, logs, untilStarted } = await shop(t, replicatedSpec(1))
  await cluster.keepHistory(1)
  await cluster.setImage(WEB, 'ok:2')
  await untilStarted(2)
  await cluster.scale(WEB, 2)
  await untilStarted(3)
  for (const slot of [1, 1, 2, 2]) await crash(slot)
  await cluster.until(() => cluster.tasks(WEB).length === 2, 'a short history')
  t.equal(await logs('--index', '1', 'web'), 'out2 err2 out4 err4 out5 err5')
  t.equal(await logs('--tail', '3'), 'err4 out5 err5 err6 out7 err7')
  t.equal(await logs('--index', '1', '--earlier', '--tail', '7', 'web'), 'err1 out2 err2 out4 err4 out5 err5')
  await cluster.scale(WEB, 1)
  await cluster.until(() => cluster.tasks(WEB).length === 1, 'one replica')
  t.match(await logs('--tail', '1'), /^err[57]$/)
  t.equal(await logs('--tail', '1', '--earlier'), 'err5 err7')
})

t.test('each node of a global service is a replica', async (t) => {
  const { cluster, logs, untilStarted } = await shop(t, { ...replicatedSpec(1), Mode: { Global: {} } })
  await cluster.keepHistory(1)
  await cluster.addNode('n2')
  await untilStarted(2)
  await cluster.kill(cluster.running(WEB).find(({ nodeId }) => nodeId === 'n1')!)
  await untilStarted(3)
  t.equal(await logs('--tail', '3'), 'err1 out2 err2 out3 err3')
})

t.test('a replica that a failed update has not reached keeps its log', async (t) => {
  const { cluster, logs } = await shop(t, replicatedSpec(1))
  await cluster.setImage(WEB, 'missing')
  await cluster.untilUpdate(WEB, 'paused')
  t.equal(await logs(), 'out1 err1')
})

t.test('a version that fails beside the old one is shown until it is rolled back', async (t) => {
  const TaskTemplate = { RestartPolicy: { Delay: nanos(600_000) } }
  const spec = replicatedSpec(1, { TaskTemplate, UpdateConfig: { Order: 'start-first', FailureAction: 'pause' } })
  const { served, cluster, compose, logs } = await shop(t, spec)
  await cluster.setImage(WEB, 'broken')
  await cluster.untilUpdate(WEB, 'paused')
  t.equal(await logs(), 'out1 err1 out2 err2')
  await cluster.rollBack(WEB)
  await served.pass(10_000)
  t.equal(await logs(), 'out1 err1')
  await compose('stop')
  t.equal(await logs(), 'out1 err1')
})

t.test('a followed log goes on with all lines of the containers after a crash and an update', async (t) => {
  const { served, cluster, crash, untilStarted } = await shop(t, replicatedSpec(1))
  await cluster.setImage(WEB, 'ok:2')
  await untilStarted(2)
  const stream = await open(served.socket, `/services/${WEB}/logs?stdout=1&stderr=1&follow=1&replicas=1&tail=1`)
  await stream.until(/err2/)
  await crash()
  await stream.until(/err3/)
  await cluster.setImage(WEB, 'ok:3')
  await untilStarted(4)
  t.same((await stream.until(/err4/)).match(/(out|err)\d/g), ['err2', 'out3', 'err3', 'out4', 'err4'])
  stream.close()
})

t.test('an edit of a mounted file keeps the log', async (t) => {
  const { served, compose, logs } = await shop(t)
  const file = join(served.folder, 'compose.yaml')
  const up = (...words: string[]) => compose('-f', file, 'up', '--pull', 'never', ...words)
  writeFileSync(file, 'services: {web: {image: ok, volumes: ["./site.conf:/site.conf:ro"]}}')
  for (const text of ['one', 'two']) {
    writeFileSync(join(served.folder, 'site.conf'), text)
    t.match(await up('-d'), { exitCode: 0 })
  }
  t.equal(await logs(), 'out1 err1 out2 err2')
})

for (const [flag, start] of [
  ['--timestamps', 'web-1 {2}\\| \\S+Z '],
  ['--no-log-prefix', ''],
] as const)
  t.test(`a foreground up ${flag} keeps standard error apart`, async (t) => {
    const { served } = await shop(t)
    const file = join(served.folder, 'compose.yaml')
    writeFileSync(file, 'services: {web: {image: ok}}')
    const { stdout, stderr } = await served.swarmctl(
      ['compose', '-p', 'shop', '-f', file, 'up', '--pull', 'never', flag],
      {
        // The log ends with its service.
        meanwhile: (printed) => (printed.includes('out1') ? served.swarmctl(['service', 'rm', WEB]) : undefined),
      },
    )
    t.match(stdout, new RegExp(`^${start}out1$`, 'm'))
    t.notMatch(stdout, 'err1')
    t.match(stderr, new RegExp(`^${start}err1$`, 'm'))
  })
