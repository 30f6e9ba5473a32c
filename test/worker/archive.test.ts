// What a node learns about an archive while it unpacks it.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { plainTar } from '../../src/lib/encoding/plain-tar.ts'
import { type ArchiveFacts, readArchive, writeArchive } from '../../src/worker/volumes/archive.ts'

const root = mkdtempSync(join(tmpdir(), 'archive-'))
t.teardown(() => rmSync(root, { recursive: true }))
const folder = (): string => mkdtempSync(join(root, 'x'))
const { signal } = new AbortController()
const source = folder()
shell("mkdir pgdata; echo a >pgdata/wal; truncate -s 1M pgdata/wal; touch $'pgdata/two\\nlines'")

function shell(script: string): Buffer {
  return execFileSync('bash', ['-ec', script], { cwd: source, stdio: 'pipe', maxBuffer: 2 ** 24 })
}

async function backupOf(directory: string): Promise<Buffer> {
  const output = new PassThrough()
  const [archive] = await Promise.all([
    buffer(output),
    writeArchive(directory, output, signal).then(() => output.end()),
  ])
  return archive
}

function read(archive: Buffer, to: string = folder()): Promise<ArchiveFacts> {
  return readArchive(to, Readable.from([archive.subarray(0, 100), archive.subarray(100)]), signal)
}

const sparse = await backupOf(source)
const plain = await buffer(plainTar(Readable.from([sparse])))

t.test('a backup is told from what tar makes of the same folder', async (t) => {
  for (const archive of [sparse, plain, await backupOf(folder())]) t.equal((await read(archive)).isBackup, true)
  for (const words of [
    '.',
    '--numeric-owner .',
    '--xattrs --owner=ann:1 .',
    '--xattrs --numeric-owner pgdata',
    '-T /dev/null',
  ])
    t.equal((await read(shell(`tar -cf - ${words}`))).isBackup, false, words)
})

t.test('only the levels that have an entry count', async (t) => {
  for (const [words, depths] of Object.entries({
    '.': [0, 1, 2],
    '*': [1, 2],
    './pgdata/*': [2],
    '-T /dev/null': [],
  })) {
    const { hasDepth } = await read(shell(`tar -cf - ${words}`))
    const found = await Promise.all([0, 1, 2, 3].map(hasDepth))
    t.strictSame(
      found.flatMap((has, depth) => (has ? depth : [])),
      depths,
      words,
    )
  }
})

t.test('a plain archive that arrives with its zeros gets its holes back', async (t) => {
  const to = folder()
  await read(plain, to)
  t.ok(statSync(join(to, 'pgdata/wal')).blocks < 1000)
  await t.rejects(read(plain.subarray(0, 500_000)), { code: 'INVALID_PARAMETER' })
})

t.test('an archive that is cut off behind a file that ends in zeros is refused', async (t) => {
  const from = folder()
  shell(`cd ${from}; for name in ${'n'.repeat(150)} next; do { echo page; head -c 8187 /dev/zero; } >$name; done`)
  for (const format of ['gnu', 'posix', 'posix --pax-option=comment=global']) {
    const whole = shell(`cd ${from}; tar -cf - --format=${format} nn* next`)
    await read(whole)
    await t.rejects(read(whole.subarray(0, whole.indexOf('page\n') + 8192)), /cut off/, format)
  }
})
