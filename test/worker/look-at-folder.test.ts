// What a node finds in real folders before backups include them without a label.

import { mkdirSync, readFileSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { isTooLarge, MAX_DEFAULT_BYTES } from '../../src/api/backups/folder-look.ts'
import { type LookOptions, lookAtFolder } from '../../src/worker/backups/look-at-folder.ts'
import { unwrapFile } from '../../src/worker/backups/single-file.ts'
import { existingFolder } from '../../src/worker/volumes/host-folders.ts'

const KEY_ID = 'ab'.repeat(32)

function start(t: Test) {
  const root = t.testdir({
    shop: { rows: '12345', part: { more: '678' } },
    unused: { 'lost+found': {} },
    'app.db': '1234',
    docker: { engine: {} },
    own: { swarm: {} },
    nas: { repository: { config: 'x' } },
    server: { bucket: { keys: { [KEY_ID]: { 'xl.meta': 'x' } } } },
  })
  const options: LookOptions = {
    repository: { address: join(root, 'nas/repository'), keyId: KEY_ID },
    stateDirectory: join(root, 'own/swarm'),
    maxBytes: MAX_DEFAULT_BYTES,
    resolve: (name) => existingFolder(name, join(root, 'docker/engine')),
  }
  const look = (name: string, given: Partial<LookOptions> = {}, signal = new AbortController().signal) =>
    lookAtFolder(join(root, name), { ...options, ...given }, signal)
  return { root, look }
}

t.test('a folder or file has the length of its files, and one without files is empty', async (t) => {
  const { root, look } = start(t)
  symlinkSync(join(root, 'shop'), join(root, 'link'))
  t.same(await Promise.all(['shop', 'link', 'app.db', 'unused', 'absent'].map((name) => look(name))), [
    { kind: 'data', sizeBytes: 8 },
    { kind: 'data', sizeBytes: 8 },
    { kind: 'data', sizeBytes: 4 },
    { kind: 'empty' },
    { kind: 'empty' },
  ])
})

t.test('holes count, because restic reads them', async (t) => {
  const { root, look } = start(t)
  truncateSync(join(root, 'shop/rows'), MAX_DEFAULT_BYTES - 3)
  t.notOk(isTooLarge(await look('shop')))
  writeFileSync(join(root, 'shop/last'), '1')
  t.ok(isTooLarge(await look('shop')))
})

t.test('a folder with the repository, the engine or the keys of swarmd cannot be stored', async (t) => {
  const { root, look } = start(t)
  symlinkSync(join(root, 'own'), join(root, 'link'))
  const reasons = { nas: /repository/, server: /repository/, docker: /engine/, own: /swarmd/, link: /swarmd/ }
  for (const [name, reason] of Object.entries(reasons)) t.match(await look(name), { kind: 'unstorable', reason }, name)
})

t.test('a disk that hangs does not delay the answer', async (t) => {
  const { look } = start(t)
  const over = new AbortController()
  const looking = look('shop', { resolve: () => new Promise(() => {}) }, over.signal)
  over.abort()
  t.same(await looking, { kind: 'unfinished', sizeBytes: 0 })
})

t.test('only a whole regular file of a download becomes the source of a bind mount', async (t) => {
  const root = t.testdir({ one: { 'app.db': 'rows' }, two: { a: '', b: '' }, torn: { 'app.db.damaged': '' } })
  mkdirSync(join(root, 'link'))
  symlinkSync(join(root, 'two/a'), join(root, 'link/app.db'))
  await unwrapFile(join(root, 'one'), KEY_ID)
  t.equal(readFileSync(join(root, 'one'), 'utf8'), 'rows')
  for (const name of ['two', 'link']) await t.rejects(unwrapFile(join(root, name), KEY_ID), /has no file/)
  await t.rejects(unwrapFile(join(root, 'torn'), KEY_ID, true), /not readable/)
})
