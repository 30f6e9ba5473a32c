// The keys that protect the cluster's state in a repository. Every node can read and write the repository, so the state is encrypted once
// more, with age. Only the user's password opens it, and only managers know the public key, so no worker can read or forge a state.

import { isAgeRecipient } from '../../lib/crypto/age-recipient.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'

export interface StateKeys {
  /** The public key ("age1…"). It is a secret, because whoever knows it can write a state that a recovery accepts. */
  readonly recipient: string
  /** the private key in an age file, as text, which the user's password opens */
  readonly sealedIdentity: string
  /** an age file, encrypted with the user's password, that holds the earlier passwords; these open the earlier states */
  readonly sealedPasswords?: string | undefined
}

/** The files of a state's snapshot: the encrypted backup archive, and `sealedIdentity`. */
export const STATE_FILE = 'state.age'
export const IDENTITY_FILE = 'identity.age'
export const MAX_SEALED_IDENTITY_BYTES = 2048
/** `backup recover` takes about one second for each password that it tries. */
const MAX_EARLIER_PASSWORDS = 20
const MAX_SEALED_PASSWORDS_BYTES = 512 * 1024
const SEALED = /^-----BEGIN AGE ENCRYPTED FILE-----\n[A-Za-z0-9+/=\n]+-----END AGE ENCRYPTED FILE-----\n$/
const IDENTITY = /^AGE-SECRET-KEY-1[02-9AC-HJ-NP-Z]{58}$/

/**
 * Blocks the process for a second or two, and needs 256 MiB meanwhile.
 * @param earlier the former passwords, the last one first
 */
export async function newStateKeys(password: string, earlier: readonly string[] = []): Promise<StateKeys> {
  const { newAgeKey, sealWithPassphrase, toAgeText } = await import('../../lib/crypto/age-file.ts')
  const { identity, recipient } = await newAgeKey()
  const seal = async (text: string): Promise<string> => toAgeText(await sealWithPassphrase(Buffer.from(text), password))
  const kept = [...new Set(earlier)].filter((one) => one !== password).slice(0, MAX_EARLIER_PASSWORDS)
  const sealedIdentity = await seal(`${identity}\n`)
  return { recipient, sealedIdentity, ...(kept.length > 0 && { sealedPasswords: await seal(kept.join('\n')) }) }
}

/** The former passwords, the last one first. None if `backup init` has set another password since they were sealed. */
export async function earlierPasswords(
  { sealedPasswords }: Pick<StateKeys, 'sealedPasswords'>,
  password: string,
): Promise<readonly string[]> {
  if (sealedPasswords === undefined) return []
  const { openWithPassphrase } = await import('../../lib/crypto/age-file.ts')
  try {
    return Buffer.from(await openWithPassphrase(Buffer.from(sealedPasswords), password))
      .toString()
      .split('\n')
  } catch (error) {
    if (errorCode(error) === 'AGE_FILE_CLOSED') return []
    throw error
  }
}

export function isStateKeys(value: unknown): value is StateKeys {
  const {
    recipient,
    sealedIdentity,
    sealedPasswords = sealedIdentity,
  } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (typeof recipient !== 'string' || typeof sealedIdentity !== 'string') return false
  if (typeof sealedPasswords !== 'string' || sealedPasswords.length > MAX_SEALED_PASSWORDS_BYTES) return false
  return (
    isAgeRecipient(recipient) &&
    SEALED.test(sealedPasswords) &&
    sealedIdentity.length <= MAX_SEALED_IDENTITY_BYTES &&
    SEALED.test(sealedIdentity)
  )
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
