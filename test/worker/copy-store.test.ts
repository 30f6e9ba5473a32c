// The copies of a volume on a real file system: which may be deleted or overwritten, and what the next transfer may skip.

import { existsSync, mkdirSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import { changed, firstLineage, type Lineage } from '../../src/api/volumes/lineage.ts'
import { withChecksum } from '../../src/lib/encoding/checksum.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { CopyStore } from '../../src/worker/volumes/copy-store.ts'
import { markOutdated } from '../../src/worker/volumes/rsync.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const OLDER = firstLineage('data', 's1')
const NEWER = changed(OLDER)
const DIVERGED = firstLineage('data', 's2')
const SINCE = withChecksum('s1 5000 exact ')

/** A store with copies of the volume `v`, whose generations count from 1. */
function stored(t: Test, lineages: readonly Lineage[]) {
  // Every transfer ends with `sync`, which would wait for all that other programs have written to this disk.
  const root = t.testdir({ bin: { sync: t.fixture('symlink', '/bin/true') }, copies: {} })
  const { PATH } = process.env
  process.env.PATH = `${join(root, 'bin')}:${PATH}`
  t.teardown(() => Object.assign(process.env, { PATH }))
  const path = (...names: readonly string[]): string => join(root, 'copies', 'v', ...names)
  for (const [at, lineage] of lineages.entries()) {
    mkdirSync(path(`${at + 1}`, 'data'), { recursive: true })
    writeFileSync(path(`${at + 1}`, 'lineage'), withChecksum(JSON.stringify({ format: 1, ...lineage })))
    writeFileSync(path(`${at + 1}`, 'since'), SINCE)
  }
  const store = new CopyStore(join(root, 'copies'), new VirtualClock(), new SeededRandom(1))
  const generations = async (): Promise<readonly number[]> => (await store.list()).flatMap((one) => one.generations)
  return { store, path, generations }
}

/** Begins a transfer whose sender breaks off. @returns the time since which the store has asked for changes */
async function askedSinceMs(store: CopyStore, keep: number, stamp = 's1'): Promise<number | undefined> {
  let asked: number | undefined
  const broken = new Error('the sender has gone')
  const changesSince = async (sinceMs: number): Promise<never> => {
    asked = sinceMs
    throw broken
  }
  const sender = { bytes: new PassThrough(), changesSince, onProgress: () => {} }
  const command = { kind: 'receive', volume: { id: 'v', name: 'data', stamp }, keep, isLive: false } as const
  await store.receive(command, sender, new AbortController().signal).catch((error: unknown) => {
    if (error !== broken) throw error
  })
  return asked
}

t.test('a drop spares a copy with writes that the remaining data lacks', async (t) => {
  const { store, generations } = stored(t, [OLDER, DIVERGED])
  await store.drop({ kind: 'drop', id: 'v', coveredBy: NEWER })
  t.same(await generations(), [2])
})

t.test('a drop with an empty or invalid id deletes nothing', async (t) => {
  const { store, generations } = stored(t, [OLDER])
  for (const id of ['', 'v/1']) await t.rejects(store.drop({ kind: 'drop', id }), { code: 'MALFORMED' })
  t.same(await generations(), [1])
})

t.test('a copy whose files have become a volume is not listed', async (t) => {
  const { path, generations } = stored(t, [OLDER, NEWER])
  renameSync(path('2', 'data'), path('..', '..', 'volume'))
  t.same(await generations(), [1])
})

t.test('a transfer overwrites only an earlier copy whose writes the current one has', async (t) => {
  const { store, generations } = stored(t, [OLDER, DIVERGED, NEWER, NEWER])
  await askedSinceMs(store, 3)
  t.same(await generations(), [4, 3, 2])
})

t.test('a transfer compares all files if the time of its copy is damaged or belongs to other data', async (t) => {
  const { store, path } = stored(t, [OLDER, NEWER])
  t.equal(await askedSinceMs(store, 2), 5000)
  t.equal(await askedSinceMs(store, 2, 's2'), 0)
  writeFileSync(path('incoming', 'since'), SINCE.replace('5000', '9000'))
  t.equal(await askedSinceMs(store, 2), 0)
})

t.test('a copy whose lineage has a newer format is not deleted', async (t) => {
  const { store, path } = stored(t, [OLDER])
  writeFileSync(path('1', 'lineage'), withChecksum(JSON.stringify({ format: 2 })))
  await t.rejects(store.drop({ kind: 'drop', id: 'v', coveredBy: NEWER }), { code: 'CONFLICT' })
  t.ok(existsSync(path('1', 'data')))
})

t.test("the sender's list of changed files reaches nothing outside the copy", async (t) => {
  const root = t.testdir({
    outside: { dotted: {}, linked: {} },
    copy: { file: '', link: t.fixture('symlink', '../outside') },
  })
  await markOutdated(join(root, 'copy'), Buffer.from('../outside/dotted\0link/linked\0file\0'))
  t.ok(existsSync(join(root, 'outside', 'dotted')), 'through ..')
  t.ok(existsSync(join(root, 'outside', 'linked')), 'through a link')
  t.equal(statSync(join(root, 'copy', 'file')).mtime.getUTCFullYear(), 1970)
})
