import fc from 'fast-check'
import t from 'tap'
import { decodeName, encodeName, fsPath } from '../../src/lib/files/byte-names.ts'

t.test('any bytes come back from their name, also through JSON', async (t) => {
  const pieces = fc.oneof(
    fc.uint8Array({ maxLength: 3 }),
    fc.constantFrom('ü', '\ufffd', '\ufeff', '𐂀').map((text) => Buffer.from(text)),
  )
  const comesBack = (bytes: Buffer): boolean =>
    encodeName(JSON.parse(Buffer.from(JSON.stringify(decodeName(bytes))).toString())).equals(bytes)
  const property = fc.property(fc.array(pieces), (parts) => comesBack(Buffer.concat(parts)))
  t.doesNotThrow(() => fc.assert(property, { seed: 1, numRuns: 2_000 }))
})

t.test('a name in UTF-8 is its text, and only other bytes are escaped', async (t) => {
  for (const name of ['Müller', '\ufeffa', '\ufffd', '𐂀'])
    t.strictSame([decodeName(Buffer.from(name)), fsPath(name)], [name, name])
  t.equal(decodeName(Buffer.concat([Buffer.from('ü'), Buffer.of(0xfc, 0xc3)])), 'ü\udcfc\udcc3')
})
