// Moves a download up into the real folder that it lies in.

import { chmodSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { fillMountPoint, hasOwnFiles } from '../../src/worker/volumes/mount-point.ts'

function start(t: Test) {
  const root = t.testdir({
    disk: { 'lost+found': {}, '.swarmctl-1': { data: { rows: 'new', part: { more: 'new' } } } },
  })
  const [path, kept] = [join(root, 'disk'), join(root, 'disk.replaced')]
  const [download, files] = [join(path, '.swarmctl-1'), join(path, '.swarmctl-1/data')]
  return { path, kept, files, fill: () => fillMountPoint(path, download, files, kept) }
}

t.test('the mount point gets the files and the mode, and what was written there meanwhile is kept', async (t) => {
  const { path, kept, files, fill } = start(t)
  t.notOk(await hasOwnFiles(path))
  writeFileSync(join(path, 'rows'), 'late')
  t.ok(await hasOwnFiles(path))
  chmodSync(files, 0o750)
  await fill()
  const rows = [path, kept].map((folder) => readFileSync(join(folder, 'rows'), 'utf8'))
  t.same([rows, statSync(path).mode & 0o777], [['new', 'late'], 0o750])
})

t.test('after a crash, the entries that have moved up are not taken for former contents', async (t) => {
  const { path, kept, files, fill } = start(t)
  renameSync(files, `${files}.away`)
  await t.rejects(fill())
  renameSync(`${files}.away`, files)
  renameSync(join(files, 'rows'), join(path, 'rows'))
  await fill()
  t.same([readdirSync(path).sort(), readdirSync(kept)], [['.swarmctl-1', 'lost+found', 'part', 'rows'], []])
})
