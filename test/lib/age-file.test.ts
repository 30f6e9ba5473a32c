import { generateX25519Identity, identityToRecipient } from 'age-encryption'
import t from 'tap'
import { openAgeFile, sealInSlices, sealWithPassphrase, toAgeText } from '../../src/lib/crypto/age-file.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'

const plain = Buffer.from('{"secrets": ["grün"]}')

t.test('a passphrase opens what it has encrypted, as bytes and as text with Windows line ends', async (t) => {
  const sealed = await sealWithPassphrase(plain, 'correct horse')
  const text = Buffer.from(toAgeText(sealed).replaceAll('\n', '\r\n'))
  t.same(Buffer.from(await openAgeFile(text, 'correct horse')), plain)
  await t.rejects(openAgeFile(sealed, 'wrong'), { code: 'AGE_FILE_CLOSED' })
})

t.test('a key in upper or lower case opens what was encrypted for it', async (t) => {
  const identity = await generateX25519Identity()
  const sealed = await sealInSlices(plain, await identityToRecipient(identity), new SystemClock())
  t.same(Buffer.from(await openAgeFile(sealed, ` ${identity.toLowerCase()}\n`)), plain)
  await t.rejects(openAgeFile(sealed, await generateX25519Identity()), { code: 'AGE_FILE_CLOSED' })
})

t.test('a damaged or truncated file is reported as such', async (t) => {
  const identity = await generateX25519Identity()
  const sealed = await sealInSlices(plain, await identityToRecipient(identity), new SystemClock())
  const changed = Buffer.from(sealed)
  changed[changed.length - 1] = (changed.at(-1) ?? 0) ^ 1
  for (const bytes of [changed, sealed.subarray(0, -3), sealed.subarray(0, 20), Buffer.from('PK'), Buffer.alloc(0)]) {
    await t.rejects(openAgeFile(bytes, identity), { code: 'AGE_FILE_DAMAGED' })
  }
})
