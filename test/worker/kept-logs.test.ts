// What a node evicts, how it reads many logs as one, and what it does with broken files.

import { statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import fc from 'fast-check'
import t from 'tap'
import { FrameReader, messageOf } from '../../src/api/logs/log-frames.ts'
import type { LogOptions } from '../../src/api/logs/log-options.ts'
import { LogSearch } from '../../src/api/logs/log-search.ts'
import { groupBy } from '../../src/lib/collections/group-by.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { costOf, evictions, type HeldLog, ownerOf, SERVICE_SHARE } from '../../src/worker/logs/eviction.ts'
import { KeptLines } from '../../src/worker/logs/kept-lines.ts'
import { LogPacker } from '../../src/worker/logs/log-file.ts'
import { logFolder } from '../../src/worker/logs/log-folder.ts'
import { LogStore } from '../../src/worker/logs/log-store.ts'
import { taskLogStream } from '../../src/worker/logs/log-streams.ts'
import { containerOf, logLine, memoryFolder } from '../sim/machine/simulated-logs.ts'
import { damageFile, filesBelow } from '../support/file-damage.ts'

fc.configureGlobal({ seed: Number(process.env.SEED ?? 1) })

const BOUNDS = { sizeBytes: 2 ** 20, ageMs: 1_000 }
const ALL: LogOptions = { follow: false, tail: undefined, since: '', until: '', stdout: true, stderr: true }
const { signal } = new AbortController()

const heldLogs = fc
  .array(fc.tuple(fc.nat(7), fc.integer({ min: 1, max: 130_000 }), fc.nat(1_100)), { size: 'medium', maxLength: 80 })
  .map((rows) =>
    rows.map(
      ([service, sizeBytes, endedMs], n): HeldLog => ({
        origin: { taskId: `t${n}`, serviceName: `s${service}` },
        sizeBytes,
        endedMs,
      }),
    ),
  )
const cost = (logs: readonly HeldLog[]): number => logs.reduce((sum, log) => sum + costOf(log, BOUNDS), 0)

function judged(logs: readonly HeldLog[]) {
  const evicted = new Set(evictions(logs, BOUNDS, 1_100))
  const young = logs.filter(({ endedMs }) => endedMs > 100)
  return { evicted, owners: [...groupBy(young, ownerOf).values()], left: logs.filter((log) => !evicted.has(log)) }
}

t.test('what is left fits the age, the size and the share of a service, and nothing more goes later', async (t) => {
  const fits = fc.property(heldLogs, (logs) => {
    const { left } = judged(logs)
    const shares = [...groupBy(left, ownerOf).values()].map(cost)
    return (
      left.every(({ endedMs }) => endedMs > 100) &&
      cost(left) <= BOUNDS.sizeBytes &&
      shares.every((share) => share <= BOUNDS.sizeBytes * SERVICE_SHARE) &&
      judged(left).evicted.size === 0
    )
  })
  t.doesNotThrow(() => fc.assert(fits))
})

t.test('a service within an equal part loses nothing, and any other loses its oldest logs', async (t) => {
  const isFair = fc.property(heldLogs, (logs) => {
    const { evicted, owners } = judged(logs)
    return owners.every((own) => {
      const lost = own.filter((log) => evicted.has(log))
      if (cost(own) <= BOUNDS.sizeBytes / Math.max(owners.length, 1 / SERVICE_SHARE)) return lost.length === 0
      return own.every((log) => evicted.has(log) || lost.every(({ endedMs }) => endedMs <= log.endedMs))
    })
  })
  t.doesNotThrow(() => fc.assert(isFair))
})

t.test('a crash loop leaves about 2,500 logs, however small', async (t) => {
  const logs = Array.from({ length: 3_000 }, (_, n) => ({
    origin: { taskId: `t${n}`, serviceName: 'a' },
    sizeBytes: 1,
    endedMs: 0,
  }))
  t.equal(evictions(logs, { sizeBytes: 2 ** 30, ageMs: 1 }, 0).length, 500)
})

async function put(store: LogStore, taskId: string, lines: readonly Buffer[], roomBytes = 100_000): Promise<void> {
  const packer = new LogPacker(roomBytes)
  for (const frame of new FrameReader().push(Buffer.concat(lines))!) packer.add(frame)
  const packed = packer.finish({ taskId, serviceId: 's', serviceName: 'web', slot: 1 }, 0)
  if (packed) await store.add(packed.log, packed.bytes, BOUNDS, 0)
}

async function read(store: LogStore, options: LogOptions): Promise<string[]> {
  const logs = [...store.logs.values()]
  const lines = await KeptLines.open({ store, search: new LogSearch(new SystemClock()), logs, options, signal })
  const texts: string[] = []
  for await (const portion of lines.read(options.tail === undefined ? undefined : await lines.tail(options.tail)))
    texts.push(...portion.map(({ payload }) => messageOf(payload, true).trimEnd()))
  return texts
}

t.test('many logs read as their sorted lines do, with tail, since, until and grep', async (t) => {
  const seconds = fc.array(fc.array(fc.integer({ min: 1, max: 30 }), { maxLength: 12 }), { maxLength: 5 })
  const [limit, tail] = [fc.nat(30), fc.option(fc.nat(20), { nil: undefined })]
  const agrees = fc.asyncProperty(
    seconds,
    tail,
    limit,
    limit,
    fc.boolean(),
    async (logs, tail, since, until, greps) => {
      const store = new LogStore(memoryFolder(), silentLog)
      const byTime = (a: number, b: number): number => a - b
      // The padding gives a block three lines.
      const lineAt = (second: number): Buffer => logLine(second * 1000, String(second).padEnd(20_000))
      for (const [n, own] of logs.entries()) await put(store, `t${n}`, own.toSorted(byTime).map(lineAt))
      const wanted = logs.flat().filter((at) => at >= since && at <= (until || 99) && (!greps || at % 2 === 0))
      const expected = wanted.sort(byTime).slice(Math.max(0, wanted.length - (tail ?? 99)))
      const grep = greps ? { grep: { pattern: '[02468] ', ignoreCase: false } } : {}
      const options = { ...ALL, ...grep, tail, since: String(since), until: String(until) }
      return (await read(store, options)).join() === expected.join()
    },
  )
  await t.resolves(fc.assert(agrees, { numRuns: 40 }))
})

t.test('since tells nanoseconds apart, and a clock that was set back changes no order', async (t) => {
  const store = new LogStore(memoryFolder(), silentLog)
  await put(store, 't1', [logLine(5_000, 'a'), logLine(2_000, 'b'), logLine(6_000, 'c')])
  t.same(await read(store, ALL), ['a', 'b', 'c'])
  t.same(await read(store, { ...ALL, since: '6.000000000' }), ['c'])
  t.same(await read(store, { ...ALL, since: '6.000000001' }), [])
})

t.test('a log that outgrows its room keeps its end', async (t) => {
  const store = new LogStore(memoryFolder(), silentLog)
  const numbers = Array.from({ length: 3_000 }, (_, n) => String(n))
  await put(
    store,
    't1',
    numbers.map((text, at) => logLine(at, text)),
    4_096,
  )
  const kept = await read(store, ALL)
  t.ok(kept.length > 100 && kept.length < 1_000)
  t.same(kept, numbers.slice(-kept.length))
})

t.test('files are for root only; a restart sets aside those that are damaged or unknown', async (t) => {
  const path = join(t.testdir(), 'logs')
  const opened = async (): Promise<LogStore> => {
    const store = new LogStore(logFolder(path, new SystemClock()), silentLog)
    await store.load()
    return store
  }
  const first = await opened()
  for (const id of ['whole', 'cut', 'empty']) await put(first, id, [logLine(1, id)])
  t.same(
    [path, join(path, 'whole.log')].map((one) => statSync(one).mode & 0o777),
    [0o700, 0o600],
  )
  truncateSync(join(path, 'cut.log'), statSync(join(path, 'cut.log')).size - 1)
  truncateSync(join(path, 'empty.log'))
  writeFileSync(join(path, 'newer.log'), 'swarmd log 2 00000002\n{}')
  writeFileSync(join(path, 'deletions.json'), '')
  const second = await opened()
  t.same(await read(second, ALL), ['whole'])

  await put(second, 'wrong', [logLine(2, 'wrong')])
  await damageFile(join(path, 'wrong.log'), 'a wrong byte', undefined, 0.95)
  await t.rejects(read(second, ALL), { code: 'LOG_DAMAGED' })
  t.same(await read(second, ALL), ['whole'])
  const aside = ['cut.log', 'deletions.json', 'empty.log', 'newer.log', 'wrong.log'].map((name) => `damaged/${name}`)
  t.same([...(await filesBelow(path)).keys()].map((name) => name.replace(/-\d+/, '')).sort(), [...aside, 'whole.log'])
})

t.test('a container that is being removed has an empty log, and any other refusal is an error', async (t) => {
  const firstChunk = (status: number): Promise<IteratorResult<Uint8Array>> => {
    const refusal = new CodedError('ENGINE_ERROR', 'refused', { details: { status } })
    const executor = { logs: () => ({ [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(refusal) }) }) }
    const options = { executor, keeper: undefined, search: new LogSearch(new SystemClock()) }
    const task = { taskId: 't1', container: containerOf('t1', 'exited') }
    return taskLogStream(options, task, ALL, signal)[Symbol.asyncIterator]().next()
  }
  for (const status of [404, 409]) t.match(await firstChunk(status), { done: true })
  await t.rejects(firstChunk(501), /refused/)
})
