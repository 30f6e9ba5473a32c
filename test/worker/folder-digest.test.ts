// Which differences between a database's folder and its copy change the digest.

import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, renameSync, rmSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { folderDigest } from '../../src/worker/docker/folder-digest.ts'

const { signal } = new AbortController()
const MONDAY = 1_700_000_000

// tap cannot remove a folder with a name that is no UTF-8.
const root = mkdtempSync(join(tmpdir(), 'folder-digest-'))
t.teardown(() => execFileSync('rm', ['-r', root]))
const original = join(root, 'pg')
for (const folder of ['pg/base', 'empty/lost+found']) mkdirSync(join(root, folder), { recursive: true })
for (const [file, text] of Object.entries({ 'base/rows': 'many', 'base/index': 'few', PG_VERSION: '15' }))
  writeFileSync(join(original, file), text)
symlinkSync('base/rows', join(original, 'link'))
writeFileSync(Buffer.concat([Buffer.from(`${original}/`), Buffer.from([0xff])]), 'its name is no UTF-8')
utimesSync(join(original, 'base/rows'), MONDAY, MONDAY + 0.75)

/** Whether a copy has the original's digest after `change`. */
async function isSameAfter(change: (copy: string) => unknown): Promise<boolean> {
  const copy = join(root, 'copy')
  execFileSync('cp', ['-a', original, copy])
  change(copy)
  const [here, there] = [await folderDigest(original, signal), await folderDigest(copy, signal)]
  execFileSync('rm', ['-r', copy])
  return here === there
}

t.test('a copy counts although it lacks what copying programs do not preserve', async (t) => {
  t.match(await folderDigest(original, signal), /^.{43}$/)
  t.ok(await isSameAfter((copy) => utimesSync(join(copy, 'base/rows'), 0, MONDAY)), 'fractions of a second')
  t.ok(await isSameAfter((copy) => utimesSync(join(copy, 'base'), 0, 0)), 'the time of a directory')
  t.ok(await isSameAfter((copy) => mkdirSync(join(copy, 'lost+found'))), 'a disk of its own')
  t.ok(await isSameAfter((copy) => execFileSync('mkfifo', [join(copy, 'pipe')])), 'a special file')
})

t.test('another path, size or time changes the digest', async (t) => {
  const changes: Readonly<Record<string, (copy: string) => unknown>> = {
    time: (copy) => utimesSync(join(copy, 'base/rows'), 0, MONDAY + 1),
    path: (copy) => renameSync(join(copy, 'base'), join(copy, 'other')),
    'a missing file': (copy) => rmSync(join(copy, 'base/index')),
    'a further file': (copy) => writeFileSync(join(copy, 'base/more'), ''),
    size: (copy) => {
      const { atime, mtime } = statSync(join(copy, 'base/rows'))
      writeFileSync(join(copy, 'base/rows'), 'many more')
      utimesSync(join(copy, 'base/rows'), atime, mtime)
    },
    link: (copy) => execFileSync('ln', ['-sf', 'base/sock', join(copy, 'link')]),
  }
  for (const [name, change] of Object.entries(changes)) t.notOk(await isSameAfter(change), name)
})

t.test('a folder without files, past the bound or out of time has no digest', async (t) => {
  t.equal(await folderDigest(join(root, 'missing'), signal), undefined)
  t.equal(await folderDigest(join(root, 'empty'), signal), undefined)
  t.equal(await folderDigest(original, signal, 6), await folderDigest(original, signal))
  t.equal(await folderDigest(original, signal, 5), '')
  t.equal(await folderDigest(original, AbortSignal.abort()), '')
})
