// Streamed archives, read by the machine's tar.

import { spawnSync } from 'node:child_process'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { tarOf, tarStream } from '../../src/lib/encoding/write-tar.ts'

const tar = (flags: string, input: Uint8Array): string => spawnSync('tar', [flags, '-'], { input }).stdout.toString()

t.test('a stream is the same archive as one in memory, also with empty files and long names', async (t) => {
  const files = [0, 1, 512, 100_000].map((size) => ({
    name: `${'n'.repeat(120)}${size}`,
    data: Buffer.alloc(size, 'x'),
  }))
  const inPieces = files.map(({ name, data }) => ({
    name,
    sizeBytes: data.length,
    data: [data.subarray(0, 40_000), data.subarray(40_000)],
  }))
  const archive = await buffer(tarStream(inPieces, 1e12))
  t.ok(archive.equals(tarOf(files, 1e12)))
  t.equal(tar('-tf', archive), files.map(({ name }) => `${name}\n`).join(''))
  t.equal(tar('-xOf', archive), 'x'.repeat(100_513))
})

t.test('a file of more than 8 GiB keeps its size, and is read only as far as the archive', async (t) => {
  let pieces = 0
  function* endless(): Iterable<Buffer> {
    for (pieces = 1; ; pieces++) yield Buffer.alloc(65_536)
  }
  const start: Uint8Array[] = []
  for await (const chunk of tarStream([{ name: 'layer', sizeBytes: 9e9, data: endless() }], 0)) {
    if (start.push(chunk) === 2) break
  }
  t.match(tar('-tvf', Buffer.concat(start)), /^-rw------- 0\/0 +9000000000 .* layer$/m)
  t.equal(pieces, 1)
})

t.test('a file with another size than it says fails the archive', async (t) => {
  await t.rejects(buffer(tarStream([{ name: 'short', sizeBytes: 2, data: [Buffer.alloc(1)] }], 0)), /size mismatch/)
  await t.rejects(buffer(tarStream([{ name: 'long', sizeBytes: 2, data: [Buffer.alloc(3)] }], 0)), /size mismatch/)
})
