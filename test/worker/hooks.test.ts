// When a worker runs the hooks of a task, on the simulated engine.

import t from 'tap'
import { encodeFrame, STREAM } from '../../src/api/logs/log-frames.ts'
import type { Task } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Agent } from '../../src/worker/agent.ts'
import { HookOutput } from '../../src/worker/docker/hook-exec.ts'
import { SimulatedEngine } from '../sim/machine/simulated-engine.ts'
import { SimulatedExecutor } from '../sim/machine/simulated-executor.ts'
import { SimulatedNetwork } from '../sim/world/network.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { FakeManager } from './fake-manager.ts'
import { MemoryWorkerStorage } from './memory-worker-storage.ts'
import { makeTask } from './task-factory.ts'

const list = (scripts: readonly string[], more = {}): string =>
  JSON.stringify(scripts.map((script) => ({ command: ['sh', '-c', script], ...more })))
const preStart = (...scripts: string[]) => ({ [SERVICE.preStart.label]: list(scripts, { per_replica: true }) })
const postStart = (...scripts: string[]) => ({ [SERVICE.postStart.label]: list(scripts) })
const preStop = (...scripts: string[]) => ({ [SERVICE.preStop.label]: list(scripts) })
const WRITER = { ContainerSpec: { Image: 'db', Mounts: [{ Type: 'volume' as const, Source: 'data', Target: '/d' }] } }

function world(first: Task) {
  const clock = new VirtualClock()
  const random = new SeededRandom(11)
  const network = new SimulatedNetwork({ clock, random: random.fork() })
  const engine = new SimulatedEngine({ clock, description: {} })
  const storage = new MemoryWorkerStorage()
  const manager = new FakeManager(network, 'm1')
  manager.assigned = [{ kind: 'task', task: first }]
  const moments: string[] = []
  engine.onMoment = (taskId, moment) => moments.push(taskId === first.id ? moment : `${taskId} ${moment}`)
  const start = () => {
    const abort = new AbortController()
    const ended = new Agent({
      nodeId: 'node1',
      dialer: network.dialer('worker1'),
      executor: new SimulatedExecutor({ engine, clock }),
      storage,
      clock,
      random: random.fork(),
      log: silentLog,
      managers: [manager.address],
      address: '',
      dataPathAddress: '',
      featureLevel: OWN_FEATURE_LEVEL,
      describe: (description) => description,
      onClusterChange: () => {},
    }).run({ signal: abort.signal })
    return { abort, ended }
  }
  let agent = start()
  const restart = async (): Promise<void> => {
    agent.abort.abort()
    await clock.wait(agent.ended, 60_000)
    agent = start()
  }
  const until = (state: string, id = first.id) => clock.until(() => manager.state(id) === state, 900_000, state)
  const reach = (moment: string) => clock.until(() => moments.includes(moment), 900_000, moment)
  const assign = (...tasks: Task[]): void => manager.assign(tasks.map((task) => ({ kind: 'task', task })))
  const cut = (): void => {
    manager.mode = { kind: 'redirects', leader: undefined }
    manager.answersHeartbeats = false
  }
  return { clock, engine, manager, moments, restart, until, reach, assign, cut }
}

t.test('hooks run in order, and a restart in each of them loses and repeats none', async (t) => {
  const two = ['sleep 5', 'sleep 5']
  const task = makeTask({ id: 'a', serviceLabels: { ...preStart(...two), ...postStart(...two), ...preStop(...two) } })
  const { clock, manager, moments, restart, until, reach, assign } = world({ ...task, desiredState: 'ready' })
  await until('ready')
  await clock.advance(10_000)
  t.strictSame(moments, [], 'the predecessor has not ended')
  assign(task)
  const atStart = ['pre_start 1', 'pre_start 2', 'start', 'post_start 1', 'post_start 2']
  for (const moment of atStart) await reach(moment).then(restart)
  await clock.advance(3_000)
  t.equal(manager.state('a'), 'starting')
  await until('running')
  await restart()
  await clock.advance(3_000)
  assign({ ...task, desiredState: 'shutdown' })
  for (const moment of ['pre_stop 1', 'pre_stop 2']) await reach(moment).then(restart)
  await until('shutdown')
  t.strictSame(moments, [...atStart, 'pre_stop 1', 'pre_stop 2', 'signal'])
})

t.test('a failed post_start stops the container and fails the task', async (t) => {
  const { manager, moments, until } = world(
    makeTask({ id: 'a', serviceLabels: postStart('echo no; exit 2', 'exit 0') }),
  )
  await until('failed')
  t.equal(manager.statuses.get('a')?.error, 'post_start step 1 exited with 2; last output: no')
  t.strictSame(moments, ['start', 'post_start 1', 'signal'])
})

t.test('a step that is late fails the task, and leaves nothing', async (t) => {
  const { engine, manager, moments, until } = world(makeTask({ id: 'a', serviceLabels: preStart('sleep 9999') }))
  await until('failed')
  t.equal(manager.statuses.get('a')?.error, 'pre_start step 1 did not end within 600s')
  t.strictSame(moments, ['pre_start 1'])
  t.notOk(engine.hooksOf('a')?.hasStep)
})

t.test('a task that is to stop does not wait for its pre_start or post_start', async (t) => {
  for (const [labels, moment] of [
    [preStart, 'pre_start 1'],
    [postStart, 'post_start 1'],
  ] as const) {
    const task = makeTask({ id: 'a', serviceLabels: labels('sleep 200') })
    const { clock, engine, manager, reach, assign } = world(task)
    await reach(moment)
    assign({ ...task, desiredState: 'shutdown' })
    await clock.advance(1_000)
    t.equal(manager.state('a'), 'shutdown')
    t.notOk(engine.hooksOf('a')?.hasStep)
  }
})

t.test('a pre_stop that hangs delays the signal only by its limit', async (t) => {
  const task = makeTask({ id: 'a', serviceLabels: preStop('sleep 9999') })
  const { clock, manager, until, assign } = world(task)
  await until('running')
  assign({ ...task, desiredState: 'shutdown' })
  await clock.advance(29_000)
  t.equal(manager.state('a'), 'running')
  await clock.advance(2_000)
  t.match(manager.statuses.get('a'), { state: 'shutdown', error: '' })
})

t.test('an unhealthy task runs its pre_stop, and stops even if it recovers meanwhile', async (t) => {
  const { engine, moments, until, reach } = world(makeTask({ id: 'a', serviceLabels: preStop('sleep 5') }))
  await until('running')
  engine.setHealth('a', 'unhealthy')
  await reach('pre_stop 1')
  engine.setHealth('a', 'healthy')
  await until('failed')
  t.strictSame(moments, ['start', 'pre_stop 1', 'signal'])
})

t.test('a fenced task ends in time, in whichever hook it is', async (t) => {
  const long = 'sleep 25'
  for (const [labels, moment] of [
    [preStart(long), 'pre_start 1'],
    [preStop(long), 'start'],
    [preStop(long), 'pre_stop 1'],
  ] as const) {
    const task = { ...makeTask({ id: 'a', serviceLabels: labels }), stopAloneAfterMs: 10_000 }
    const { clock, engine, moments, until, reach, assign, cut } = world(task)
    if (moment === 'pre_stop 1') await until('running').then(() => assign({ ...task, desiredState: 'shutdown' }))
    await reach(moment)
    cut()
    await clock.advance(10_100)
    t.not(engine.containers()[0]?.state, 'running', moment)
    t.notOk(engine.hooksOf('a')?.hasStep)
    t.strictSame(moments.slice(moments.indexOf(moment) + 1), moment === 'pre_start 1' ? [] : ['signal'])
  }
})

t.test('a step is a writer of its volumes, also after a restart', async (t) => {
  const writer = (id: string): Task => ({
    ...makeTask({ id, spec: WRITER, serviceLabels: preStart('sleep 20') }),
    soleWriterOf: ['data'],
  })
  const { clock, moments, restart, until, reach, assign } = world(writer('a'))
  await reach('pre_start 1')
  assign(writer('a'), writer('0'))
  await clock.advance(3_000)
  await restart()
  await until('running')
  t.strictSame(moments, ['pre_start 1', 'start'])
  assign({ ...writer('a'), desiredState: 'shutdown' }, writer('0'))
  await until('running', '0')
  t.strictSame(moments.slice(2), ['signal', '0 pre_start 1', '0 start'])
})

t.test('the last output has no part of a secret, wherever frames and the limit cut it', async (t) => {
  const secret = 'zäq'.repeat(300)
  const frames = Buffer.concat(
    ['a'.repeat(700), secret.slice(0, 9), `${secret.slice(9)}\nend\n`].map((text) =>
      encodeFrame(STREAM.stdout, Buffer.from(text)),
    ),
  )
  for (const size of [1, 7, 4096]) {
    const output = new HookOutput([`first line\n${secret}\n`])
    await output.read(
      (async function* () {
        for (let at = 0; at < frames.length; at += size) yield frames.subarray(at, at + size)
      })(),
    )
    t.equal(output.text, `${'a'.repeat(492)}*** end`)
  }
})

t.test('a task without hooks stops without a request for them', async (t) => {
  const task = makeTask({ id: 'a' })
  const { engine, until, assign } = world(task)
  const requests = t.capture(engine, 'runHooks', async () => {})
  await until('running')
  assign({ ...task, desiredState: 'shutdown' })
  await until('shutdown')
  t.equal(requests().length, 0)
})
