// Encodes Raft messages as arrays, and decodes and checks received ones. Messages that no correct peer could send are
// refused here, so that a message from the network cannot break an assertion of the core.

import { CodedError } from '../lib/errors.ts'
import { decodeConfState, encodeConfState } from './conf-state-codec.ts'
import { type Entry, type EntryKind, MAX_ENTRY_BYTES, type Message, type RaftId, type RefusalCode } from './types.ts'

type Kind = Message['kind']

/** The position in this list is the code of the kind on the wire, so add new kinds only at the end. */
const KINDS: readonly Kind[] = [
  'append',
  'append-reply',
  'heartbeat',
  'heartbeat-reply',
  'vote',
  'vote-reply',
  'install-snapshot',
  'timeout-now',
  'propose',
  'propose-reply',
  'read-index',
  'read-index-reply',
]
const ENTRY_KINDS: readonly EntryKind[] = ['normal', 'config']
const MAX_LIST = 100_000

export function encodeMessage(message: Message): unknown {
  const head = [KINDS.indexOf(message.kind), message.term]
  switch (message.kind) {
    case 'append': {
      const entries = message.entries.map((entry) => [entry.term, ENTRY_KINDS.indexOf(entry.kind), entry.data])
      return [...head, message.prevIndex, message.prevTerm, message.commit, entries]
    }
    case 'append-reply':
      return [...head, message.index, message.reject, message.hintIndex, message.hintTerm]
    case 'heartbeat':
      return [...head, message.commit, message.readContext]
    case 'heartbeat-reply':
      return [...head, message.readContext]
    case 'vote':
      return [...head, message.pre, message.lastIndex, message.lastTerm, message.transfer]
    case 'vote-reply':
      return [...head, message.pre, message.granted]
    case 'install-snapshot':
      return [...head, message.meta.index, message.meta.term, encodeConfState(message.meta.conf)]
    case 'timeout-now':
      return head
    case 'propose':
      return [...head, message.session, message.requestIds, message.proposals]
    case 'propose-reply':
    case 'read-index-reply':
      return [...head, message.session, message.requestIds, message.index, message.code]
    case 'read-index':
      return [...head, message.session, message.requestIds]
  }
}

/** Encoded size of a message, accurate to a few percent. */
export function messageBytes(message: Message): number {
  const fixed = 64
  switch (message.kind) {
    case 'append':
      return message.entries.reduce((sum, entry) => sum + entry.data.length + 16, fixed)
    case 'propose':
      return message.proposals.reduce((sum, proposal) => sum + proposal.length + 16, fixed)
    case 'propose-reply':
    case 'read-index':
    case 'read-index-reply':
      return fixed + message.requestIds.length * 9
    case 'install-snapshot':
      return fixed + message.meta.conf.members.length * 200
    case 'append-reply':
    case 'heartbeat':
    case 'heartbeat-reply':
    case 'vote':
    case 'vote-reply':
    case 'timeout-now':
      return fixed
  }
}

/** @throws {CodedError} RAFT_MALFORMED */
export function decodeMessage(value: unknown, from: RaftId, to: RaftId): Message {
  if (!Array.isArray(value)) throw malformed('no array')
  const fields = new Fields(value)
  const kind = KINDS[fields.number()]
  const term = fields.number()
  if (kind === undefined) throw malformed('unknown kind')
  switch (kind) {
    case 'append': {
      const prevIndex = fields.number()
      const prevTerm = fields.number()
      const commit = fields.number()
      const entries = decodeEntries(fields.list(), prevIndex, prevTerm, term)
      return { from, to, term, kind, prevIndex, prevTerm, commit, entries }
    }
    case 'append-reply':
      return {
        from,
        to,
        term,
        kind,
        index: fields.number(),
        reject: fields.boolean(),
        hintIndex: fields.number(),
        hintTerm: fields.number(),
      }
    case 'heartbeat':
      return { from, to, term, kind, commit: fields.number(), readContext: fields.number() }
    case 'heartbeat-reply':
      return { from, to, term, kind, readContext: fields.number() }
    case 'vote':
      return {
        from,
        to,
        term,
        kind,
        pre: fields.boolean(),
        lastIndex: fields.number(),
        lastTerm: fields.number(),
        transfer: fields.boolean(),
      }
    case 'vote-reply':
      return { from, to, term, kind, pre: fields.boolean(), granted: fields.boolean() }
    case 'install-snapshot': {
      const index = fields.number()
      return { from, to, term, kind, meta: { index, term: fields.number(), conf: decodeConf(fields.next()) } }
    }
    case 'timeout-now':
      return { from, to, term, kind }
    case 'propose': {
      const session = fields.number()
      const requestIds = fields.numbers()
      const proposals = fields.list().map((data) => decodeData(data))
      if (proposals.length !== requestIds.length) throw malformed(kind)
      return { from, to, term, kind, session, requestIds, proposals }
    }
    case 'propose-reply':
    case 'read-index-reply':
      return {
        from,
        to,
        term,
        kind,
        session: fields.number(),
        requestIds: fields.numbers(),
        index: fields.number(),
        // A newer version may send a refusal code that this version does not know. It is not checked, and counts as an ordinary refusal.
        code: fields.text() as RefusalCode | '',
      }
    case 'read-index':
      return { from, to, term, kind, session: fields.number(), requestIds: fields.numbers() }
  }
}

function decodeEntries(
  list: readonly unknown[],
  prevIndex: number,
  prevTerm: number,
  messageTerm: number,
): readonly Entry[] {
  let index = prevIndex
  let previousTerm = prevTerm
  return list.map((value) => {
    if (!Array.isArray(value)) throw malformed('entry')
    const fields = new Fields(value)
    const term = fields.number()
    const kind = ENTRY_KINDS[fields.number()]
    if (kind === undefined || term < previousTerm || term > messageTerm) throw malformed('entry')
    previousTerm = term
    index++
    return { term, index, kind, data: decodeData(fields.next()) }
  })
}

function decodeData(value: unknown): Uint8Array {
  if (!(value instanceof Uint8Array) || value.length > MAX_ENTRY_BYTES) throw malformed('data')
  return value
}

function decodeConf(value: unknown) {
  try {
    return decodeConfState(value, 'install-snapshot')
  } catch (error) {
    throw malformed('configuration', error)
  }
}

/** Reads the fields of an array one after the other and checks their types. */
class Fields {
  readonly #fields: readonly unknown[]
  #at = 0

  constructor(fields: readonly unknown[]) {
    this.#fields = fields
  }

  next(): unknown {
    return this.#fields[this.#at++]
  }

  number(): number {
    const value = this.next()
    if (!Number.isSafeInteger(value) || (value as number) < 0) throw malformed('number')
    return value as number
  }

  boolean(): boolean {
    const value = this.next()
    if (typeof value !== 'boolean') throw malformed('boolean')
    return value
  }

  text(): string {
    const value = this.next()
    if (typeof value !== 'string' || value.length > 1_000) throw malformed('text')
    return value
  }

  list(): readonly unknown[] {
    const value = this.next()
    if (!Array.isArray(value) || value.length > MAX_LIST) throw malformed('list')
    return value
  }

  numbers(): readonly number[] {
    return this.list().map((value) => {
      if (!Number.isSafeInteger(value) || (value as number) < 0) throw malformed('number')
      return value as number
    })
  }
}

export function malformed(what: string, cause?: unknown): CodedError {
  return new CodedError('RAFT_MALFORMED', `malformed Raft message: ${what}`, cause === undefined ? {} : { cause })
}
