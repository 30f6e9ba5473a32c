// Replaces real folders by downloads.

import { execFileSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { downloadId } from '../../src/api/volumes/restore.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { placeOf } from '../../src/worker/backups/restore-room.ts'
import { existingFolder, folderTest, HostFolders } from '../../src/worker/volumes/host-folders.ts'

const id = downloadId('volume', { id: 'restore' })
const { signal } = new AbortController()

function start(t: Test) {
  const root = t.testdir({ engine: {}, srv: { shop: { rows: 'old' }, file: '' } })
  const [engine, parent, folder] = [join(root, 'engine'), join(root, 'srv'), join(root, 'srv/shop')]
  const folders = new HostFolders(join(engine, 'folders'), engine, new SystemClock())
  const write = async (directory: string): Promise<void> => {
    mkdirSync(join(directory, 'data'))
    writeFileSync(join(directory, 'data/rows'), 'new')
  }
  const download = (path = folder, sizeBytes = 3, fill = write) =>
    folders.download(
      { id, folder: path, requireRoom: async (room) => placeOf({ sizeBytes }, room, false) },
      signal,
      fill,
    )
  const rows = (path: string): string => readFileSync(join(path, 'rows'), 'utf8')
  return { root, engine, parent, folder, kept: `${folder}.replaced`, folders, download, rows }
}

t.test('the switch keeps the former contents, and can be repeated', async (t) => {
  const { parent, folder, kept, folders, download, rows } = start(t)
  await t.rejects(folders.install(id, kept), { code: 'COPY_MISSING' })
  await download()
  t.same([rows(folder), await folders.downloads()], ['old', [{ id, generations: [], details: [] }]])
  for (let time = 0; time < 2; time++) await folders.install(id, kept)
  await folders.drop(id)
  t.same([rows(folder), rows(kept), readdirSync(parent)], ['new', 'old', ['file', 'shop', 'shop.replaced']])
})

t.test('a switch that was interrupted overwrites nothing, even if the folder was made again', async (t) => {
  const { folder, kept, folders, download, rows } = start(t)
  await download()
  renameSync(folder, kept)
  mkdirSync(folder)
  await folders.install(id, kept)
  t.same([rows(folder), rows(kept)], ['new', 'old'])
})

t.test('a folder that is gone comes back with its parents, and a symbolic link stays one', async (t) => {
  const { root, folder, kept, folders, download, rows } = start(t)
  await download(join(root, 'a/b/'))
  await folders.install(id, join(root, 'a/b.replaced'))
  await folders.drop(id)
  t.same([rows(join(root, 'a/b')), readdirSync(join(root, 'a'))], ['new', ['b']])
  symlinkSync(folder, join(root, 'shop'))
  for (let time = 0; time < 2; time++) t.equal(await download(join(root, 'shop')), realpathSync(folder))
  await folders.install(id, join(root, 'shop.replaced'))
  t.same([rows(folder), rows(kept)], ['new', 'old'])
  const isInFolder = await folderTest([join(root, 'shop')])
  const sources = [`${folder}/part`, root, `${folder}2`, '/']
  t.same(await Promise.all(sources.map((source) => isInFolder([source]))), [true, true, false, false])
})

t.test('a download that is refused or fails leaves nothing behind', async (t) => {
  const { root, engine, parent, folder, folders, download } = start(t)
  await t.rejects(download(folder, Number.MAX_SAFE_INTEGER), { code: 'VOLUME_DISK_FULL' })
  await t.rejects(
    download(folder, 3, () => Promise.reject(new Error('the store is down'))),
    /the store is down/,
  )
  execFileSync('mkfifo', [join(root, 'pipe')])
  await t.rejects(download(join(root, 'pipe')), /is no folder or file/)
  for (const path of [root, join(engine, 'volumes')])
    await t.rejects(download(path), /belongs to the system or to the engine/)
  await t.rejects(existingFolder(join(parent, 'none'), engine), { code: 'VOLUME_MISSING' })
  t.same(
    [readdirSync(parent), await folders.downloads(), existsSync(join(folder, 'rows'))],
    [['file', 'shop'], [], true],
  )
})
