// A stream that is written with holes reads back the same, and takes little disk space.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { open, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import t from 'tap'
import { appendWithHoles } from '../../src/lib/files/append-with-holes.ts'

const root = mkdtempSync(join(tmpdir(), 'append-with-holes-'))
t.teardown(() => rmSync(root, { recursive: true }))
const zeros = Buffer.alloc(1024 * 1024)
const CHUNKS = [zeros, Buffer.concat([Buffer.from('a'), zeros, Buffer.from('b')]), Buffer.alloc(7), zeros, zeros]

async function write(path: string): Promise<void> {
  const file = await open(path, 'a')
  try {
    await appendWithHoles(file, Readable.from(CHUNKS))
  } finally {
    await file.close()
  }
}

t.test('zeros at the start, within a chunk and at the end take no space', async (t) => {
  const path = join(root, 'file')
  await write(path)
  t.ok(readFileSync(path).equals(Buffer.concat(CHUNKS)))
  t.ok(512 * statSync(path).blocks < zeros.length)
})

t.test('a file that cannot be extended gets the zeros', async (t) => {
  const path = join(root, 'fifo')
  execFileSync('mkfifo', [path])
  const [read] = await Promise.all([readFile(path), write(path)])
  t.ok(read.equals(Buffer.concat(CHUNKS)))
})
