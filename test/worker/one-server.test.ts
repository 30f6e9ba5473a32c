// A node runs one database server on a directory, and an ended task's container gives way to its successor.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import type { ContainerSpec } from '../../src/api/spec.ts'
import type { AssignedTask } from '../../src/api/worker-task.ts'
import { world } from './agent-world.ts'
import { makeTask, type TaskFacts } from './task-factory.ts'

const SERVER: ContainerSpec = {
  Image: 'postgres',
  Mounts: [{ Type: 'bind', Source: '/srv/pg', Target: '/var/lib/postgresql/data' }],
}
const WRITER: ContainerSpec = { ...SERVER, Args: ['backup'] }
const ANY = { serviceLabels: { 'io.swarmctl.writers': 'any' } }
const task = (id: string, ContainerSpec: ContainerSpec, more: Partial<TaskFacts> = {}): Task =>
  makeTask({ id, spec: { ContainerSpec }, ...more })

async function node() {
  const { clock, engine, startAgent, until, ...rest } = world({
    behaviour: () => ({ stop: { afterMs: 500, code: 0 } }),
  })
  const manager = rest.manager('m1')
  const events: string[] = []
  engine.onProgram = ({ id }, { kind }) => kind !== 'listen' && events.push(`${id} ${kind}`)
  let worker = startAgent([manager])
  await until(() => manager.sessions > 0, 'a session')
  /** What programs do in the time after `act`. */
  const after = async (act: () => unknown): Promise<string> => {
    events.length = 0
    await act()
    await clock.advance(20_000)
    return events.join(', ')
  }
  return {
    engine,
    manager,
    after,
    assign: (...tasks: readonly AssignedTask[]) =>
      after(() => manager.assign(tasks.map((one) => ({ kind: 'task', task: one })))),
    stopOld: () => after(() => engine.stopByHand('old')),
    startOld: () => engine.restart(engine.containers()[0]!.containerId),
    restartWorker: (meanwhile: () => unknown) =>
      after(async () => {
        await worker.stop()
        meanwhile()
        worker = startAgent([manager])
      }),
  }
}

t.test('a server waits for another one and names it, also through a restart of the worker', async (t) => {
  const { engine, manager, assign, after, restartWorker } = await node()
  engine.runByHand.set('rescue', SERVER).set('backup', WRITER)
  t.equal(await assign(task('db', SERVER), task('side', WRITER, { slot: 2 })), 'side start')
  t.equal(await restartWorker(() => {}), '')
  t.same(manager.statuses.get('db')?.cause, { OtherServer: { Container: 'rescue', IsAwaited: true } })
  t.equal(await after(() => engine.runByHand.delete('rescue')), 'db start')
  t.match(manager.statuses.get('db'), {
    state: 'running',
    cause: undefined,
    databaseTarget: '/var/lib/postgresql/data',
  })
})

t.test('a task waits for a plain container that writes to its volume, if that allows one writer', async (t) => {
  const { engine, manager, assign, after } = await node()
  const wiki: ContainerSpec = { Image: 'wiki', Mounts: [{ Type: 'volume', Source: 'pages', Target: '/pages' }] }
  engine.writtenByHand.add('pages')
  t.equal(await assign({ ...task('sole', wiki), soleWriterOf: ['pages'] }), '')
  t.same(manager.statuses.get('sole')?.cause, {
    OtherServer: { Container: 'by-hand', Volume: 'pages', IsAwaited: true },
  })
  t.equal(await after(() => engine.writtenByHand.clear()), 'sole start')
  t.match(manager.statuses.get('sole'), { state: 'running', cause: undefined })
  const other = await node()
  other.engine.writtenByHand.add('pages')
  t.equal(await other.assign(task('any', wiki)), 'any start')
})

t.test('of two servers that are assigned at once, one starts, unless writers=any', async (t) => {
  t.equal(await (await node()).assign(task('a', SERVER), task('b', SERVER, { slot: 2 })), 'a start')
  t.equal(
    await (await node()).assign(task('a', SERVER, ANY), task('b', SERVER, { slot: 2, ...ANY })),
    'a start, b start',
  )
})

t.test('without a leader, a crashed server restarts only when the other one is gone', async (t) => {
  const { engine, manager, assign, after } = await node()
  await assign(task('db', SERVER))
  await after(() =>
    Object.assign(manager, { mode: { kind: 'redirects' }, answersHeartbeats: false, acknowledges: false }),
  )
  engine.runByHand.set('rescue', SERVER)
  t.equal(await after(() => engine.crash('db', 1)), 'db exit')
  t.equal(await after(() => engine.runByHand.clear()), 'db start')
})

t.test('a container that was started again runs until its successor is due, and then stops cleanly', async (t) => {
  for (const [spec, slot] of [
    [WRITER, 1],
    [SERVER, 1],
    [SERVER, 2],
  ] as const) {
    const { assign, after, stopOld, startOld } = await node()
    await assign(task('old', spec), task('new', spec, { slot, desiredState: 'ready' }))
    await stopOld()
    t.equal(await after(startOld), 'old start')
    t.equal(await assign(task('new', spec, { slot })), 'old signal, old exit, new start')
  }
})

t.test('beside its successor it is killed, and a server does not even start', async (t) => {
  const cases = [
    [WRITER, {}, 'old start, old kill, old exit'],
    [SERVER, {}, ''],
    [SERVER, ANY, 'old start'],
    [{ Image: 'web' }, {}, 'old start'],
  ] as const
  for (const [spec, more, expected] of cases) {
    const { assign, after, stopOld, startOld } = await node()
    await assign(task('old', spec, more))
    await stopOld()
    await assign(task('new', spec, more))
    t.equal(await after(startOld), expected)
  }
})

t.test('a worker that finds both running kills the old one too', async (t) => {
  for (const [spec, slot] of [
    [WRITER, 1],
    [SERVER, 2],
  ] as const) {
    const { engine, assign, stopOld, startOld, restartWorker } = await node()
    await assign(task('old', spec))
    await stopOld()
    await assign(task('new', spec, { slot }))
    engine.disabled.clear() // as an older worker has left it
    t.equal(await restartWorker(startOld), 'old start, old kill, old exit')
  }
})

const PREPARES: ContainerSpec = { ...SERVER, Args: ['sh', '-c', 'test -e PG_VERSION || postgres --single'] }
const of = (serviceName: string, one: Task, more: Partial<AssignedTask> = {}): AssignedTask => ({
  ...one,
  serviceName,
  serviceId: serviceName,
  ...more,
})

t.test('one-shot work that starts a server on a condition neither waits nor holds up a server', async (t) => {
  for (const [spec, more, runs] of [
    [PREPARES, { jobIteration: 0 }, true],
    [PREPARES, { isAwaitedToComplete: true }, true],
    [PREPARES, {}, false],
    [PREPARES, { isAwaitedToComplete: true, serverStep: { stops: [] } }, false],
    [PREPARES, { jobIteration: 0, serverStep: { stops: ['db'] } }, false],
    [SERVER, { jobIteration: 0 }, false],
  ] as const) {
    const both = [of('db', task('db', SERVER)), of('init', task('init', spec), more)]
    for (const [first, second] of [both, both.toReversed()]) {
      const { assign, manager } = await node()
      await assign(first!)
      t.equal(await assign(second!), runs ? `${second!.id} start` : '')
      if (runs)
        t.same(
          [manager.statuses.get('db')?.cause, manager.statuses.get('init')?.databaseTarget],
          [undefined, undefined],
        )
    }
  }
})

t.test('a step that a server awaits reports no database of its own', async (t) => {
  const { assign, manager } = await node()
  await assign(of('init', task('init', PREPARES), { isAwaitedToComplete: true, serverStep: { stops: [] } }))
  t.match(manager.statuses.get('init'), { state: 'running', databaseTarget: undefined })
})

t.test('a task that waits starts when a leader says that its completion is awaited', async (t) => {
  const { assign } = await node()
  const init = of('init', task('init', PREPARES))
  await assign(task('db', SERVER))
  t.equal(await assign(init), '')
  t.equal(await assign({ ...init, isAwaitedToComplete: true }), 'init start')
})

t.test('with a configuration file, a server waits only for its own service', async (t) => {
  const mongo = (...Args: readonly string[]): ContainerSpec => ({
    Image: 'mongo',
    Args,
    Mounts: [{ Type: 'bind', Source: '/srv/mongo', Target: '/data/db' }],
  })
  const [plain, configured, named] = [mongo(), mongo('-f', '/c'), mongo('-f', '/c', '--dbpath', '/data/db')]
  for (const [first, second, service, expected] of [
    [configured, configured, 'other', 'b start'],
    [plain, configured, 'other', 'b start'],
    [configured, plain, 'other', 'b start'],
    [plain, named, 'other', ''],
    [configured, configured, 'db', ''],
    [plain, configured, 'db', ''],
  ] as const) {
    const { assign } = await node()
    await assign(of('db', task('a', first)))
    t.equal(await assign(of(service, task('b', second))), expected)
  }
})
