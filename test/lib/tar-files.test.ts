// The machine's own tar is the judge of both directions.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { tarFiles } from '../../src/lib/encoding/tar-files.ts'
import { decodeExtension, END_OF_ARCHIVE, encodeHeader, paddingAfter } from '../../src/lib/encoding/tar-header.ts'
import { fsPath, readLink } from '../../src/lib/files/byte-names.ts'

const FILE = { name: 'a', type: 'file', linkname: '', mode: 0o640, uid: 0, gid: 0, size: 0, mtime: 1 } as const
const LONG = `${'x'.repeat(120)}\udcfc`

/** tap cannot remove names that are not UTF-8 from its own folders. */
function newFolder(test: Test): string {
  const folder = mkdtempSync(join(tmpdir(), 'tar-files-'))
  test.teardown(() => rmSync(folder, { recursive: true }))
  return folder
}

async function read(archive: Buffer, chunkBytes = 7) {
  const chunks = Array.from({ length: Math.ceil(archive.length / chunkBytes) }, (_, at) =>
    archive.subarray(at * chunkBytes, (at + 1) * chunkBytes),
  )
  const found = []
  for await (const { header, body } of tarFiles(Readable.from(chunks)))
    found.push({ ...header, text: String(await buffer(body)) })
  return found
}

for (const format of ['gnu', 'posix'])
  t.test(`long names, large ids and early times are read from the format ${format}`, async (t) => {
    const folder = newFolder(t)
    writeFileSync(fsPath(`${folder}/${LONG}`), 'text')
    symlinkSync(fsPath(LONG), fsPath(`${folder}/y\udcf6`))
    const flags = [`--format=${format}`, '--sort=name', '--owner=3000000', '--mtime=@-5']
    t.match(await read(execFileSync('tar', ['-c', ...flags, '-C', folder, '.'])), [
      { name: './', type: 'directory' },
      { name: `./${LONG}`, type: 'file', text: 'text', uid: 3_000_000, mtime: -5 },
      { name: './y\udcf6', type: 'symlink', linkname: LONG },
    ])
  })

t.test('tar reads the headers that are written', async (t) => {
  const folder = newFolder(t)
  const link = encodeHeader({ ...FILE, type: 'symlink', name: `${LONG}\udcf6`, linkname: LONG })
  execFileSync('tar', ['-x', '-C', folder], { input: Buffer.concat([link, END_OF_ARCHIVE]) })
  t.equal(readLink(`${folder}/${LONG}\udcf6`), LONG)
  const input = Buffer.concat([encodeHeader({ ...FILE, uid: 3_000_000, mtime: -86_400 }), END_OF_ARCHIVE])
  t.match(String(execFileSync('tar', ['-tv', '--utc'], { input })), /^-rw-r----- 3000000\/0 +0 1969-12-31 00:00 a\n$/)
})

t.test('a size of 8 GiB, and a record whose length gains a digit, come back', async (t) => {
  const fieldsOf = (header: Buffer) => decodeExtension('pax', header.subarray(512, header.indexOf(0, 512)))
  t.strictSame(fieldsOf(encodeHeader({ ...FILE, size: 8 ** 11 })), { size: 8 ** 11 })
  for (const length of [988, 989, 990, 991])
    t.equal(fieldsOf(encodeHeader({ ...FILE, name: 'n'.repeat(length) })).name?.length, length)
})

t.test('an archive that is cut off anywhere, or damaged, is refused', async (t) => {
  const whole = Buffer.concat([encodeHeader({ ...FILE, size: 1 }), Buffer.from('x'), paddingAfter(1), END_OF_ARCHIVE])
  for (const bytes of [0, 100, 512, 513, 1024]) await t.rejects(read(whole.subarray(0, bytes)), /cut off/)
  await t.rejects(read(Buffer.concat([Buffer.from('b'), whole.subarray(1)])), /damaged/)
  await t.rejects(read(encodeHeader({ ...FILE, type: 'pax', size: 2 ** 21 })), /more than 1 MiB/)
  for (const text of ['0 a=\n', '99 a=b\n', 'x', '11 size=-1\n', '11 mtime=x\n'])
    t.throws(() => decodeExtension('pax', Buffer.from(text)), /damaged/, text)
})
