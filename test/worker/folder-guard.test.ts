// When a node records the digest of a database's folder, and when it erases that record.

import t from 'tap'
import { DIGEST_WITHIN_MS } from '../../src/api/mounts/bind-sources.ts'
import type { Task } from '../../src/api/objects.ts'
import type { ContainerSpec } from '../../src/api/spec.ts'
import { sleep } from '../../src/lib/time/clock.ts'
import { world } from './agent-world.ts'
import { makeTask, type TaskFacts } from './task-factory.ts'

const FOLDER = { Type: 'bind', Source: '/srv/pg', Target: '/var/lib/postgresql/data' } as const
const SERVER: ContainerSpec = { Image: 'postgres', Mounts: [FOLDER] }
const WRITER: ContainerSpec = { Image: 'box', Mounts: [{ ...FOLDER, Source: '/srv' }] }
const READER: ContainerSpec = { Image: 'box', Mounts: [{ ...FOLDER, ReadOnly: true }] }

const task = (id: string, ContainerSpec: ContainerSpec, more: Partial<TaskFacts> = {}): Task =>
  makeTask({ id, spec: { ContainerSpec }, ...more })
const stopped = (given: Task): Task => ({ ...given, desiredState: 'shutdown' })
const DB = task('db', SERVER)
const SIDECAR = task('side', WRITER, { slot: 2 })

/** A node on which `db` runs. */
async function node(db = DB) {
  const { clock, engine, storage, startAgent, until, ...rest } = world()
  const manager = rest.manager('m1')
  const disk = { digest: 'tuesday' as string | undefined, takesMs: 100, reads: 0 }
  const digestFolder = async (_path: string, signal: AbortSignal): Promise<string | undefined> => {
    const { digest } = disk
    disk.reads++
    await sleep(clock, disk.takesMs, signal)
    return digest
  }
  const start = () => startAgent([manager], { digestFolder, lookAtSources: async () => ({ '/srv/pg': 'local' }) })
  let worker = start()
  await until(() => manager.sessions > 0, 'a session')
  const recorded = (): string | undefined =>
    manager.heard.flatMap((one) => (one.kind === 'hello' || one.kind === 'describe' ? one.description : [])).at(-1)
      ?.StoppedFolders?.['/srv/pg']
  const send = (...tasks: readonly Task[]): void => manager.assign(tasks.map((one) => ({ kind: 'task', task: one })))
  /** The record some time after `act`. */
  const after = async (act: () => unknown): Promise<string | undefined> => {
    await act()
    await clock.advance(30_000)
    return recorded()
  }
  const assign = (...tasks: readonly Task[]) => after(() => send(...tasks))
  const restartWorker = (meanwhile: () => unknown = () => {}) =>
    after(async () => {
      await worker.stop()
      await meanwhile()
      worker = start()
    })
  await assign(db)
  return { clock, engine, storage, manager, disk, until, recorded, send, after, assign, restartWorker }
}

t.test('the leader has the record before it hears that the server has stopped', async (t) => {
  const { manager, disk, send, until, recorded, restartWorker } = await node()
  disk.takesMs = 3_000
  send(stopped(DB))
  await until(() => manager.state('db') === 'shutdown', 'the report')
  t.equal(recorded(), 'tuesday')
  disk.digest = undefined
  t.equal(await restartWorker(), 'tuesday', 'it outlasts the worker and the folder')
  t.equal(await restartWorker(), 'tuesday')
})

t.test('a server gets a record also if it is removed, or ends for good', async (t) => {
  const removed = await node()
  t.equal(await removed.after(() => removed.manager.assign([], [{ kind: 'task', id: 'db' }])), 'tuesday')
  const once = await node({ ...DB, spec: { ...DB.spec, RestartPolicy: { Condition: 'none' } } })
  t.equal(await once.after(() => once.engine.crash('db', 1)), 'tuesday')
})

t.test('no folder is read for an update, a restart or another program', async (t) => {
  const updated = await node()
  await updated.assign(task('next', SERVER, { desiredState: 'ready' }), stopped(DB))
  const crashed = await node()
  await crashed.after(() => crashed.engine.crash('db', 1))
  const other = await node(SIDECAR)
  await other.assign(stopped(SIDECAR))
  t.strictSame([updated.disk.reads, crashed.disk.reads, other.disk.reads], [0, 0, 0])
  t.equal(await updated.assign(stopped(task('next', SERVER))), 'tuesday', 'until the successor is called off')
})

t.test('a digest that takes too long delays the report only up to the bound, and leaves no record', async (t) => {
  const { clock, manager, disk, send, until, after } = await node()
  disk.takesMs = 2 * DIGEST_WITHIN_MS
  send(stopped(DB))
  await until(() => disk.reads > 0, 'the digest begins')
  await clock.advance(DIGEST_WITHIN_MS + 500)
  t.equal(manager.state('db'), 'shutdown')
  t.equal(await after(() => {}), undefined)
})

t.test('a start of a task that can write there erases the record for good', async (t) => {
  for (const writer of [task('next', SERVER), SIDECAR, { ...SIDECAR, jobIteration: 0 }]) {
    const { engine, assign, after, restartWorker } = await node()
    await assign(stopped(DB))
    t.equal(await assign(task('reader', READER, { slot: 3 }), { ...writer, desiredState: 'ready' }), 'tuesday')
    t.equal(await assign(writer), undefined)
    t.equal(await after(() => engine.crash(writer.id, 0)), undefined)
    t.equal(await restartWorker(), undefined)
  }
})

t.test('a task that starts during the digest does not wait for it, and leaves no record', async (t) => {
  const { clock, manager, disk, send, until, after } = await node()
  disk.takesMs = DIGEST_WITHIN_MS - 1
  send(stopped(DB))
  await until(() => disk.reads > 0, 'the digest begins')
  send(task('next', SERVER))
  await clock.advance(DIGEST_WITHIN_MS / 2)
  t.strictSame([manager.state('db'), manager.state('next')], ['shutdown', 'running'])
  t.equal(await after(() => {}), undefined)
})

t.test('a container that somebody starts again erases the record', async (t) => {
  const { engine, assign, after } = await node()
  await assign(stopped(DB))
  t.equal(await after(() => engine.restart(engine.containers()[0]!.containerId)), undefined)
})

t.test('the record follows what a sidecar writes after the server has stopped', async (t) => {
  for (const [atLast, expected] of [
    ['thursday', 'thursday'],
    [undefined, 'wednesday'],
    ['', undefined],
  ]) {
    const { disk, assign, after } = await node()
    await assign(SIDECAR)
    t.equal(await assign(stopped(DB)), 'tuesday')
    t.equal(await after(() => Object.assign(disk, { digest: 'wednesday' })), 'wednesday')
    disk.digest = atLast
    t.equal(await assign(stopped(SIDECAR)), expected)
  }
})

t.test('a record does not outlast the session of an older worker, which erases none', async (t) => {
  const { clock, storage, assign, restartWorker } = await node()
  await assign(stopped(DB))
  const olderWorker = async (): Promise<void> => {
    await storage.open()
    await storage.write([{ kind: 'session', sessionId: 'of 0.8.0' }])
    await storage.close()
  }
  t.equal(await restartWorker(() => clock.wait(olderWorker(), 1_000, 'its session')), undefined)
})
