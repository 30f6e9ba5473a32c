// A node's part in the move of a folder, on real files: the checks before it, the switch on the target, and the renaming on the source.

import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Command } from '../../src/api/volumes/commands.ts'
import { arrivalId } from '../../src/api/volumes/folder-moves.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { checkFolders } from '../../src/worker/volumes/folder-checks.ts'
import { HostFolders, SINGLE_FILE } from '../../src/worker/volumes/host-folders.ts'

const id = arrivalId('/srv/shop', 'move')

function start(t: Test) {
  const root = t.testdir({ engine: {}, srv: { shop: { rows: 'old' }, empty: {}, file: 'old' } })
  const [engine, srv, shop] = [join(root, 'engine'), join(root, 'srv'), join(root, 'srv/shop')]
  const folders = new HostFolders(join(engine, 'folders'), engine, new SystemClock())
  const check = (names: readonly string[], more: Partial<Command<'check-folders'>> = {}) =>
    checkFolders({ kind: 'check-folders', folders: names, others: [], ...more }, engine, new SystemClock())
  const receive = async (
    name: string,
    folder: Command<'receive'>['folder'] = { isFile: false, parents: [] },
  ): Promise<void> => {
    const directory = await folders.receiving({
      kind: 'receive',
      volume: { id, name, stamp: '' },
      keep: 0,
      isLive: false,
      folder,
    })
    writeFileSync(join(directory, 'data', folder.isFile ? SINGLE_FILE : 'rows'), 'new')
  }
  return { root, engine, srv, shop, folders, check, receive }
}

const text = (...path: readonly string[]): string => readFileSync(join(...path), 'utf8')

t.test('a check tells what is at each path, and its size', async (t) => {
  const { srv, check } = start(t)
  chmodSync(srv, 0o750)
  const found = await check(
    ['shop', 'empty', 'file', 'none'].map((name) => join(srv, name)),
    { measures: true },
  )
  t.same(
    found.map(({ kind }) => kind),
    ['folder', 'empty', 'file', 'missing'],
  )
  t.ok(found[0]!.diskBytes > 0)
  t.equal(found[0]!.parents[0]?.mode, 0o750)
})

t.test('folders of the system and the engine are refused, also behind a link', async (t) => {
  const { root, engine, srv, check } = start(t)
  symlinkSync('/etc', join(srv, 'link'))
  for (const path of [
    '/etc',
    '/etc/ssh',
    '/usr/lib/x',
    '/var/lib/swarmd',
    root,
    join(engine, 'volumes'),
    join(srv, 'link'),
  ])
    await t.rejects(check([path]), { code: 'FOLDER_FIXED', message: /belongs to the system/ }, path)
})

t.test('a link must not lead a part out of the folder, or another path into it', async (t) => {
  const { srv, shop, check } = start(t)
  symlinkSync(join(srv, 'empty'), join(shop, 'out'))
  symlinkSync(shop, join(srv, 'alias'))
  for (const other of [join(shop, 'out'), join(srv, 'alias')])
    await t.rejects(check([shop], { others: [other] }), { code: 'FOLDER_FIXED', message: /symbolic link/ })
  await t.resolves(check([shop], { others: [join(shop, 'rows'), join(srv, 'empty'), srv] }))
})

t.test('the disk of the nearest parent must have room', async (t) => {
  const { srv, check } = start(t)
  const path = join(srv, 'a/b/c')
  await t.resolves(check([path], { neededBytes: { [path]: 1, volume: 1 } }))
  for (const name of [path, 'volume'])
    await t.rejects(check([path], { neededBytes: { [name]: 2 ** 60 } }), { code: 'VOLUME_DISK_FULL' })
  t.same(readdirSync(srv), ['empty', 'file', 'shop'])
})

t.test('files become the folder only if nothing has arrived since they were sealed', async (t) => {
  const { srv, shop, folders, receive } = start(t)
  await t.rejects(folders.seal(id), { code: 'COPY_DROPPED' })
  await receive(shop)
  await folders.seal(id)
  await receive(shop)
  await t.rejects(folders.install(id, `${shop}.replaced`), { code: 'COPY_MISSING' })
  await folders.seal(id)
  t.notOk(await folders.isInstalled(id))
  for (let time = 0; time < 2; time++) await folders.install(id, `${shop}.replaced`)
  t.ok(await folders.isInstalled(id))
  await folders.drop(id)
  t.same([text(shop, 'rows'), text(`${shop}.replaced`, 'rows')], ['new', 'old'])
  t.same(readdirSync(srv), ['empty', 'file', 'shop', 'shop.replaced'])
})

t.test('a file replaces a file, and missing parents get the modes of the source', async (t) => {
  const { srv, folders, receive } = start(t)
  const { uid, gid } = statSync(srv)
  for (const path of [join(srv, 'file'), join(srv, 'a/b/file')]) {
    await receive(path, { isFile: true, parents: [0o750, 0o711].map((mode) => ({ uid, gid, mode })) })
    await folders.seal(id)
    for (let time = 0; time < 2; time++) await folders.install(id, `${path}.replaced`)
    await folders.drop(id)
    t.equal(text(path), 'new')
  }
  t.equal(text(srv, 'file.replaced'), 'old')
  t.same(
    ['a/b', 'a'].map((name) => statSync(join(srv, name)).mode & 0o777),
    [0o750, 0o711],
  )
})

t.test('a repeated renaming leaves a new folder of that name alone', async (t) => {
  const { shop, folders } = start(t)
  for (let time = 0; time < 2; time++) await folders.setAside(shop, `${shop}.moved`)
  mkdirSync(shop)
  await folders.setAside(shop, `${shop}.moved`)
  t.same([readdirSync(shop), text(`${shop}.moved`, 'rows')], [[], 'old'])
})

t.test('a folder behind a link is renamed there, and can come back', async (t) => {
  const { root, srv, shop, folders, receive } = start(t)
  renameSync(shop, join(root, 'real'))
  symlinkSync('../real', shop)
  await folders.setAside(shop, join(root, 'real.moved'))
  await receive(shop)
  await folders.seal(id)
  await folders.install(id, join(root, 'real.replaced'))
  t.same(
    [text(shop, 'rows'), text(root, 'real.moved/rows'), readdirSync(srv)],
    ['new', 'old', ['empty', 'file', 'shop']],
  )
})
