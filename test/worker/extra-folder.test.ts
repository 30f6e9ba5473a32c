// Which archives have a volume's data in a folder, and what stripping that folder leaves.

import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { fsPath } from '../../src/lib/files/byte-names.ts'
import { refuseWrongArchive, sharesNoName, stripFolders } from '../../src/worker/volumes/extra-folder.ts'

/** The volume's files, the archive's, and the number of folders that a refusal offers to strip. */
const CASES: Readonly<Record<string, readonly [string, string, number]>> = {
  'one folder': ['base rows', 'pgdata/base pgdata/rows', 1],
  'a whole path': ['base rows', 'var/lib/postgresql/data/base var/lib/postgresql/data/rows', 4],
  'a volume with one file': ['app.db', 'backup/data/app.db', 2],
  'a volume with one folder': ['pgdata/base pgdata/rows', 'backup/pgdata/base backup/pgdata/rows', 1],
  'a folder named like one in the volume': ['data/a conf log', 'data/data/a data/conf data/log', 1],
  'a second "data" around the volume\'s': ['data/base data/rows', 'data/data/base data/data/rows', 1],
  'files that came and went': ['base rows pid lost+found/1', 'db/base db/rows db/wal db/label', 1],
  'an archive of macOS': ['base rows', '._db db/._base db/base db/rows', 1],
  'names that are not UTF-8': ['\udcfc', '\udcfd/\udcfc', 1],
  "the volume's own files": ['base rows', 'base rows', 0],
  "the volume's own data/data": ['data/data/a data/data/b', 'data/data/a data/data/b', 0],
  'its own data/data, with other files by now': ['data/data/c', 'data/data/a data/data/b', 0],
  'its own data/data beside other files': ['data/data/a data/conf', 'data/data/a data/conf', 0],
  'its own folder, with a new file beside it': ['pgdata/base pgdata/rows note', 'pgdata/base pgdata/rows', 0],
  'other data that shares one name': ['README a b c', 'docs/README docs/x docs/y', 0],
  'other data with one of the names in a folder': ['README a', 'main.c docs/README', 0],
  'its own files beside an old copy of them': ['a b c', 'a b old/a old/b old/c', 0],
  'an empty volume': ['', 'pgdata/base', 0],
}

const root = mkdtempSync(join(tmpdir(), 'extra-folder-'))
t.teardown(() => rmSync(root, { recursive: true }))

function tree(paths: string): string {
  const top = mkdtempSync(join(root, 'x'))
  for (const path of paths.split(' ').filter(Boolean)) {
    mkdirSync(fsPath(dirname(join(top, path))), { recursive: true })
    writeFileSync(fsPath(join(top, path)), '')
  }
  return top
}

t.test('an archive is refused if a folder in it is more like the volume than its top', async (t) => {
  for (const [name, [volume, archive, depth]] of Object.entries(CASES)) {
    const check = refuseWrongArchive(tree(archive), tree(volume), 'data', 0)
    if (depth === 0) await t.resolves(check, name)
    else await t.rejects(check, { code: 'CONFLICT', message: `--strip-components=${depth}.` }, name)
  }
})

t.test('one name in a folder beside others proves nothing', async (t) => {
  await t.resolves(refuseWrongArchive(tree('de/index.html en/index.html'), tree('index.html'), 'site', 0))
})

t.test('an archive is also refused if it has other files beside that folder', async (t) => {
  for (const [archive, folder] of [
    ['pgdata/base pgdata/rows compose.yaml', 'pgdata'],
    ['shop/pgdata/base shop/pgdata/rows shop/.env', 'shop/pgdata'],
    ['etc/pg/conf var/pg/base var/pg/rows', 'var/pg'],
    ['\udcfd/pg/base \udcfd/pg/rows note', '/pg'],
  ] as const)
    await t.rejects(refuseWrongArchive(tree(archive), tree('base rows pid'), 'data', 0), {
      message: new RegExp(`${folder}", .*pack that folder alone.*--keep-folder`),
    })
})

t.test('after too few stripped folders, the refusal has the whole number', async (t) => {
  await t.rejects(refuseWrongArchive(tree('data/base data/rows'), tree('base rows'), 'data', 3), {
    message: /^after --strip-components=3, .* use --strip-components=4\./,
  })
})

t.test('an archive without files is refused, also for a new volume', async (t) => {
  const hollow = tree('')
  mkdirSync(join(hollow, 'pgdata'))
  for (const archive of [tree(''), hollow])
    for (const volume of [tree('base'), undefined])
      await t.rejects(refuseWrongArchive(archive, volume, 'data', 0), { message: /has no files.*--keep-folder/ })
})

t.test('a volume with data that keeps none of its names is noticed', async (t) => {
  t.equal(await sharesNoName(tree('other lost+found/1'), tree('base lost+found/1')), true)
  t.equal(await sharesNoName(tree('other base'), tree('base rows')), false)
  t.equal(await sharesNoName(tree('other'), tree('')), false)
})

t.test("the stripped folder's files and mode become the volume's", async (t) => {
  const [archive, to] = [tree('backup/rows'), join(root, 'stripped')]
  const { mode } = statSync(join(archive, 'backup'))
  await stripFolders(archive, 1, to)
  t.same([readdirSync(to), statSync(to).mode], [['rows'], mode])
})

t.test('stripping drops no file, and follows no link', async (t) => {
  const to = join(root, 'refused')
  await t.rejects(stripFolders(tree('a/b/rows a/note'), 2, to), {
    message: '"a" holds "b", "note", not a single folder',
  })
  const linked = tree('')
  symlinkSync(tree('rows'), join(linked, 'away'))
  await t.rejects(stripFolders(linked, 1, to), { code: 'INVALID_PARAMETER' })
})
