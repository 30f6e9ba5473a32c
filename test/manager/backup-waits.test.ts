// What a backup waits for delays nothing else: no release of another stack, no healthy volume, and no other node.

import t, { type Test } from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { parseTime, sleep } from '../../src/lib/time/clock.ts'
import { deployRelease } from '../../src/manager/control/stacks/store-release.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { startBackups } from './support/backup-cluster.ts'
import { CALLER } from './support/released-stack.ts'
import { stepped } from './support/stepped-stack.ts'
import { record } from './support/volume-cluster.ts'

const MINUTE_MS = 60_000
const MOVE = { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'copying' } as const

/** @param readMs by the name of a volume, how long each read of it takes */
async function start(t: Test, readMs: Readonly<Record<string, number>> = {}) {
  const made = await startBackups(t)
  const { shop, cluster, nodes, addVolume } = made
  const failing = new Set<string>()
  let version = 0
  nodes.before = (_, command) => {
    if (command.kind !== 'store-volumes') return undefined
    const { name } = command.volumes[0]!.source
    if (failing.has(name)) throw new CodedError('HOOK_FAILED', 'the hook has failed')
    return sleep(cluster.clock, readMs[name] ?? 0)
  }
  const add = (stack: string, Name = stack, nodeId = 'n1', given: Partial<Volume> = {}) =>
    addVolume(nodeId, Name, { spec: { Name, Labels: { [STACK_LABEL]: stack } }, ...given })
  /** Only stores a release whose migration takes this long. */
  const release = (stack: string, migrationMs = 1_000) => {
    const steps = [{ image: `exit-${migrationMs}`, 'x-timeout': '2h' }]
    const Spec = stepped(`${stack}_web`, `ok:${++version}`, { Labels: { [STACK_LABEL]: stack } }, steps)
    return shop.request((context) => deployRelease(context, CALLER, stack, { Services: [{ Spec }] }))
  }
  const expectRelease = async (stack: string, withinMs: number): Promise<void> => {
    await release(stack)
    await cluster.clock.advance(withinMs)
    t.equal(cluster.store.releasesOf(stack).at(-1)?.state, 'live', `${stack} is live after ${withinMs} ms`)
  }
  const readsOf = (name: string): number => nodes.stores.filter((one) => one.endsWith(` ${name}`)).length
  return { ...made, failing, add, release, expectRelease, readsOf }
}

t.test('no stack is held or read again while the long migration of another one runs', async (t) => {
  const { cluster, states, add, release, expectRelease, readsOf, request, ended } = await start(t, { zz: 90_000 })
  for (const stack of ['app', 'big', 'zz']) await add(stack)
  const id = await request()
  await cluster.clock.advance(1_000)
  await release('big', 5 * MINUTE_MS)
  await expectRelease('app', 100_000)
  await expectRelease('app', 80_000)
  await expectRelease('app', 20_000)
  t.equal(readsOf('app'), 1)
  t.match(await ended(id), { hasFailed: false })
  t.same([readsOf('app'), readsOf('big'), states], [2, 2, [[]]])
})

t.test('a stack that was read again is freed if a long migration then begins elsewhere', async (t) => {
  const { cluster, states, elect, add, release, expectRelease, request, ended } = await start(t, { app: 90_000 })
  for (const stack of ['app', 'big']) await add(stack)
  const id = await request()
  await cluster.clock.advance(1_000)
  await release('app')
  await cluster.clock.advance(160_000)
  await release('big', 5 * MINUTE_MS)
  await cluster.clock.advance(30_000)
  elect()
  await expectRelease('app', 80_000)
  t.match(await ended(id), { hasFailed: false })
  t.same(states, [[]])
})

t.test('no stack is held while a slow one is read again, or while the first images are uploaded', async (t) => {
  const { cluster, hooks, states, add, release, expectRelease, request, ended } = await start(t, { big: 5 * MINUTE_MS })
  for (const stack of ['app', 'big']) await add(stack)
  let upload: Promise<void> | undefined
  hooks.images = () => (upload ??= sleep(cluster.clock, 5 * MINUTE_MS))
  const id = await request()
  await cluster.clock.advance(1_000)
  await release('big')
  await release('app')
  for (let minute = 0; minute < 12; minute += 3) {
    await cluster.clock.advance(3 * MINUTE_MS - 20_000)
    await expectRelease('app', 20_000)
  }
  t.match(await ended(id), { hasFailed: false })
  t.same(states, [[]])
})

t.test('a run succeeds although one of several stacks migrates at any time', async (t) => {
  const stacks = ['a', 'b', 'c']
  const { cluster, states, add, release, run, request } = await start(t, { a: 70_000, b: 70_000, c: 5_000 })
  for (const stack of stacks) await add(stack)
  await request()
  for (let count = 0; count < 45 && !run()?.endedAt; count++) {
    await release(stacks[count % 3]!, 25_000)
    await cluster.clock.advance(20_000)
  }
  t.same([run().endedAt !== '', run().hasFailed, states], [true, false, [[]]])
})

for (const [migrating, other] of [
  ['app', 'big'],
  ['big', 'app'],
] as const) {
  t.test(`a long migration of ${migrating} does not hold ${other}, which shares its volume`, async (t) => {
    const { cluster, states, add, release, request, ended } = await start(t)
    await add('app', 'data', 'n1', { guest: { service: 'big_web', stack: 'big' } as NonNullable<Volume['guest']> })
    await release(migrating, 5 * MINUTE_MS)
    await cluster.clock.advance(1_000)
    const id = await request()
    await cluster.clock.advance(1_000)
    await release(other)
    const times = new Set<string>()
    for (let second = 0; second < 80; second += 5) {
      await cluster.clock.advance(5_000)
      for (const { reason } of cluster.store.releasesOf(other).at(-1)!.steps)
        if (reason?.includes('backup')) times.add(reason)
    }
    t.same([cluster.store.releasesOf(other).at(-1)?.state, times.size], ['live', 1], 'it names one time, and keeps it')
    t.match(await ended(id), { hasFailed: false })
    t.same(states, [[]])
  })
}

t.test('a volume that moves keeps neither the others of its stack nor its releases waiting', async (t) => {
  const { cluster, nodes, states, add, expectRelease, request, ended, shown } = await start(t)
  await add('shop', 'db')
  await add('shop', 'files', 'n1', { move: MOVE })
  const id = await request()
  await cluster.clock.advance(5_000)
  t.same(shown(), ['n1/db stored', 'n1/files pending its move to node n2 has not ended'])
  await expectRelease('shop', 80_000)
  await expectRelease('shop', 20_000)
  await cluster.write([updated(record(cluster, 'n1', 'files'), { move: undefined, nodeId: 'n2' })])
  t.match(await ended(id), { hasFailed: false })
  t.same([nodes.stores.toSorted(), states], [['n1 db', 'n1 db', 'n2 files'], [[]]])
})

t.test('a retry reads the healthy volumes of a stack again only after the failed ones are stored', async (t) => {
  const { cluster, failing, add, readsOf, run, backUp } = await start(t, { files: 5_000 })
  await add('shop', 'db')
  await add('shop', 'files')
  await add('shop', 'logs', 'n2')
  failing.add('files').add('logs')
  await backUp()
  await cluster.clock.advance(2 * MINUTE_MS)
  failing.delete('logs')
  await cluster.clock.advance(5 * MINUTE_MS)
  t.same([run().retries, run().hasFailed, ['db', 'files', 'logs'].map(readsOf)], [2, true, [1, 3, 3]])
  failing.clear()
  await cluster.clock.advance(20 * MINUTE_MS)
  t.same([run().retries, run().hasFailed, ['db', 'files', 'logs'].map(readsOf)], [3, false, [2, 4, 4]])
})

t.test('nodes do not wait for each other, although each stack spans both', async (t) => {
  const { add, backUp } = await start(t, { a_db: 30_000, b_db: 30_000 })
  await add('a', 'a_db', 'n1')
  await add('a', 'a_cache', 'n2')
  await add('b', 'b_db', 'n2')
  await add('b', 'b_cache', 'n1')
  const { startedAt, endedAt, hasFailed } = await backUp()
  t.same([hasFailed, parseTime(endedAt) - parseTime(startedAt) < 35_000], [false, true])
})
