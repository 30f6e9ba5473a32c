// Encrypts files that contain secrets and leave the cluster, such as backups. The format is age (age-encryption.org), so that the program
// "age" can open them too.

import { armor, Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from 'age-encryption'
import { CodedError, errorMessage } from '../errors.ts'
import { type Clock, sleep } from '../time/clock.ts'

/** chunk size of the age format */
const SLICE_BYTES = 64 * 1024
const ARMOR_START = '-----BEGIN AGE ENCRYPTED FILE-----'

/**
 * Encrypts with a passphrase. This blocks the process for about a second. It is slow on purpose, because an attacker
 * then needs as long for each guess.
 * @returns the encrypted file, some hundred bytes longer than `plain`; `toAgeText` turns it into text
 */
export async function sealWithPassphrase(plain: Uint8Array, passphrase: string): Promise<Uint8Array> {
  const encrypter = new Encrypter()
  encrypter.setPassphrase(passphrase)
  return await encrypter.encrypt(plain)
}

/** Encrypts for a public key ("age1…"). A megabyte takes 70 ms, so this yields to the event loop about every 5 ms. */
export async function sealInSlices(plain: Uint8Array, recipient: string, clock: Clock): Promise<Buffer> {
  const encrypter = new Encrypter()
  encrypter.addRecipient(recipient)
  let at = 0
  const source = new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      await sleep(clock, 0)
      controller.enqueue(plain.subarray(at, at + SLICE_BYTES))
      at += SLICE_BYTES
      if (at >= plain.byteLength) controller.close()
    },
  })
  const sealed: Uint8Array[] = []
  for await (const chunk of await encrypter.encrypt(source)) sealed.push(chunk)
  return Buffer.concat(sealed)
}

/**
 * Decrypts an age file.
 * @param sealed the file in its binary or its text form
 * @param key the passphrase, or the private key ("AGE-SECRET-KEY-1…")
 * @throws {CodedError} AGE_FILE_CLOSED if the key does not open the file; AGE_FILE_DAMAGED if the file is incomplete or not an age file
 */
export async function openAgeFile(sealed: Uint8Array, key: string): Promise<Uint8Array> {
  if (!/^AGE-SECRET-KEY-/i.test(key.trim())) return await openWithPassphrase(sealed, key)
  const decrypter = new Decrypter()
  decrypter.addIdentity(key.trim().toUpperCase())
  return await decrypt(decrypter, sealed)
}

/** Like `openAgeFile`, but also for a passphrase that looks like a private key. */
export function openWithPassphrase(sealed: Uint8Array, passphrase: string): Promise<Uint8Array> {
  const decrypter = new Decrypter()
  decrypter.addPassphrase(passphrase)
  return decrypt(decrypter, sealed)
}

async function decrypt(decrypter: Decrypter, sealed: Uint8Array): Promise<Uint8Array> {
  try {
    const text = Buffer.from(sealed.subarray(0, 1_024)).toString('latin1').trimStart()
    return await decrypter.decrypt(text.startsWith(ARMOR_START) ? armor.decode(Buffer.from(sealed).toString()) : sealed)
  } catch (error) {
    const message = errorMessage(error)
    if (message.startsWith('no identity matched')) {
      throw new CodedError('AGE_FILE_CLOSED', 'the passphrase or key does not open this file', { cause: error })
    }
    throw new CodedError('AGE_FILE_DAMAGED', `the file is damaged or incomplete: ${message}`, { cause: error })
  }
}

/** A new key pair: `identity` opens what was encrypted for `recipient`. */
export async function newAgeKey(): Promise<{ readonly identity: string; readonly recipient: string }> {
  const identity = await generateX25519Identity()
  return { identity, recipient: await identityToRecipient(identity) }
}

/** Turns an encrypted file into ASCII text, for people who copy and paste it. */
export function toAgeText(sealed: Uint8Array): string {
  return armor.encode(sealed)
}
