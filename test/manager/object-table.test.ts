// The store's tables sort their objects late. Readers must not notice that.

import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { SeededRandom } from '../../src/lib/random.ts'
import { ObjectTable } from '../../src/manager/store/sorted-objects.ts'

interface Item {
  readonly id: string
  readonly step: number
}

for (const { ids, listEvery } of [
  { ids: 8, listEvery: 3 },
  { ids: 5000, listEvery: 3000 },
]) {
  t.test(`each list of up to ${ids} objects is sorted, current, and stays as it is`, async (t) => {
    const random = new SeededRandom(ids)
    const table = new ObjectTable<Item>()
    const model = new Map<string, Item>()
    const listed: unknown[] = []
    const expected: unknown[] = []
    for (let step = 0; step < 20_000; step++) {
      const item = { id: String(random.below(ids)), step }
      if (random.below(3) === 0) {
        table.delete(item.id)
        model.delete(item.id)
      } else {
        table.put(item)
        model.set(item.id, item)
      }
      if (step % listEvery !== 0) continue
      listed.push([table.size, table.toArray()])
      expected.push([model.size, [...model.keys()].sort().map((id) => model.get(id))])
    }
    t.ok(isDeepStrictEqual(listed, expected))
  })
}
