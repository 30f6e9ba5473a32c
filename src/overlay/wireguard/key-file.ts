// This node's WireGuard keys. They are created here, readable by root only, and the private keys never leave the node.

import { createPrivateKey, createPublicKey, generateKeyPairSync } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { errorCode } from '../../lib/errors.ts'
import { makeFolderDurably, writeFileDurably } from '../../lib/files/durable-file.ts'
import { setAside } from '../../lib/files/set-aside.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { OwnKey } from './plan.ts'

const KEY_BYTES = 32
/** The PKCS #8 header that precedes the bytes of an X25519 private key (RFC 8410). */
const PKCS8_START = Buffer.from('302e020100300506032b656e04220420', 'hex')

export function makeKey(generation: number): OwnKey {
  const { d = '', x = '' } = generateKeyPairSync('x25519').privateKey.export({ format: 'jwk' })
  const base64 = (url: string) => Buffer.from(url, 'base64url').toString('base64')
  return { generation, publicKey: base64(x), privateKey: base64(d) }
}

/** Returns the keys, newest first; empty: there are none. A damaged file is moved aside: other nodes will accept a new key. */
export async function readKeys(path: string, clock: Clock, log: Log): Promise<readonly OwnKey[]> {
  try {
    const content: unknown = JSON.parse(await readFile(path, 'utf8'))
    if (Array.isArray(content) && content.every(isKey)) return content
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return []
    if (!(error instanceof SyntaxError) && errorCode(error) !== 'EIO') throw error
  }
  log.warn({ folder: await setAside([path], clock.wallMs()) }, 'set aside the damaged keys of encrypted networks')
  return []
}

/** Stores the keys, and syncs the file to disk, since a key that other nodes know must survive a power loss. */
export async function writeKeys(path: string, keys: readonly OwnKey[]): Promise<void> {
  await makeFolderDurably(dirname(path), 0o700)
  await writeFileDurably(path, `${JSON.stringify(keys)}\n`, 0o600)
}

function isKey(value: unknown): value is OwnKey {
  if (typeof value !== 'object' || value === null) return false
  const { generation, publicKey, privateKey } = value as Record<string, unknown>
  return Number.isInteger(generation) && typeof privateKey === 'string' && publicKey === publicKeyOf(privateKey)
}

function publicKeyOf(privateKey: string): string {
  const bytes = Buffer.from(privateKey, 'base64')
  if (bytes.length !== KEY_BYTES) return ''
  const key = createPrivateKey({ key: Buffer.concat([PKCS8_START, bytes]), format: 'der', type: 'pkcs8' })
  return createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(-KEY_BYTES).toString('base64')
}
