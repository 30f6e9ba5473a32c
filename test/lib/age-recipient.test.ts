import { generateX25519Identity, identityToRecipient } from 'age-encryption'
import t from 'tap'
import { isAgeRecipient } from '../../src/lib/crypto/age-recipient.ts'

t.test('a public key has a checksum, so typing errors are detected', async (t) => {
  const recipient = await identityToRecipient(await generateX25519Identity())
  t.ok(isAgeRecipient(recipient))
  for (let at = 4; at < recipient.length; at++) {
    const typed = `${recipient.slice(0, at)}${recipient[at] === 'q' ? 'p' : 'q'}${recipient.slice(at + 1)}`
    t.notOk(isAgeRecipient(typed), typed)
  }
  for (const text of ['', 'age1', recipient.toUpperCase(), `${recipient} `]) t.notOk(isAgeRecipient(text))
})
