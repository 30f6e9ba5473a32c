import { Readable } from 'node:stream'
import t from 'tap'
import { jsonItems } from '../../src/lib/encoding/json-items.ts'

const ITEMS = [{ a: '}]"\\', b: [{ c: 'ü' }] }, {}, { d: '\\"{' }]

async function parsed(...chunks: readonly Buffer[]): Promise<readonly unknown[]> {
  const items: unknown[] = []
  for await (const item of jsonItems(Readable.from(chunks))) items.push(item)
  return items
}

t.test('a list has the same items wherever it is split, and one that is cut off is refused', async (t) => {
  const text = Buffer.from(JSON.stringify(ITEMS))
  for (let at = 0; at < text.length; at++) {
    t.same(await parsed(text.subarray(0, at), text.subarray(at)), ITEMS)
    await t.rejects(parsed(text.subarray(0, at)), { code: 'MALFORMED' })
  }
  t.same(await parsed(...[...text].map((byte) => Buffer.of(byte))), ITEMS)
})
