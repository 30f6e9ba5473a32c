// The datagrams that nodes exchange to find faults. A probe is sent back unchanged by the peer's kernel. A notice is read by
// the peer's swarmd-net, which also answers a trial.

import { tryJson } from '../../lib/encoding/try-json.ts'
import { type Connection, isConnection } from '../rules/open-connections.ts'

export interface Echo {
  readonly kind: 'echo'
  /** `Peer.number` of the probed node */
  readonly nodeNumber: number
  readonly encrypted: boolean
  /** size of the IP packet */
  readonly bytes: number
}

export interface Notice {
  readonly kind: 'notice'
  readonly nodeId: string
  /** All of the sender's tasks that are gone or have failed, although the sender's or the receiver's records still say `serving`. */
  readonly deadTaskIds: readonly string[]
  /** Numbers of nodes that have just stopped answering the sender. The receiver probes them itself. */
  readonly suspects: readonly number[]
  /** True if the sender lists some of the receiver's tasks as dead, and asks the receiver for its current list of dead tasks. */
  readonly asks: boolean
  /** The receiver's tasks that serve according to the sender's records. The receiver answers if one of them is gone. */
  readonly servingTaskIds?: readonly string[] | undefined
  /** Connections that the sender has ended while the receiver was silent, as the receiver's tasks see them. */
  readonly ended?: readonly Connection[] | undefined
}

export interface Trial {
  readonly isAnswer: boolean
  /** `Peer.number` of the sender */
  readonly nodeNumber: number
  /** size of the IP packet */
  readonly bytes: number
}

/** Maximum length of a list in a notice. */
export const LISTED_MAX = 1_000

const PROBE = 1
const NOTICE = 2
const TRIAL = 3
const PROBE_BYTES = 4
/** Size of the IPv4 and UDP headers. */
const HEADER_BYTES = 28

export function encodeProbe({ nodeNumber, encrypted, bytes }: Omit<Echo, 'kind'>): Buffer {
  return padded(PROBE, encrypted, nodeNumber, bytes)
}

export function encodeTrial({ isAnswer, nodeNumber, bytes }: Trial): Buffer {
  return padded(TRIAL, isAnswer, nodeNumber, bytes)
}

/** undefined for any other datagram */
export function parseTrial(datagram: Buffer): Trial | undefined {
  if (datagram[0] !== TRIAL || datagram.length < PROBE_BYTES) return undefined
  return { isAnswer: datagram[1] === 1, nodeNumber: datagram.readUInt16BE(2), bytes: datagram.length + HEADER_BYTES }
}

function padded(kind: number, flag: boolean, nodeNumber: number, bytes: number): Buffer {
  const datagram = Buffer.alloc(Math.max(PROBE_BYTES, bytes - HEADER_BYTES))
  datagram[0] = kind
  datagram[1] = Number(flag)
  datagram.writeUInt16BE(nodeNumber, 2)
  return datagram
}

export function encodeNotice(notice: Omit<Notice, 'kind'>): Buffer {
  return Buffer.concat([Buffer.of(NOTICE), Buffer.from(JSON.stringify(notice))])
}

/** Parses an echoed probe or a notice; `undefined` if the datagram is malformed, or of a later version. Never throws. */
export function parseDatagram(datagram: Buffer): Echo | Notice | undefined {
  if (datagram[0] === NOTICE) return parseNotice(datagram.toString('utf8', 1))
  if (datagram[0] !== PROBE || datagram.length < PROBE_BYTES) return undefined
  const bytes = datagram.length + HEADER_BYTES
  return { kind: 'echo', nodeNumber: datagram.readUInt16BE(2), encrypted: datagram[1] === 1, bytes }
}

function parseNotice(text: string): Notice | undefined {
  const { nodeId, deadTaskIds, suspects, asks, servingTaskIds, ended } = (tryJson(text) ?? {}) as Notice
  const isValid = typeof nodeId === 'string' && isListOf('string', deadTaskIds) && isListOf('number', suspects)
  if (!isValid || (servingTaskIds !== undefined && !isListOf('string', servingTaskIds))) return undefined
  if (ended !== undefined && !(isListOf('object', ended) && ended.every(isConnection))) return undefined
  return {
    kind: 'notice',
    nodeId,
    deadTaskIds,
    suspects,
    asks: Boolean(asks),
    ...(servingTaskIds && { servingTaskIds }),
    ...(ended && { ended }),
  }
}

function isListOf(type: 'string' | 'number' | 'object', value: unknown): boolean {
  return Array.isArray(value) && value.length <= LISTED_MAX && value.every((one) => typeof one === type)
}
