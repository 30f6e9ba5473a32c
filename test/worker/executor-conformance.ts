// The behaviour of all executors. test/worker runs these tests with the simulated one, test/e2e with a real Docker Engine.

import type { Test } from 'tap'
import type { LogOptions } from '../../src/api/logs/log-options.ts'
import type { Task, TaskStatus } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import { errorCode, errorMessage } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import type { Clock } from '../../src/lib/time/clock.ts'
import type { Executor, ObservedContainer } from '../../src/worker/executor.ts'
import { TaskManager } from '../../src/worker/tasks/task-manager.ts'
import { makeResolvedTask } from './task-factory.ts'

/** Tasks that behave the same on every executor. */
export type Fixture =
  | 'steady'
  | 'exits-0'
  | 'exits-3'
  | 'prints'
  /** on port 8080, and on another one on loopback */
  | 'listens'
  | 'no-image'
  | 'start-fails'
  | 'turns-healthy'
  | 'turns-unhealthy'
  /** its check prints "not ready" and exits with 1, during a long start period */
  | 'stays-starting'
  /** exceeds its limit of FIXTURE_MEMORY_BYTES */
  | 'eats-memory'
  /** the same in a child, after which the main process exits with 3 */
  | 'child-eats-memory'
  /** ignores the stop signal, and has a grace period of one second */
  | 'stubborn'
  | 'slow-pull'

export const FIXTURE_MEMORY_BYTES = 16 * 1024 * 1024

export interface Workbench {
  readonly executor: Executor
  /** another executor of the same node and engine, which stands for a swarmd that has ended */
  readonly former: Executor
  readonly clock: Clock
  /** a new task with its own id */
  task(fixture: Fixture): Task
  /** Waits until `condition` is true; fails after a long time limit. */
  until(condition: () => boolean, what: string): Promise<void>
  wait<T>(promise: Promise<T>, what: string): Promise<T>
  elapse(durationMs: number): Promise<void>
}

const ALL: LogOptions = { follow: false, tail: undefined, since: '', until: '', stdout: true, stderr: true }

/** Records what a watch reports. */
function watching(bench: Workbench) {
  const abort = new AbortController()
  const seen = new Map<string, ObservedContainer>()
  const gone = new Set<string>()
  let listed: readonly ObservedContainer[] | undefined
  const withSteps: string[] = []
  const ended = bench.executor.watch(
    {
      onList: (containers, taskIds = []) => {
        withSteps.push(...taskIds)
        listed = containers
        for (const container of containers) seen.set(container.taskId, container)
      },
      onChange: (container) => seen.set(container.taskId, container),
      onGone: ({ taskId }) => gone.add(taskId),
      onLost: () => {},
    },
    abort.signal,
  )
  return {
    seen,
    gone,
    withSteps,
    listed: () => listed,
    end: async () => {
      abort.abort()
      await bench.wait(ended, 'the end of the watch')
    },
  }
}

export async function executorConformance(t: Test, bench: Workbench): Promise<void> {
  const { executor } = bench
  const never = new AbortController().signal

  const prepare = (task: Task, signal = never) => executor.prepare(makeResolvedTask(task), signal)
  const started = async (fixture: Fixture) => {
    const task = bench.task(fixture)
    const created = await bench.wait(prepare(task), 'prepare')
    return bench.wait(executor.start(created, never), 'start')
  }
  const rejection = async (promise: Promise<unknown>) => {
    const outcome = await bench.wait(
      promise.then(
        () => ({ code: undefined, message: 'it succeeded' }),
        (error: unknown) => ({ code: errorCode(error), message: errorMessage(error) }),
      ),
      'a failure',
    )
    return outcome
  }

  await t.test('a container tells its listening ports only while it runs', async (t) => {
    const container = await started('listens')
    while ((await executor.listeningPorts(container))?.ports.length === 0) await bench.elapse(50)
    t.same(await executor.listeningPorts(container), { ports: [8080], isOnLoopback: true })
    t.ok(executor.socketCount(container), 'the listener is counted')
    await bench.wait(executor.remove(container, never), 'remove')
    t.equal(await executor.listeningPorts(container), undefined)
  })

  await t.test('a prepared container exists but does not run, and a second prepare returns it', async (t) => {
    const task = bench.task('steady')
    const created = await bench.wait(prepare(task), 'prepare')
    t.match(created, { taskId: task.id, state: 'created' })
    const again = await bench.wait(prepare(task), 'prepare again')
    t.equal(again.containerId, created.containerId)
    await bench.wait(executor.remove(created, never), 'remove')
  })

  await t.test('a started container runs with a pid; starting it again changes nothing', async (t) => {
    const running = await started('steady')
    t.equal(running.state, 'running')
    t.ok(running.pid > 0)
    const again = await bench.wait(executor.start(running, never), 'start again')
    t.equal(again.pid, running.pid)
    const stopped = await bench.wait(executor.stop(running, never), 'stop')
    t.match(stopped, { state: 'exited', exitCode: 0 })
    await bench.wait(executor.remove(running, never), 'remove')
    t.equal(await bench.wait(executor.stop(running, never), 'stop'), undefined, 'it is gone')
    await bench.wait(executor.remove(running, never), 'removing what is gone')
  })

  await t.test('a kill leaves a program no time to shut down, and may be repeated', async (t) => {
    const running = await started('steady')
    for (const what of ['the kill', 'the second kill'])
      t.match(await bench.wait(executor.kill(running, never), what), { state: 'exited', exitCode: 137 })
    await bench.wait(executor.remove(running, never), 'remove')
  })

  await t.test('an ended container starts again as another run', async (t) => {
    const first = await started('steady')
    const ended = (await bench.wait(executor.stop(first, never), 'stop'))!
    t.equal(await bench.wait(executor.restartObstacle(ended, {}), 'the check'), undefined)
    t.equal(await bench.wait(bench.former.restartObstacle(ended, {}), 'the check'), 'stopped', 'as others see the stop')
    const afterBoot = bench.former.restartObstacle(ended, { isAfterBoot: true })
    t.equal(await bench.wait(afterBoot, 'the check'), 'stopped', 'also when the events are gone')
    const second = await bench.wait(executor.restart(ended, never), 'restart')
    t.match(second, { containerId: first.containerId, state: 'running' })
    t.not(second.startedAt, first.startedAt)
    await bench.wait(executor.remove(second, never), 'remove')
  })

  await t.test('a watch reports a container that the engine creates late, for a former swarmd', async (t) => {
    const watch = watching(bench)
    await bench.until(() => watch.listed() !== undefined, 'the list')
    const task = bench.task('steady')
    const late = await bench.wait(bench.former.prepare(makeResolvedTask(task), never), 'prepare')
    await bench.until(() => watch.seen.has(task.id), 'its report')
    t.match(watch.seen.get(task.id), { containerId: late.containerId, state: 'created' })
    await bench.wait(executor.remove(late, never), 'remove')
    await watch.end()
  })

  await t.test('a watch lists existing containers, then reports ends and removals', async (t) => {
    const before = await started('steady')
    const watch = watching(bench)
    await bench.until(() => watch.listed() !== undefined, 'the list')
    t.match(
      watch.listed()?.find(({ taskId }) => taskId === before.taskId),
      { state: 'running', pid: before.pid },
    )
    const ending = await started('exits-3')
    await bench.until(() => watch.seen.get(ending.taskId)?.state === 'exited', 'an end')
    t.equal(watch.seen.get(ending.taskId)?.exitCode, 3)
    await bench.wait(executor.remove(before, never), 'removing a running container')
    await bench.until(() => watch.gone.has(before.taskId), 'a removal')
    await bench.wait(executor.remove(ending, never), 'remove')
    await watch.end()
  })

  await t.test('a missing image fails the task with the pull’s error, and then the image’s name', async (t) => {
    const task = bench.task('no-image')
    const { code, message } = await rejection(prepare(task))
    t.equal(code, 'TASK_FAILED')
    t.ok(message.indexOf(` (No such image: ${task.spec.ContainerSpec?.Image}`) > 0, message)
  })

  await t.test('a failed start has a reason', async (t) => {
    const created = await bench.wait(prepare(bench.task('start-fails')), 'prepare')
    const { code, message } = await rejection(executor.start(created, never))
    t.equal(code, 'TASK_FAILED')
    t.match(message, /^starting container failed: .+/)
    await bench.wait(executor.remove(created, never), 'remove')
  })

  await t.test('the start of a removed container says so, and the task can be prepared again', async (t) => {
    const task = bench.task('steady')
    const first = await bench.wait(prepare(task), 'prepare')
    await bench.wait(bench.former.remove(first, never), 'remove')
    t.match(await rejection(executor.start(first, never)), { code: 'PREPARATION_LOST' })
    const second = await bench.wait(prepare(task), 'prepare again')
    t.match(await bench.wait(executor.start(second, never), 'start'), { state: 'running' })
    await bench.wait(executor.remove(second, never), 'remove')
  })

  await t.test('changes of the health are reported', async (t) => {
    const watch = watching(bench)
    await bench.until(() => watch.listed() !== undefined, 'the list')
    const [good, bad] = [await started('turns-healthy'), await started('turns-unhealthy')]
    await bench.until(() => watch.seen.get(good.taskId)?.health === 'healthy', 'healthy')
    await bench.until(() => watch.seen.get(bad.taskId)?.health === 'unhealthy', 'unhealthy')
    for (const container of [good, bad]) await bench.wait(executor.remove(container, never), 'remove')
    await watch.end()
    t.pass()
  })

  await t.test('a container that ignores the stop signal is killed after the grace period', async (t) => {
    const stopped = await bench.wait(executor.stop(await started('stubborn'), never), 'stop')
    t.match(stopped, { state: 'exited', exitCode: 137 })
    t.equal(stopped?.outOfMemory, undefined, 'that is no kill for memory')
    await bench.wait(executor.remove(stopped!, never), 'remove')
  })

  await t.test('a kill for memory is reported with the limit, also to a watch that begins later', async (t) => {
    const watch = watching(bench)
    await bench.until(() => watch.listed() !== undefined, 'the list')
    const killed = [await started('eats-memory'), await started('child-eats-memory')]
    const seen = ({ seen }: typeof watch) => killed.map(({ taskId }) => seen.get(taskId))
    await bench.until(() => seen(watch).every((one) => one?.state === 'exited' && one.outOfMemory), 'the kills')
    await watch.end()
    const later = watching(bench)
    await bench.until(() => later.listed() !== undefined, 'the list')
    const outOfMemory = { LimitBytes: FIXTURE_MEMORY_BYTES }
    t.match(seen(later), [
      { exitCode: 137, outOfMemory },
      { exitCode: 3, outOfMemory },
    ])
    for (const container of killed) await bench.wait(executor.remove(container, never), 'remove')
    await later.end()
  })

  await t.test('logs are multiplexed with timestamps, and a followed log ends with its container', async (t) => {
    const running = await started('prints')
    const read = async (options: LogOptions) => {
      const chunks: Uint8Array[] = []
      for await (const chunk of executor.logs(running, options, never)) chunks.push(chunk)
      return Buffer.concat(chunks)
    }
    const all = await bench.wait(read({ ...ALL, follow: true }), 'the end of a followed log')
    t.equal(all[0], 1, 'stdout')
    t.match(all.subarray(8).toString(), /^\d{4}-\d\d-\d\dT[\d:.]+Z one\n/)
    const last = await bench.wait(read({ ...ALL, tail: 1 }), 'a log')
    t.notMatch(last.toString(), / one\n/)
    t.match(last.toString(), / two\n/)
    await bench.wait(executor.remove(running, never), 'remove')
  })

  await t.test('a prepare that waits for its image can be aborted', async (t) => {
    const abort = new AbortController()
    let ended = false
    const outcome = prepare(bench.task('slow-pull'), abort.signal).finally(() => {
      ended = true
    })
    outcome.catch(() => {}) // checked below
    await bench.elapse(200)
    t.notOk(ended, 'the pull is under way')
    abort.abort()
    t.equal((await rejection(outcome)).code, 'STEP_ABORTED')
  })

  const shell = (script: string, more = {}) => ({ command: ['/bin/sh', '-c', script], ...more })
  const hooked = (label: string, ...hooks: readonly object[]) =>
    bench.wait(prepare({ ...bench.task('steady'), serviceLabels: { [label]: JSON.stringify(hooks) } }), 'prepare')

  await t.test('the first hook that fails gives its cause and output, also to a second call', async (t) => {
    const created = await hooked(
      SERVICE.postStart.label,
      shell('exit 0'),
      shell('echo broken; exit 3'),
      shell('exit 4'),
    )
    const running = await bench.wait(executor.start(created, never), 'start')
    const expected = { code: 'TASK_FAILED', message: 'post_start step 2 exited with 3; last output: broken' }
    t.strictSame(await rejection(executor.runHooks(running, 'post_start', never)), expected)
    t.strictSame(await rejection(executor.runHooks(running, 'post_start', never)), expected)
    await bench.wait(executor.remove(running, never), 'remove')
  })

  await t.test('a container tells that it has a pre_stop, which ends at its time limit', async (t) => {
    const created = await hooked(SERVICE.preStop.label, shell('sleep 900', { 'x-timeout': '1s' }))
    const running = await bench.wait(executor.start(created, never), 'start')
    t.equal(running.hasPreStop, true)
    t.equal(
      (await rejection(executor.runHooks(running, 'pre_stop', never))).message,
      'pre_stop step 1 did not end within 1s',
    )
    await bench.wait(executor.remove(running, never), 'remove')
  })

  await t.test('the container of a failed step is listed until it is removed', async (t) => {
    const created = await hooked(SERVICE.preStart.label, shell('echo broken; exit 3', { per_replica: true }))
    const { message } = await rejection(executor.runHooks(created, 'pre_start', never))
    t.equal(message, 'pre_start step 1 exited with 3; last output: broken')
    for (const expected of [[created.taskId], []]) {
      const watch = watching(bench)
      await bench.until(() => watch.listed() !== undefined, 'the list')
      t.strictSame(watch.withSteps, expected)
      t.match(watch.seen.get(created.taskId), { containerId: created.containerId, state: 'created' })
      await watch.end()
      await bench.wait(executor.removeSteps(created.taskId, never), 'the removal of steps')
    }
    await bench.wait(executor.remove(created, never), 'remove')
  })

  await t.test('a task manager runs tasks from start to end', async (t) => {
    const reports = new Map<string, TaskStatus[]>()
    const manager: TaskManager = new TaskManager({
      executor,
      clock: bench.clock,
      random: new SeededRandom(1),
      log: silentLog,
      resolve: (task) => makeResolvedTask(task),
      onStatus: (task, status) => {
        reports.set(task.id, [...(reports.get(task.id) ?? []), status])
        queueMicrotask(() => manager.acknowledged(task.id, status))
      },
    })
    manager.confirm()
    const abort = new AbortController()
    const watch = executor.watch(manager, abort.signal)
    const assign = (fixture: Fixture) => {
      const task = bench.task(fixture)
      manager.assign(task)
      return task
    }
    const reached = (task: Task, state: TaskStatus['state']) =>
      bench.until(() => manager.status(task.id)?.state === state, `${task.id} ${state}`)
    const line = (task: Task) => (reports.get(task.id) ?? []).map(({ state, message }) => `${state}: ${message}`)
    const last = (task: Task) => manager.status(task.id)

    const hanging = assign('stays-starting')
    const steady = assign('steady')
    await reached(steady, 'running')
    t.strictSame(line(steady), [
      'accepted: accepted',
      'preparing: preparing',
      'ready: prepared',
      'starting: starting',
      'running: started',
    ])
    t.ok(last(steady)?.container?.ContainerID)
    t.ok((last(steady)?.container?.PID ?? 0) > 0)

    const done = assign('exits-0')
    await reached(done, 'complete')
    t.match(last(done), { message: 'finished', error: '' })
    const failed = assign('exits-3')
    await reached(failed, 'failed')
    t.match(last(failed), { error: 'task: non-zero exit (3)', container: { ExitCode: 3 } })
    t.equal(last(failed)?.cause, undefined)
    const eater = assign('eats-memory')
    await bench.until(() => last(eater)?.cause !== undefined, 'the cause of a kill')
    t.match(last(eater), { state: 'failed', error: 'task: non-zero exit (137)' })
    t.strictSame(last(eater)?.cause, { OutOfMemory: { LimitBytes: FIXTURE_MEMORY_BYTES } })
    const rejected = assign('no-image')
    await reached(rejected, 'rejected')
    t.match(last(rejected), { message: 'preparing', error: /^.+ \(No such image: / })
    const unstarted = assign('start-fails')
    await reached(unstarted, 'failed')
    t.match(last(unstarted), { message: 'starting', error: /^starting container failed: / })
    t.equal(last(unstarted)?.container?.ExitCode, 127, 'a script must not take it for a success')

    const healthy = assign('turns-healthy')
    await reached(healthy, 'starting')
    await reached(healthy, 'running')
    const sick = assign('turns-unhealthy')
    await reached(sick, 'failed')
    t.match(last(sick)?.error, /^(task: non-zero exit \(\d+\): )?dockerexec: unhealthy container$/)
    t.equal(manager.container(sick.id)?.state, 'exited', 'it was stopped')
    t.strictSame(last(sick)?.cause, { HealthCheck: { ExitCode: 1, Output: 'no database', NeverPassed: true } })
    t.equal(last(healthy)?.cause, undefined)
    await bench.until(() => last(hanging)?.cause !== undefined, 'the failed check of a starting task')
    t.match(last(hanging), { state: 'starting', error: /^$/, cause: { HealthCheck: { Output: 'not ready' } } })

    const waiting = bench.task('steady')
    manager.assign({ ...waiting, desiredState: 'ready' })
    await reached(waiting, 'ready')
    t.equal(manager.container(waiting.id)?.state, 'created', 'it is not started before managers want it to run')
    manager.assign(waiting)
    await reached(waiting, 'running')
    manager.assign({ ...waiting, desiredState: 'shutdown' })
    await reached(waiting, 'shutdown')
    t.equal(last(waiting)?.message, 'shutdown')

    for (const id of manager.taskIds()) manager.unassign(id)
    await bench.until(() => manager.taskIds().size === 0, 'all tasks removed')
    abort.abort()
    await bench.wait(watch, 'the end of the watch')
    await manager.close()
    const after = watching(bench)
    await bench.until(() => after.listed() !== undefined, 'the list')
    t.strictSame(after.listed(), [], 'no container is left')
    await after.end()
  })
}
