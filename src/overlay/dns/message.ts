// Parses and encodes DNS messages (RFC 1035, and EDNS of RFC 6891). Written by hand for speed, since the name
// server runs in the same thread as the rest of the data plane. Functions that parse received messages never throw.

import type { IpAddress } from '../../lib/ip/cidr.ts'
import { lowerAscii } from '../records/name-key.ts'

export const TYPE = { A: 1, CNAME: 5, SOA: 6, PTR: 12, MX: 15, AAAA: 28, OPT: 41, ANY: 255 } as const
export const RCODE = { NOERROR: 0, FORMERR: 1, SERVFAIL: 2, NXDOMAIN: 3, NOTIMP: 4, REFUSED: 5, BADVERS: 16 } as const
export const CLASS_IN = 1
export const CLASS_ANY = 255

const HEADER_BYTES = 12
/** Longest UDP message that a client without EDNS accepts. */
const PLAIN_UDP_BYTES = 512
/** Longest UDP message that we send, and that others may send to us. It is short enough to avoid fragmentation. */
const UDP_BYTES_MAX = 1232
export const MESSAGE_BYTES_MAX = 0xffff

const FLAG = { QR: 0x8000, AA: 0x0400, TC: 0x0200, RD: 0x0100, RA: 0x0080, CD: 0x0010 } as const
const OPCODE_MASK = 0x7800
const NAME_BYTES_MAX = 255
const LABEL_BYTES_MAX = 63
/** Compression pointer to the name in the question section, which directly follows the header. */
const QUESTION_POINTER = 0xc000 | HEADER_BYTES

export interface Edns {
  /** Longest message that the client accepts over UDP. */
  readonly udpBytes: number
  readonly version: number
  readonly dnssecOk: boolean
}

export interface Query {
  readonly id: number
  readonly flags: number
  /** The queried name, in lower case and without a final dot. Each byte is one character, and a dot within a label is written as `\.`. */
  readonly name: string
  readonly type: number
  readonly class: number
  /** Offset in the message at which the question section ends. */
  readonly questionEnd: number
  readonly edns: Edns | undefined
}

export type Parsed =
  | { readonly kind: 'query'; readonly query: Query }
  /** An invalid query, which is answered with the error `rcode`. `questionEnd` is 0 if the question section cannot be parsed. */
  | { readonly kind: 'fault'; readonly rcode: number; readonly questionEnd: number }
  | { readonly kind: 'response' }
  /** The message is too short to be answered. */
  | { readonly kind: 'noise' }

export function parseMessage(message: Buffer): Parsed {
  if (message.length < HEADER_BYTES) return { kind: 'noise' }
  const flags = message.readUInt16BE(2)
  if ((flags & FLAG.QR) !== 0) return { kind: 'response' }
  if ((flags & OPCODE_MASK) !== 0) return { kind: 'fault', rcode: RCODE.NOTIMP, questionEnd: 0 }
  const question = message.readUInt16BE(4) === 1 ? readQuestion(message) : undefined
  if (!question) return { kind: 'fault', rcode: RCODE.FORMERR, questionEnd: 0 }
  const edns = message.readUInt16BE(10) === 0 ? undefined : readEdns(message, question.end)
  if (edns === 'malformed' || message.readUInt16BE(6) !== 0) {
    return { kind: 'fault', rcode: RCODE.FORMERR, questionEnd: question.end }
  }
  const { name, type, class: class_, end } = question
  return {
    kind: 'query',
    query: { id: message.readUInt16BE(0), flags, name, type, class: class_, questionEnd: end, edns },
  }
}

export interface Question {
  readonly name: string
  readonly type: number
  readonly class: number
  readonly end: number
}

/** Returns the first entry of the question section; `undefined` if it is missing or malformed, or if its name is compressed. */
export function readQuestion(message: Buffer): Question | undefined {
  let at = HEADER_BYTES
  let name = ''
  for (;;) {
    const length = message[at]
    if (length === undefined || length > LABEL_BYTES_MAX) return undefined
    at++
    if (length === 0) break
    const end = at + length
    if (end - HEADER_BYTES >= NAME_BYTES_MAX || end > message.length) return undefined
    const label = message.toString('latin1', at, end)
    const escaped = label.includes('.') ? label.replaceAll('.', '\\.') : label
    name = name === '' ? escaped : `${name}.${escaped}`
    at = end
  }
  if (at + 4 > message.length) return undefined
  return { name: lowerAscii(name), type: message.readUInt16BE(at), class: message.readUInt16BE(at + 2), end: at + 4 }
}

interface RecordPosition {
  readonly at: number
  readonly type: number
  readonly dataEnd: number
}

/** Returns the offset after a name, which may be compressed; `undefined` if the name is malformed or exceeds the message. */
function skipName(message: Buffer, from: number): number | undefined {
  let at = from
  for (;;) {
    const length = message[at]
    if (length === undefined) return undefined
    if (length === 0) return at + 1
    if (length >= 0xc0) return at + 2
    if (length > LABEL_BYTES_MAX) return undefined
    at += length + 1
  }
}

function recordAt(message: Buffer, from: number): RecordPosition | undefined {
  const at = skipName(message, from)
  if (at === undefined || at + 10 > message.length) return undefined
  const dataEnd = at + 10 + message.readUInt16BE(at + 8)
  return dataEnd > message.length ? undefined : { at, type: message.readUInt16BE(at), dataEnd }
}

function readEdns(message: Buffer, from: number): Edns | undefined | 'malformed' {
  const others = message.readUInt16BE(6) + message.readUInt16BE(8)
  const count = others + message.readUInt16BE(10)
  let edns: Edns | undefined
  let at = from
  for (let index = 0; index < count; index++) {
    const record = recordAt(message, at)
    if (!record) return 'malformed'
    if (record.type === TYPE.OPT) {
      if (edns || index < others || record.at !== at + 1) return 'malformed'
      edns = {
        udpBytes: message.readUInt16BE(record.at + 2),
        version: message[record.at + 5]!,
        dnssecOk: (message[record.at + 6]! & 0x80) !== 0,
      }
    }
    at = record.dataEnd
  }
  return edns
}

export function udpLimit({ edns }: Query): number {
  return edns ? Math.min(Math.max(edns.udpBytes, PLAIN_UDP_BYTES), UDP_BYTES_MAX) : PLAIN_UDP_BYTES
}

const OPT_BYTES = 11

function writeOpt(out: Buffer, at: number, edns: Edns, rcode: number): void {
  out[at] = 0
  out.writeUInt16BE(TYPE.OPT, at + 1)
  out.writeUInt16BE(UDP_BYTES_MAX, at + 3)
  out[at + 5] = rcode >> 4
  out[at + 6] = 0 // version
  out.writeUInt16BE(edns.dnssecOk ? 0x8000 : 0, at + 7)
  out.writeUInt16BE(0, at + 9)
}

/** Encodes a record whose name is the name in the question section. */
export function encodeRecord(type: number, ttlSeconds: number, data: Uint8Array): Buffer {
  const record = Buffer.allocUnsafe(12 + data.length)
  record.writeUInt16BE(QUESTION_POINTER, 0)
  record.writeUInt16BE(type, 2)
  record.writeUInt16BE(CLASS_IN, 4)
  record.writeUInt32BE(ttlSeconds, 6)
  record.writeUInt16BE(data.length, 10)
  record.set(data, 12)
  return record
}

/**
 * Encodes a CNAME record for the question's name, followed by `records` as those of the canonical name. The CNAME must be the reply's first
 * record, because the others point to the name in it.
 */
export function encodeAliased({ questionEnd }: Query, cname: Buffer, records: readonly Buffer[]): readonly Buffer[] {
  const renamed = records.map((record) => Buffer.from(record))
  for (const record of renamed) record.writeUInt16BE(0xc000 | (questionEnd + 12), 0)
  return [cname, ...renamed]
}

/** Encodes a name in DNS wire format. Returns `undefined` if a label is empty or too long, or if the whole name is too long. */
export function encodeName(name: string): Buffer | undefined {
  const labels = name.split('.').map((label) => Buffer.from(label, 'utf8'))
  if (labels.some(({ length }) => length === 0 || length > LABEL_BYTES_MAX)) return undefined
  const encoded = Buffer.concat([...labels.flatMap((label) => [Buffer.of(label.length), label]), Buffer.of(0)])
  return encoded.length > NAME_BYTES_MAX ? undefined : encoded
}

/** Data of an SOA record with empty names. All its times are 0, so that clients do not cache negative answers (RFC 2308). */
const SOA_DATA = new Uint8Array(22)
const SOA = encodeRecord(TYPE.SOA, 0, SOA_DATA)

export interface Reply {
  readonly rcode: number
  /** The answer's records, from `encodeRecord`. The answer starts with the record at index `first`, and wraps around at the end. */
  readonly records: readonly Buffer[]
  readonly first: number
  /** Sets the flag AA: the name belongs to the cluster. */
  readonly authoritative: boolean
  /** Sets the flag RA: this client's queries for names outside the cluster are forwarded. */
  readonly recursion: boolean
}

/**
 * @param limitBytes longest message that the client accepts. Records that do not fit are left out, and the flag
 * TC tells the client to repeat the query over TCP.
 */
export function encodeReply(message: Buffer, query: Query, reply: Reply, limitBytes: number): Buffer {
  const { records, authoritative, rcode } = reply
  const { questionEnd, edns } = query
  const room = limitBytes - questionEnd - (edns ? OPT_BYTES : 0)
  let count = 0
  let bytes = 0
  const total = records.length
  while (count < total) {
    const next = records[(reply.first + count) % total]!.length
    if (bytes + next > room) break
    bytes += next
    count++
  }
  const negative = authoritative && total === 0 && SOA.length <= room
  const out = Buffer.allocUnsafe(questionEnd + bytes + (negative ? SOA.length : 0) + (edns ? OPT_BYTES : 0))
  message.copy(out, 0, 0, questionEnd)
  const truncated = count < total
  writeFlags(out, query.flags, {
    flags: (authoritative ? FLAG.AA : 0) | (truncated ? FLAG.TC : 0) | (reply.recursion ? FLAG.RA : 0),
    rcode,
  })
  writeCounts(out, { questions: 1, answers: count, authorities: negative ? 1 : 0, additional: edns ? 1 : 0 })
  let at = questionEnd
  for (let index = 0; index < count; index++) {
    const record = records[(reply.first + index) % total]!
    record.copy(out, at)
    at += record.length
  }
  if (negative) {
    SOA.copy(out, at)
    // In an NXDOMAIN answer, the SOA record cannot belong to the queried name, which does not exist. It gets the name of the parent domain
    // instead: its compression pointer is moved past the first label of the question.
    if (rcode === RCODE.NXDOMAIN) out[at + 1] = HEADER_BYTES + 1 + message[HEADER_BYTES]!
    at += SOA.length
  }
  if (edns) writeOpt(out, at, edns, rcode)
  return out
}

/** Encodes an error answer to a message that could not be parsed: the header, and the question section if it is valid. */
export function encodeFault(message: Buffer, rcode: number, questionEnd: number): Buffer {
  const out = Buffer.alloc(Math.max(questionEnd, HEADER_BYTES))
  message.copy(out, 0, 0, out.length)
  writeFlags(out, message.readUInt16BE(2), { flags: 0, rcode })
  writeCounts(out, { questions: questionEnd > 0 ? 1 : 0, answers: 0, authorities: 0, additional: 0 })
  return out
}

function writeFlags(out: Buffer, asked: number, { flags, rcode }: { flags: number; rcode: number }): void {
  out.writeUInt16BE(FLAG.QR | (asked & (OPCODE_MASK | FLAG.RD | FLAG.CD)) | flags | (rcode & 15), 2)
}

function writeCounts(
  out: Buffer,
  counts: { questions: number; answers: number; authorities: number; additional: number },
): void {
  out.writeUInt16BE(counts.questions, 4)
  out.writeUInt16BE(counts.answers, 6)
  out.writeUInt16BE(counts.authorities, 8)
  out.writeUInt16BE(counts.additional, 10)
}

/** Encodes a query to a name server. Of the client's EDNS options only the DNSSEC flag is kept. */
export function encodeForward(query: Query, message: Buffer, id: number): Buffer {
  const { questionEnd, edns } = query
  const out = Buffer.alloc(questionEnd + (edns ? OPT_BYTES : 0))
  message.copy(out, 0, 0, questionEnd)
  out.writeUInt16BE(id, 0)
  out.writeUInt16BE(query.flags & (FLAG.RD | FLAG.CD | 0x0020), 2)
  writeCounts(out, { questions: 1, answers: 0, authorities: 0, additional: edns ? 1 : 0 })
  if (edns) writeOpt(out, questionEnd, edns, 0)
  return out
}

/** Makes a query of this server's own; `undefined` if the name is invalid. */
export function encodeQuery(
  name: string,
  type: number,
): { readonly query: Query; readonly message: Buffer } | undefined {
  const encoded = encodeName(name)
  if (!encoded) return undefined
  const questionEnd = HEADER_BYTES + encoded.length + 4
  const message = Buffer.alloc(questionEnd)
  message.set(encoded, HEADER_BYTES)
  message.writeUInt16BE(type, questionEnd - 4)
  message.writeUInt16BE(CLASS_IN, questionEnd - 2)
  return { query: { id: 0, flags: FLAG.RD, name, type, class: CLASS_IN, questionEnd, edns: undefined }, message }
}

export interface Response {
  readonly message: Buffer
  readonly rcode: number
  readonly truncated: boolean
  /** Offsets in `message` of each record's time to live. */
  readonly ttlOffsets: readonly number[]
  /** How long the response may be cached; 0: not at all. */
  readonly ttlSeconds: number
}

/** Parses a name server's answer; `undefined` if it is malformed or does not belong to `query` and `id`. */
export function readResponse(message: Buffer, query: Query, id: number): Response | undefined {
  if (message.length < HEADER_BYTES || message.readUInt16BE(0) !== id) return undefined
  const flags = message.readUInt16BE(2)
  if ((flags & FLAG.QR) === 0 || (flags & OPCODE_MASK) !== 0 || message.readUInt16BE(4) !== 1) return undefined
  const question = readQuestion(message)
  if (question?.name !== query.name || question.type !== query.type || question.class !== query.class) return undefined
  const rcode = flags & 15
  if ((flags & FLAG.TC) !== 0) return { message, rcode, truncated: true, ttlOffsets: [], ttlSeconds: 0 }
  const answers = message.readUInt16BE(6)
  const authorities = message.readUInt16BE(8)
  const count = answers + authorities + message.readUInt16BE(10)
  const ttlOffsets: number[] = []
  let ttlSeconds = Number.POSITIVE_INFINITY
  let negativeSeconds = 0
  let at = question.end
  for (let index = 0; index < count; index++) {
    const record = recordAt(message, at)
    if (!record) return undefined
    at = record.dataEnd
    if (record.type === TYPE.OPT) continue
    ttlOffsets.push(record.at + 4)
    const ttl = message.readUInt32BE(record.at + 4)
    ttlSeconds = Math.min(ttlSeconds, ttl)
    // RFC 2308: the last field of the SOA record limits how long a negative answer may be cached
    const isSoa = record.type === TYPE.SOA && index >= answers && index < answers + authorities
    if (isSoa && record.dataEnd - record.at >= 10 + 22) {
      negativeSeconds = Math.min(ttl, message.readUInt32BE(record.dataEnd - 4))
    }
  }
  const positive = rcode === RCODE.NOERROR && answers > 0
  const negative = (rcode === RCODE.NOERROR || rcode === RCODE.NXDOMAIN) && !positive
  const kept = positive ? ttlSeconds : negative ? Math.min(negativeSeconds, ttlSeconds) : 0
  return { message, rcode, truncated: false, ttlOffsets, ttlSeconds: Number.isFinite(kept) ? kept : 0 }
}

/** The addresses in the answer to a query of type A or AAAA, and the shortest time to live on the way to them. */
export function addressesIn(
  { message }: Response,
  { type, questionEnd }: Query,
): { readonly addresses: readonly IpAddress[]; readonly ttlSeconds: number } {
  const [family, bytes] = type === TYPE.A ? ([4, 4] as const) : ([6, 16] as const)
  const addresses: IpAddress[] = []
  let ttlSeconds = Number.POSITIVE_INFINITY
  let at = questionEnd
  for (let index = 0; index < message.readUInt16BE(6); index++) {
    const record = recordAt(message, at)
    if (!record) break
    at = record.dataEnd
    ttlSeconds = Math.min(ttlSeconds, message.readUInt32BE(record.at + 4))
    if (record.type === type && at - record.at === 10 + bytes)
      addresses.push({ family, value: BigInt(`0x${message.toString('hex', at - bytes, at)}`) })
  }
  return { addresses, ttlSeconds }
}

/**
 * Turns a name server's answer into one for the client: with the client's query id and spelling of the name, and with
 * times to live reduced by the answer's age. If the answer is longer than `limitBytes`, the client gets the records that fit
 * and the flag TC, which tells it to repeat the query over TCP. Some cannot, such as musl before 1.2.4, and use these records.
 */
export function encodeForwarded(
  response: Response,
  asked: { readonly query: Query; readonly message: Buffer },
  options: { readonly ageSeconds: number; readonly limitBytes: number },
): Buffer {
  const { query, message } = asked
  const aged = Buffer.from(response.message)
  message.copy(aged, 0, 0, 2)
  message.copy(aged, HEADER_BYTES, HEADER_BYTES, query.questionEnd)
  for (const offset of response.ttlOffsets) {
    aged.writeUInt32BE(Math.max(0, aged.readUInt32BE(offset) - options.ageSeconds), offset)
  }
  return aged.length > options.limitBytes || response.truncated ? truncate(aged, query, options.limitBytes) : aged
}

/** Keeps the first whole records of the answer section. Their compressed names stay valid, because these point backwards. */
function truncate(message: Buffer, { questionEnd, edns }: Query, limitBytes: number): Buffer {
  const optBytes = edns ? OPT_BYTES : 0
  let end = questionEnd
  let answers = 0
  for (; answers < message.readUInt16BE(6); answers++) {
    const record = recordAt(message, end)
    if (!record || record.dataEnd + optBytes > limitBytes) break
    end = record.dataEnd
  }
  const out = Buffer.alloc(end + optBytes)
  message.copy(out, 0, 0, end)
  out.writeUInt16BE(message.readUInt16BE(2) | FLAG.TC, 2)
  writeCounts(out, { questions: 1, answers, authorities: 0, additional: edns ? 1 : 0 })
  if (edns) writeOpt(out, end, edns, 0)
  return out
}
