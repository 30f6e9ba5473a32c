// What a node accepts from another one in a comparison of blocks, how patches wait on its disk, and when a pause ends. e2e/large-files has
// whole transfers.

import { constants } from 'node:fs'
import files, { type FileHandle } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { Duplex } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { duplexPair } from '../../src/lib/net/duplex-pair.ts'
import { Frames, frameOf } from '../../src/worker/volumes/blocks/frames.ts'
import { openInside } from '../../src/worker/volumes/blocks/open-inside.ts'
import { Comparison, fileFrame, parseFile, parseRun } from '../../src/worker/volumes/blocks/patch.ts'
import { Spool } from '../../src/worker/volumes/blocks/send-files.ts'
import { PauseReaders } from '../../src/worker/volumes/pause-readers.ts'

const MALFORMED = { code: 'MALFORMED' }
const { signal } = new AbortController()
const sentAs = (path: string, sizeBytes = 1, timeNs = 0n) => parseFile(fileFrame(path, sizeBytes, timeNs)[1]!)

t.test('a file keeps every byte of its name, and the nanoseconds of its time', async (t) => {
  t.same(sentAs('a b/\xff\n', 7, 1_500_000_001n), { path: 'a b/\xff\n', sizeBytes: 7, modified: '1.500000001' })
  t.equal(sentAs('a', 1, -5n).modified, '-0.000000005')
})

t.test('a file outside the copy or beyond a limit is refused', async (t) => {
  for (const path of ['', '/a', 'a/', '..', 'a/../../b', './a', 'a\0b', 'a'.repeat(1025)])
    t.throws(() => sentAs(path), MALFORMED, JSON.stringify(path.slice(0, 12)))
  for (const sizeBytes of [-1, 2 ** 48 + 1]) t.throws(() => sentAs('a', sizeBytes), MALFORMED)
})

t.test('pages beyond the file, or with too little or too much data, are refused', async (t) => {
  const data = Buffer.alloc(65_536).fill(1, 4096, 8192)
  const [frame] = new Comparison(Buffer.alloc(0)).take([{ index: 2, data, digest: Buffer.alloc(20) }])
  const body = Buffer.concat(frame!.slice(1))
  const { position, pages } = parseRun(body, 131_073)
  t.same([position, pages.length, pages.flatMap((page, at) => (page ? [at] : []))], [131_072, 16, [1]])
  t.throws(() => parseRun(body, 131_072), MALFORMED)
  for (const wrong of [body.subarray(0, 3), body.subarray(0, -1), Buffer.concat([body, Buffer.of(0)])])
    t.throws(() => parseRun(wrong, 131_073), MALFORMED)
  t.throws(() => new Comparison(Buffer.alloc(21)), MALFORMED)
})

t.test('a frame that is unexpected, too long or cut off ends the transfer', async (t) => {
  const next = (bytes: Buffer): Promise<unknown> => {
    const [near, far] = duplexPair()
    far.end(bytes)
    return new Frames(near, signal).next(['pages'])
  }
  const pages = Buffer.concat(frameOf('pages', [Buffer.from('body')]))
  t.same(await next(pages), { kind: 'pages', body: Buffer.from('body') })
  await t.rejects(next(Buffer.concat(frameOf('end'))), MALFORMED)
  await t.rejects(next(Buffer.from(pages).fill(0xff, 1, 5)), MALFORMED)
  await t.rejects(next(pages.subarray(0, -1)), { code: 'STREAM_LOST' })
})

t.test('a file is opened through no link, because a container may point one out of its volume', async (t) => {
  const root = t.testdir({
    outside: { file: '' },
    volume: {
      folder: { file: '' },
      toFile: t.fixture('symlink', '../outside/file'),
      toFolder: t.fixture('symlink', '../outside'),
    },
  })
  const opens = async (path: string): Promise<boolean> => {
    const file = await openInside(join(root, 'volume'), path, constants.O_RDONLY)
    await file?.close()
    return file !== undefined
  }
  t.same([await opens('folder/file'), await opens('toFile')], [true, false])
  await t.rejects(opens('toFolder/file'), { code: 'ENOTDIR' })
})

/** Each is larger than half of the spool's buffer, so that the next one sends it to the disk. */
const PATCHES = [1, 2, 3, 4].map((value) => Buffer.alloc(1.5 * 1024 * 1024, value))

interface Disk {
  readonly freeBytes?: number
  readonly secondWrite?: 'is short' | 'fails'
}

/** Passes PATCHES through a spool on a disk of 1 TB. */
async function spooled(t: Test, { freeBytes = 1e11, secondWrite }: Disk) {
  const { open, statfs } = files
  t.teardown(() => {
    Object.assign(files, { open, statfs })
    syncBuiltinESMExports()
  })
  Object.assign(files, {
    statfs: async () => ({ bsize: 1, blocks: 1e12, bavail: freeBytes }),
    open: async (...given: Parameters<typeof open>): Promise<FileHandle> => {
      const file = await open(...given)
      const write = file.write.bind(file)
      let writes = 0
      return Object.assign(file, {
        write: async (data: Buffer, offset: number, length: number, position: number) => {
          const fault = ++writes === 2 ? secondWrite : undefined
          if (fault === 'fails') throw new Error('EIO: i/o error, write')
          return write(data, offset, fault === 'is short' ? length - 1 : length, position)
        },
      })
    },
  })
  syncBuiltinESMExports()
  const sent: Buffer[] = []
  const stream = new Duplex({
    write: (chunk: Buffer, _encoding, done) => {
      sent.push(chunk)
      done()
    },
  })
  const spool = new Spool(new Frames(stream, signal), join(t.testdir(), 'spool'))
  for (const patch of PATCHES) await spool.add([patch])
  const hasWaited = sent.length === 0
  await spool.flush()
  return { hasWaited, isIntact: Buffer.concat(sent).equals(Buffer.concat(PATCHES)) }
}

t.test('patches wait on the disk until the spool is flushed', async (t) => {
  t.same(await spooled(t, {}), { hasWaited: true, isIntact: true })
})

t.test('patches are sent at once rather than use up the reserve of the disk', async (t) => {
  t.same(await spooled(t, { freeBytes: 2e9 }), { hasWaited: false, isIntact: true })
})

for (const secondWrite of ['is short', 'fails'] as const) {
  t.test(`every byte of the patches arrives in order if a write to the disk ${secondWrite}`, async (t) => {
    t.same(await spooled(t, { secondWrite }), { hasWaited: false, isIntact: true })
  })
}

t.test('a pause ends when each volume has been read and nobody reads, and then admits no reader', async (t) => {
  const readers = new PauseReaders(['a', 'b'])
  const hasEnded = (): Promise<boolean> => Promise.race([readers.finished.then(() => true), setImmediate(false)])
  readers.begin('a')()
  t.equal(await hasEnded(), false)
  const [stale, current] = [readers.begin('b'), readers.begin('b')]
  stale()
  t.equal(await hasEnded(), false)
  current()
  t.equal(await hasEnded(), true)
  t.throws(() => readers.begin('a'), { code: 'WRITERS_CHANGED' })
})
