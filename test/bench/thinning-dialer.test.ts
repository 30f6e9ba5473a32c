// What the bench's simulated workers keep of their messages.

import t from 'tap'
import { thinned } from '../../bench/managers/thinning-dialer.ts'
import { decode, encode } from '../../src/lib/encoding/codec.ts'
import { encodeAssignments, itemOf } from '../../src/manager/dispatcher/assignments-frame.ts'

t.test('only the rows after the first are dropped, whatever values stand between them', async (t) => {
  const numbers = [0, 200, 70_000, 2 ** 40, -1, -200, -70_000, 0.5]
  const texts = [0, 31, 32, 300, 70_000].map((length) => 'ä'.repeat(length))
  const others = [null, true, undefined, Buffer.alloc(3), Buffer.alloc(300), Array(20).fill({ a: [] })]
  const objects = [...numbers, ...texts, ...others].map((value) => ({ kind: 'task', value }))
  const set = objects.flatMap((object, at) => [[at, object], object])
  const head = { complete: false, more: false, quiet: true, sequence: 300, removed: [], summary: { digests: [] } }
  const message = (items: readonly unknown[]) => encodeAssignments({ ...head, set: items.map(encode).map(itemOf) })
  t.strictSame(decode(thinned(message(set))), decode(message([set[0], ...objects])))
  const other = encode([1, { kind: 'status-ack', sequence: 1 }])
  t.equal(thinned(other), other)
})
