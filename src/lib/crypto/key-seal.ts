// Encrypts a small secret, such as a key on disk, with a key of 32 bytes. The secret is bound to its purpose, so that it cannot be used in
// place of another encrypted secret.

import { createCipheriv, createDecipheriv } from 'node:crypto'
import type { Random } from '../random.ts'

export const SEAL_KEY_BYTES = 32

const ALGORITHM = 'chacha20-poly1305'
const FORMAT = 1
const NONCE_BYTES = 12
const TAG_BYTES = 16
const HEADER_BYTES = 1 + NONCE_BYTES + TAG_BYTES

/**
 * Returns base64 of: format (1 byte), nonce (12), tag (16), ciphertext. The nonce is random and could repeat after many
 * millions of secrets, so a key should encrypt some thousands at most.
 * @param context the purpose of the secret; `openSealed` must get the same text
 */
export function seal(key: Uint8Array, context: string, plain: string, random: Random): string {
  return sealBytes(key, context, Buffer.from(plain, 'utf8'), random).toString('base64')
}

/** As `seal`, without base64. */
export function sealBytes(key: Uint8Array, context: string, bytes: Uint8Array, random: Random): Buffer {
  const nonce = random.bytes(NONCE_BYTES)
  const cipher = createCipheriv(ALGORITHM, key, nonce, { authTagLength: TAG_BYTES })
  cipher.setAAD(Buffer.from(context), { plaintextLength: bytes.length })
  const body = Buffer.concat([cipher.update(bytes), cipher.final()])
  return Buffer.concat([Uint8Array.of(FORMAT), nonce, cipher.getAuthTag(), body])
}

/** Returns undefined if the key or the context is wrong, or if the text is damaged or has an unknown format. */
export function openSealed(key: Uint8Array, context: string, sealed: string): string | undefined {
  return openSealedBytes(key, context, Buffer.from(sealed, 'base64'))?.toString('utf8')
}

/** As `openSealed`, for the result of `sealBytes`. */
export function openSealedBytes(key: Uint8Array, context: string, bytes: Uint8Array): Buffer | undefined {
  if (key.length !== SEAL_KEY_BYTES || bytes.length < HEADER_BYTES || bytes[0] !== FORMAT) return undefined
  const body = bytes.subarray(HEADER_BYTES)
  try {
    const nonce = bytes.subarray(1, 1 + NONCE_BYTES)
    const decipher = createDecipheriv(ALGORITHM, key, nonce, { authTagLength: TAG_BYTES })
    decipher.setAAD(Buffer.from(context), { plaintextLength: body.length })
    decipher.setAuthTag(bytes.subarray(1 + NONCE_BYTES, HEADER_BYTES))
    return Buffer.concat([decipher.update(body), decipher.final()])
  } catch {
    return undefined
  }
}
