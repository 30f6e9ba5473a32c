// The key with which users unlock a restarted manager if autolock is on, in Swarm's text format `SWMKEY-1-<base64>`.

import { SEAL_KEY_BYTES } from '../../lib/crypto/key-seal.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'

const PREFIX = 'SWMKEY-1-'

/** A new random key in base64, as `Cluster.unlockKey` stores it. */
export function newUnlockKey(random: Random): string {
  return Buffer.from(random.bytes(SEAL_KEY_BYTES)).toString('base64')
}

/** The stored key in the text format for users; empty if there is no key. */
export function showUnlockKey(stored: string): string {
  return stored === '' ? '' : `${PREFIX}${stored.replace(/=+$/, '')}`
}

/** Decodes the stored unlock key; undefined if autolock is off. */
export function unlockKeyBytes(stored: string | undefined): Uint8Array | undefined {
  return stored ? Buffer.from(stored, 'base64') : undefined
}

/** @throws {CodedError} INVALID_PARAMETER; the message never contains the key */
export function parseUnlockKey(text: string): Uint8Array {
  const match = /^SWMKEY-1-([A-Za-z0-9+/]+)$/.exec(text)
  if (!match) throw new CodedError('INVALID_PARAMETER', 'invalid key string')
  return Buffer.from(match[1]!, 'base64')
}
