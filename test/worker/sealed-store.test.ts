// The sealed store in a real folder.

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { sealedFolder } from '../../src/worker/storage/sealed-folder.ts'
import { SealedStore } from '../../src/worker/storage/sealed-store.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

async function opened(folder: string, nodeId = 'node1'): Promise<SealedStore> {
  const parts = { clock: new VirtualClock(), random: new SeededRandom(1), log: silentLog }
  const store = new SealedStore({ sealedFiles: sealedFolder(folder), nodeId, ...parts })
  await store.open()
  return store
}

async function filled(folder: string): Promise<SealedStore> {
  const store = await opened(folder)
  store.turn(true)
  store.put('secret/a', 'swordfish')
  await store.close()
  return store
}

t.test('values reach the disk only while the store is on, and never in clear', async (t) => {
  const folder = join(t.testdir(), 'resume')
  const store = await opened(folder)
  store.put('secret/a', 'swordfish')
  await store.close()
  t.notOk(existsSync(folder))
  store.turn(true)
  await store.close()
  const paths = readdirSync(folder).map((name) => join(folder, name))
  const seen = paths.map((path) => [statSync(path).mode & 0o777, readFileSync(path).includes('swordfish')])
  t.same(seen, Array(2).fill([0o600, false]))
  const next = await opened(folder)
  t.same([next.isOn, next.get('secret/a')], [true, 'swordfish'])
  next.delete('secret/a')
  await next.close()
  t.same(readdirSync(folder), ['key'])
  next.turn(false)
  await next.close()
  t.notOk(existsSync(folder))
})

t.test('a machine that has joined again removes the values of its former membership', async (t) => {
  const folder = join(t.testdir(), 'resume')
  await filled(folder)
  const store = await opened(folder, 'node2')
  t.same([store.isOn, store.get('secret/a'), existsSync(folder)], [false, undefined, false])
})

t.test('a write that has failed is made up for', async (t) => {
  const folder = join(t.testdir(), 'resume')
  const store = await filled(folder)
  const obstacle = join(folder, 'b.sealed')
  mkdirSync(obstacle)
  store.put('b', 1)
  await store.close()
  rmSync(obstacle, { recursive: true })
  await store.close()
  t.equal((await opened(folder)).get('b'), 1)
})
