// Whether a data folder has changes that its volume lacks. A second folder stands for the volume, and the node's own code compares them.

import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { changeText, folderChange } from '../../src/cli/commands/up/folder-changes.ts'
import { readFolder, seenFolder } from '../../src/cli/commands/up/folder-state.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { compareFiles, editedPaths, keepReplaced, writeEdits } from '../../src/worker/volumes/edited-files.ts'

type Files = Readonly<Record<string, string>>

/** The fill lies in the future, so that only the times that the test sets are later. */
const FILLED_MS = Date.UTC(2100, 0)
const LATER = new Date(FILLED_MS + 60_000)

function write(folder: string, files: Files, time?: Date): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), text)
    if (time) utimesSync(join(folder, name), time, time)
  }
}

function filled(t: Test, files: Files) {
  const root = mkdtempSync(join(tmpdir(), 'folder-changes-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  const [folder, data] = [join(root, 'folder'), join(root, 'volume')]
  write(folder, files)
  cpSync(folder, data, { recursive: true })
  const Source = { ...seenFolder(readFolder(folder, FILLED_MS)), FilledAt: formatTime(FILLED_MS) }
  const volume = { Name: 'v', Labels: { 'io.swarmctl.filled-from': './d' }, Source } as unknown as VolumeJson
  const text = async (isStopped = false, path = folder): Promise<string | undefined> => {
    const looked = { name: './d', state: readFolder(path, FILLED_MS), volume, isStopped, services: ['app'] }
    return changeText(looked, await folderChange(looked, (request) => compareFiles(data, request)))
  }
  return { root, folder, data, text }
}

t.test('what a service writes to its volume is no edit', async (t) => {
  const { data, text } = filled(t, { rows: 'old' })
  write(data, { rows: 'newer', more: 'x' }, LATER)
  t.equal(await text(), undefined)
  t.equal(await text(true), undefined)
})

t.test('an edit is named until the volume has it', async (t) => {
  const { folder, data, text } = filled(t, { 'conf/a': 'one', b: 'same' })
  write(folder, { 'conf/a': 'two', b: 'same', '.gitignore': '*' }, LATER)
  t.match(
    await text(),
    /^The volume v lacks changes in .\/d: conf\/a\. .*\nTo send these files.*--force-recreate --send .\/d --no-deps app\n/,
  )
  write(data, { 'conf/a': 'two' }, LATER)
  t.equal(await text(), undefined)
})

t.test('two databases are never mixed file by file', async (t) => {
  const { folder, data, text } = filled(t, { table: 'a\0' })
  write(folder, { table: 'b\0' }, LATER)
  write(data, { table: 'c\0' }, LATER)
  t.match(await text(), /\nTo replace ALL data .* first run `swarmctl down`/)
})

t.test('a new checkout with the same files is quiet, and a deletion is named', async (t) => {
  const { root, folder, data, text } = filled(t, { a: 'one', b: 'two' })
  write(data, { a: 'written by the service' }, LATER)
  write(join(root, 'checkout'), { a: 'one', b: 'two' }, LATER)
  t.equal(await text(false, join(root, 'checkout')), undefined)
  rmSync(join(folder, 'b'))
  t.match(await text(), /^Files that you have deleted in .\/d are still in the volume v/)
})

t.test('sent files keep what they replace, and follow no link in the volume', async (t) => {
  const { root, data } = filled(t, { 'conf/a': 'one' })
  const [edits, kept] = [join(root, 'edits'), join(root, 'kept')]
  write(edits, { 'conf/a': 'two', 'new/b': 'b' })
  const { ino } = statSync(join(data, 'conf/a'))
  await keepReplaced(data, await editedPaths(edits), kept)
  await writeEdits(data, await editedPaths(edits), edits)
  const texts = [join(data, 'conf/a'), join(data, 'new/b'), join(kept, 'conf/a')].map((path) =>
    readFileSync(path, 'utf8'),
  )
  t.strictSame(texts, ['two', 'b', 'one'])
  t.equal(statSync(join(data, 'conf/a')).ino, ino, 'a mount of the single file shows the change')

  write(root, { 'outside/c': 'not yours' })
  symlinkSync(join(root, 'outside'), join(data, 'link'))
  write(edits, { 'link/c': 'overwritten' })
  await t.rejects(writeEdits(data, await editedPaths(edits), edits), { code: 'CONFLICT' })
  t.equal(readFileSync(join(root, 'outside/c'), 'utf8'), 'not yours')
  t.strictSame((await compareFiles(data, { Files: [{ Path: 'link/c' }, { Path: '../outside/c' }] })).Files, [])
})
