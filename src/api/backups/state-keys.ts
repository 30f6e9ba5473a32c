// The keys that protect the cluster's state in a repository. Every node can read and write the repository, so the state is encrypted once
// more, with age. Only the user's password opens it, and only managers know the public key, so no worker can read or forge a state.

import { isAgeRecipient } from '../../lib/crypto/age-recipient.ts'
import { CodedError } from '../../lib/errors.ts'

export interface StateKeys {
  /** The public key ("age1…"). It is a secret, because whoever knows it can write a state that a recovery accepts. */
  readonly recipient: string
  /** the private key in an age file, as text, which the user's password opens */
  readonly sealedIdentity: string
}

/** The files of a state's snapshot: the encrypted backup archive, and `sealedIdentity`. */
export const STATE_FILE = 'state.age'
export const IDENTITY_FILE = 'identity.age'
export const MAX_SEALED_IDENTITY_BYTES = 2048
const SEALED = /^-----BEGIN AGE ENCRYPTED FILE-----\n[A-Za-z0-9+/=\n]+-----END AGE ENCRYPTED FILE-----\n$/
const IDENTITY = /^AGE-SECRET-KEY-1[02-9AC-HJ-NP-Z]{58}$/

/** Blocks the process for about a second, and needs 256 MiB meanwhile. */
export async function newStateKeys(password: string): Promise<StateKeys> {
  const { newAgeKey, sealWithPassphrase, toAgeText } = await import('../../lib/crypto/age-file.ts')
  const { identity, recipient } = await newAgeKey()
  return { recipient, sealedIdentity: toAgeText(await sealWithPassphrase(Buffer.from(`${identity}\n`), password)) }
}

export function isStateKeys(value: unknown): value is StateKeys {
  const { recipient, sealedIdentity } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (typeof recipient !== 'string' || typeof sealedIdentity !== 'string') return false
  return isAgeRecipient(recipient) && sealedIdentity.length <= MAX_SEALED_IDENTITY_BYTES && SEALED.test(sealedIdentity)
}

/**
 * Returns the private key that opens the states. It takes as long as `newStateKeys`.
 * @throws {CodedError} AGE_FILE_CLOSED, AGE_FILE_DAMAGED
 */
export async function openStateIdentity(sealedIdentity: string, password: string): Promise<string> {
  const { openWithPassphrase } = await import('../../lib/crypto/age-file.ts')
  const identity = Buffer.from(await openWithPassphrase(Buffer.from(sealedIdentity), password))
    .toString()
    .trim()
  if (IDENTITY.test(identity)) return identity
  throw new CodedError('AGE_FILE_DAMAGED', 'the file does not contain a private key')
}
