// Checks public keys for age files: X25519 keys in Bech32 (BIP 173). This is a separate file, so that a check does not load the encryption
// code.

const CHARACTERS = 'qpzry9x8gf2tvdw0s3jn54khce6mua7l'
const GENERATOR = [0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3]

/** Whether the text is a public key: "age1…", 62 characters, with a valid checksum. */
export function isAgeRecipient(text: string): boolean {
  if (!/^age1[02-9ac-hj-np-z]{58}$/.test(text)) return false
  const prefix = Buffer.from('age')
  const values = [
    ...[...prefix].map((byte) => byte >> 5),
    0,
    ...[...prefix].map((byte) => byte & 31),
    ...[...text.slice(4)].map((character) => CHARACTERS.indexOf(character)),
  ]
  let sum = 1
  for (const value of values) {
    const top = sum >>> 25
    sum = ((sum & 0x1ffffff) << 5) ^ value
    for (const [bit, generator] of GENERATOR.entries()) if ((top >> bit) & 1) sum ^= generator
  }
  return sum === 1
}
