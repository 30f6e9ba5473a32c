// The content of a Raft entry: the proposer's time, the transactions, and sometimes the hash of the leader's state
// after an earlier entry. With this hash, the other managers check that their state is the same. Each transaction is
// encoded separately, because its size is checked before it is proposed.

import { formatFor, isKnownFormat, NEWEST_FORMAT } from '../../api/kinds/kinds.ts'
import type { StoreObject } from '../../api/objects.ts'
import { decodeTransient, encode } from '../../lib/encoding/codec.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Change, Transaction } from './types.ts'

const CHANGE_KINDS: readonly string[] = [
  'create',
  'update',
  'remove',
  'task-status',
  'check',
] satisfies Change['kind'][]

/** The hash of the leader's state after the entry at `index`. */
export interface Checkpoint {
  readonly index: number
  readonly hash: string
}

export interface StoreEntry {
  readonly wallMs: number
  readonly checkpoint: Checkpoint | undefined
  readonly transactions: readonly Transaction[]
}

/**
 * Stores the base64 payloads of secrets and configs as bytes, which need a quarter less space, so that a config of the maximum size (1000
 * KiB) fits into one entry.
 */
function packObject(object: StoreObject): unknown {
  if ((object.kind !== 'secret' && object.kind !== 'config') || object.spec.Data === undefined) return object
  return { ...object, spec: { ...object.spec, Data: Buffer.from(object.spec.Data, 'base64') } }
}

/** Turns the payload into text again, so that the stored object does not keep the entry's bytes in memory. */
function unpackObject(object: StoreObject): StoreObject {
  if (object.kind !== 'secret' && object.kind !== 'config') return object
  const data: unknown = object.spec.Data
  if (!(data instanceof Uint8Array)) return object
  const text = Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString('base64')
  return { ...object, spec: { ...object.spec, Data: text } }
}

export function encodeObject(object: StoreObject): Uint8Array {
  return encode(packObject(object))
}

export function decodeObject(bytes: Uint8Array): StoreObject {
  return unpackObject(decodeTransient(bytes) as StoreObject)
}

/** Applies `convert` to the change's object. The change is copied only if `convert` returns another object. */
function withObject(change: Change, convert: (object: StoreObject) => unknown): Change {
  if (change.kind !== 'create' && change.kind !== 'update') return change
  const object = convert(change.object) as StoreObject
  return object === change.object ? change : { ...change, object }
}

export function encodeTransaction(transaction: Transaction): Uint8Array {
  return encode(transaction.map((change) => withObject(change, packObject)))
}

function decodeTransaction(bytes: Uint8Array): Transaction {
  const changes = decodeTransient(bytes) as readonly Change[]
  return changes.map((change) => {
    if (!CHANGE_KINDS.includes(change.kind)) throw unknownEntry(`a change '${String(change.kind)}'`)
    return withObject(change, unpackObject)
  })
}

/** The oldest format of entries that can carry the transaction. */
export function formatOf(transaction: Transaction): number {
  return formatFor(
    transaction.map((change) =>
      'object' in change ? change.object : { kind: 'objectKind' in change ? change.objectKind : 'task' },
    ),
  )
}

export function encodeEntry(
  wallMs: number,
  checkpoint: Checkpoint | undefined,
  transactions: readonly Uint8Array[],
  format: number = NEWEST_FORMAT,
): Uint8Array {
  return encode([format, wallMs, checkpoint ? [checkpoint.index, checkpoint.hash] : null, transactions])
}

/**
 * @throws {CodedError} ENTRY_UNKNOWN if a newer version of swarmd wrote the entry. This manager must then stop, because its state would
 *   differ from the state of the other managers.
 */
export function decodeEntry(data: Uint8Array): StoreEntry {
  const [format, wallMs, checkpoint, transactions] = decodeTransient(data) as readonly [
    number,
    number,
    readonly [number, string] | null,
    readonly Uint8Array[],
  ]
  if (!isKnownFormat(format)) throw unknownEntry(`an entry of format ${String(format)}`)
  return {
    wallMs,
    checkpoint: checkpoint ? { index: checkpoint[0], hash: checkpoint[1] } : undefined,
    transactions: transactions.map(decodeTransaction),
  }
}

function unknownEntry(what: string): CodedError {
  return new CodedError(
    'ENTRY_UNKNOWN',
    `the cluster's log holds ${what} that this version of swarmd does not know: upgrade swarmd on this node`,
  )
}
