// The worker's stored state: the same tests for the storage on disk and in memory.

import { cpSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Level } from 'level'
import t from 'tap'
import type { TaskStatus } from '../../src/api/objects.ts'
import { encode } from '../../src/lib/encoding/codec.ts'
import { errorCode } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { LevelWorkerStorage } from '../../src/worker/storage/level-worker-storage.ts'
import { StorageWriter } from '../../src/worker/storage/storage-writer.ts'
import type { WorkerChange, WorkerStorage } from '../../src/worker/storage/worker-storage.ts'
import { DAMAGES, damageFile, filesBelow } from '../support/file-damage.ts'
import { MemoryWorkerStorage } from './memory-worker-storage.ts'
import { makeConfig, makeSecret, makeTask } from './task-factory.ts'

const PARTS = { clock: new SystemClock(), log: silentLog }
const sync = { sync: true }
const status: TaskStatus = { ...makeTask({ id: 'a' }).status, state: 'running', message: 'started' }

function conformance(
  name: string,
  make: () => { readonly storage: WorkerStorage; readonly again: () => WorkerStorage },
) {
  t.test(`${name} stores assignments, statuses, managers and the session`, async (t) => {
    const { storage, again } = make()
    const fresh = await storage.open()
    t.strictSame([fresh.assigned, fresh.managers, fresh.sessionId], [[], [], ''])
    await storage.write(
      [
        { kind: 'assigned', assigned: { kind: 'task', task: makeTask({ id: 'a' }) } },
        { kind: 'assigned', assigned: { kind: 'task', task: makeTask({ id: 'b' }) } },
        { kind: 'assigned', assigned: { kind: 'config', config: makeConfig('c1', 'text') } },
        { kind: 'status', taskId: 'a', known: { status, unhealthy: true } },
        { kind: 'status', taskId: 'b', known: { status, unhealthy: false } },
        { kind: 'managers', managers: [{ nodeId: 'm1', address: '10.0.0.1:2377' }] },
        { kind: 'session', sessionId: 's1' },
      ],
      sync,
    )
    await storage.write([{ kind: 'removed', key: { kind: 'task', id: 'b' } }], sync)
    await storage.close()
    const reopened = again()
    const state = await reopened.open()
    t.strictSame(
      state.assigned.map(({ kind }) => kind),
      ['config', 'task'],
    )
    t.strictSame(state.assigned[1], { kind: 'task', task: makeTask({ id: 'a' }) })
    t.strictSame([...state.statuses], [['a', { status, unhealthy: true }]])
    t.strictSame(state.managers, [{ nodeId: 'm1', address: '10.0.0.1:2377' }])
    t.equal(state.sessionId, 's1')
    await reopened.close()
  })

  t.test(`${name} stores no payload of a secret and no credentials`, async (t) => {
    const { storage, again } = make()
    await storage.open()
    await storage.write(
      [
        { kind: 'assigned', assigned: { kind: 'secret', secret: makeSecret('s1', 'PAYLOAD') } },
        { kind: 'assigned', assigned: { kind: 'registry-auth', serviceId: 'x', auth: 'AUTH' } },
      ],
      sync,
    )
    await storage.close()
    const reopened = again()
    const { assigned } = await reopened.open()
    const byKind = assigned.toSorted((one, other) => one.kind.localeCompare(other.kind))
    t.strictSame(byKind[0], { kind: 'registry-auth', serviceId: 'x', auth: '' })
    t.match(byKind[1], { kind: 'secret', secret: { id: 's1', spec: { Name: 's1' } } })
    t.equal(assigned.length, 2)
    t.notOk(JSON.stringify(assigned).includes(Buffer.from('PAYLOAD').toString('base64')))
    await reopened.close()
  })
}

conformance('the storage in memory', () => {
  const storage = new MemoryWorkerStorage()
  return { storage, again: () => storage }
})

const root = t.testdir()
conformance('the storage on disk', () => {
  const directory = mkdtempSync(join(root, 'level-'))
  return { storage: new LevelWorkerStorage(directory, PARTS), again: () => new LevelWorkerStorage(directory, PARTS) }
})

t.test('no byte of a secret reaches the disk', async (t) => {
  const directory = join(t.testdir(), 'level')
  const storage = new LevelWorkerStorage(directory, PARTS)
  await storage.open()
  await storage.write([{ kind: 'assigned', assigned: { kind: 'secret', secret: makeSecret('s1', 'PAYLOAD') } }], sync)
  await storage.close()
  const bytes = Buffer.concat(readdirSync(directory).map((file) => readFileSync(join(directory, file))))
  t.ok(bytes.includes('s1'))
  t.notOk(bytes.includes(Buffer.from('PAYLOAD').toString('base64')))
})

t.test('a second process, and a record of a newer version, are refused with a code', async (t) => {
  const directory = join(t.testdir(), 'level')
  const storage = new LevelWorkerStorage(directory, PARTS)
  await storage.open()
  const second = new LevelWorkerStorage(directory, PARTS)
  t.equal(await second.open().then(() => undefined, errorCode), 'WORKER_STORAGE_LOCKED')
  await storage.close()
  const level = new Level<string, Uint8Array>(directory, { valueEncoding: 'view' })
  await level.put('assigned/task/x', encode([99, {}]))
  await level.close()
  const older = new LevelWorkerStorage(directory, PARTS)
  t.equal(await older.open().then(() => undefined, errorCode), 'WORKER_STORAGE_UNKNOWN_FORMAT')
  await older.close()
})

t.test('after any damage of a file, the storage opens with a state that it has had, or sets all aside', async (t) => {
  const root = t.testdir()
  const session = async (directory: string, sessionId?: string): Promise<string> => {
    const storage = new LevelWorkerStorage(join(directory, 'worker'), PARTS)
    const known = await storage.open()
    if (sessionId) await storage.write([{ kind: 'session', sessionId }], sync)
    await storage.close()
    return known.sessionId
  }
  const good = join(root, 'good')
  await session(good, 'first')
  const older = await filesBelow(good)
  await session(good, 'second')
  for (const name of (await filesBelow(good)).keys()) {
    for (const damage of DAMAGES) {
      const directory = join(root, `${name.replace('/', '-')} ${damage}`)
      cpSync(good, directory, { recursive: true })
      await damageFile(join(directory, name), damage, older.get(name))
      const before = [...(await filesBelow(directory)).values()]
      const found = await session(directory)
      const aside = [...(await filesBelow(directory))].flatMap(([path, bytes]) => (/^damaged-/.test(path) ? bytes : []))
      t.same(
        { found, aside },
        found === '' ? { found, aside: before } : { found: 'second', aside: [] },
        `${name}: ${damage}`,
      )
    }
  }
})

t.test('a writer writes in order, combines changes, and reports when they are durable', async (t) => {
  const batches: { readonly changes: readonly WorkerChange[]; readonly sync: boolean }[] = []
  let release = () => {}
  const storage: WorkerStorage = {
    open: () => new MemoryWorkerStorage().open(),
    close: async () => {},
    write: (changes, options) => {
      batches.push({ changes, sync: options.sync })
      return new Promise((resolve) => {
        release = resolve
      })
    },
  }
  const writer = new StorageWriter(storage)
  const abort = new AbortController()
  const running = writer.run(abort.signal)
  const session = (sessionId: string): WorkerChange => ({ kind: 'session', sessionId })
  const settle = () => new Promise((resolve) => setImmediate(resolve))
  writer.add([session('1')])
  await settle()
  let durable = false
  writer.add([session('2')])
  writer.addDurable([session('3')], () => {
    durable = true
  })
  writer.add([session('4')])
  await settle()
  t.equal(batches.length, 1, 'one at a time')
  release()
  await settle()
  t.strictSame(batches[1], { changes: [session('2'), session('3'), session('4')], sync: true })
  t.notOk(durable)
  release()
  await settle()
  t.ok(durable)
  writer.add([session('5')])
  abort.abort()
  await settle()
  release()
  await running
  t.strictSame(batches[2]?.changes, [session('5')], 'what is left at the end is written too')
})
