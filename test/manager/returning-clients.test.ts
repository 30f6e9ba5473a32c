// How the proposer shares entries among clients that write side by side, and what that costs a write in time.

import t from 'tap'
import { silentLog } from '../../src/lib/log.ts'
import { sleep } from '../../src/lib/time/clock.ts'
import { creationOf } from '../../src/manager/audit/audited-proposer.ts'
import { Store } from '../../src/manager/store/store.ts'
import { StoreMachine } from '../../src/manager/store/store-machine.ts'
import { StoreProposer } from '../../src/manager/store/store-proposer.ts'
import type { Change } from '../../src/manager/store/types.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { aSecret } from '../support/objects.ts'

interface Leader {
  readonly clock: VirtualClock
  /** number of transactions in each entry */
  readonly entries: readonly number[]
  /** @returns how long the write took */
  readonly write: (by?: 'client' | 'controller') => Promise<number>
}

function leader(commitMs: number): Leader {
  const clock = new VirtualClock()
  const store = new Store()
  const machine = new StoreMachine({ store, log: silentLog })
  const entries: number[] = []
  const proposer = new StoreProposer({
    propose: async (data) => {
      await sleep(clock, commitMs)
      const results = machine.apply({ index: store.index + 1, data })
      entries.push(results.length)
      return results
    },
    takeCheckpoint: () => undefined,
    clock,
  })
  let count = 0
  const write: Leader['write'] = async (by = 'client') => {
    const id = `s${count++}`
    const change: Change = { kind: 'create', object: aSecret(id, { spec: { Name: id } }) }
    const record = creationOf({ id, user: 'ann', topic: 'change', json: '{}' })
    const startMs = clock.nowMs()
    await proposer.propose(by === 'client' ? [change, record] : [change])
    return clock.nowMs() - startMs
  }
  return { clock, entries, write }
}

/** The writers start half a millisecond apart, and each pauses for one between its writes. @returns the times of all writes */
async function writeSideBySide(
  { clock, write }: Leader,
  { writers, each, by }: { readonly writers: number; readonly each: number; readonly by?: 'controller' },
): Promise<readonly number[]> {
  const timesMs: number[] = []
  const done = Array.from({ length: writers }, async (_, writer) => {
    await sleep(clock, writer / 2)
    for (let at = 0; at < each; at++) {
      timesMs.push(await write(by))
      await sleep(clock, 1)
    }
  })
  await clock.until(() => timesMs.length === writers * each, 10_000, 'the end of all writes')
  await clock.advance(1)
  await Promise.all(done)
  return timesMs
}

t.test('clients that write side by side share one entry, which leaves when the last is back', async (t) => {
  const four = leader(4)
  const timesMs = await writeSideBySide(four, { writers: 4, each: 5 })
  t.same(four.entries, [1, 4, 4, 4, 4, 3])
  t.same(timesMs.slice(5, 17), new Array<number>(12).fill(4))
})

t.test('a single client never waits', async (t) => {
  const { clock, write } = leader(4)
  for (const by of ['client', 'client', 'controller', 'client'] as const) {
    const tookMs = write(by)
    await clock.advance(4)
    t.equal(await tookMs, 4, by)
  }
})

t.test('nobody waits for the writes of controllers', async (t) => {
  t.same(await writeSideBySide(leader(4), { writers: 2, each: 1, by: 'controller' }), [4, 7.5])
})

t.test('the wait for a client that does not return is as long as a commit, and 25 ms at most', async (t) => {
  t.same(await writeSideBySide(leader(4), { writers: 2, each: 1 }), [4, 7.5 + 4])
  t.same(await writeSideBySide(leader(100), { writers: 2, each: 1 }), [100, 199.5 + 25])
  t.same(await writeSideBySide(leader(0.75), { writers: 2, each: 1 }), [0.75, 1], 'no wait after a fast commit')
})

t.test('a full entry waits for nobody', async (t) => {
  const { clock, entries, write } = leader(4)
  const writes = [write(), write()]
  await clock.advance(4)
  writes.push(...Array.from({ length: 200 }, () => write('controller')))
  await clock.advance(4)
  t.same(entries, [2, 200])
  await Promise.all(writes)
})
