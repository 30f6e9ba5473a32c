/**
 * The part of gRPC and HTTP/2 (RFC 9113) that the load generator needs: small calls of one method, one at a time. Node's
 * own HTTP/2 client would take more processor time from etcd than the generator's HTTP/1 client takes from swarmd.
 */
import type { Socket } from 'node:net'
import type { Answer, Wire } from '../wire.ts'

const TYPE = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 } as const
const FLAG = { endStream: 1, ack: 1, endHeaders: 4 } as const
const HEAD_BYTES = 9
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
const ONE_GIB = Buffer.of(0x40, 0, 0, 0)
/** HPACK (RFC 7541): a header that the server remembers, a reference to one, and the number of the newest. */
const HPACK = { remember: 0x40, indexed: 0x80, newest: 62 } as const

function frame(type: number, flags: number, stream: number, payload: Buffer = Buffer.alloc(0)): Buffer {
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + payload.length)
  bytes.writeUIntBE(payload.length, 0, 3)
  bytes[3] = type
  bytes[4] = flags
  bytes.writeUInt32BE(stream, 5)
  payload.copy(bytes, HEAD_BYTES)
  return bytes
}

/** Adds gRPC's prefix to a protobuf message. */
export function grpcMessage(protobuf: Buffer): Buffer {
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(protobuf.length, 1)
  return Buffer.concat([prefix, protobuf])
}

export class GrpcWire implements Wire {
  readonly #socket: Socket
  readonly #firstHeaders: Buffer
  readonly #laterHeaders: Buffer
  #stream = -1
  #unread: Buffer = Buffer.alloc(0)
  #reply: Buffer | undefined

  constructor(socket: Socket, path: string) {
    const headers = Object.entries({
      ...{ ':method': 'POST', ':scheme': 'http', ':path': path, ':authority': 'bench' },
      ...{ 'content-type': 'application/grpc', te: 'trailers' },
    })
    const counted = (text: string): number[] => [text.length, ...Buffer.from(text)]
    this.#firstHeaders = Buffer.from(headers.flatMap((header) => [HPACK.remember, ...header.flatMap(counted)]))
    this.#laterHeaders = Buffer.from(headers.map((_, at) => HPACK.indexed | (HPACK.newest + at)).reverse())
    this.#socket = socket
    socket.write(Buffer.concat([PREFACE, frame(TYPE.settings, 0, 0), frame(TYPE.windowUpdate, 0, 0, ONE_GIB)]))
  }

  send(message: Buffer): void {
    this.#stream += 2
    this.#reply = undefined
    const headers = this.#stream === 1 ? this.#firstHeaders : this.#laterHeaders
    const head = frame(TYPE.headers, FLAG.endHeaders, this.#stream, headers)
    this.#socket.write(Buffer.concat([head, frame(TYPE.data, FLAG.endStream, this.#stream, message)]))
  }

  push(chunk: Buffer): Answer | undefined {
    let answer: Answer | undefined
    let bytes = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk])
    while (bytes.length >= HEAD_BYTES) {
      const end = HEAD_BYTES + bytes.readUIntBE(0, 3)
      if (bytes.length < end) break
      answer = this.#read(bytes.subarray(0, end)) ?? answer
      bytes = bytes.subarray(end)
    }
    this.#unread = bytes
    return answer
  }

  #read(bytes: Buffer): Answer | undefined {
    const [type, flags, payload] = [bytes.readUInt8(3), bytes.readUInt8(4), bytes.subarray(HEAD_BYTES)]
    if (type === TYPE.settings && !(flags & FLAG.ack)) this.#socket.write(frame(type, FLAG.ack, 0))
    if (type === TYPE.ping && !(flags & FLAG.ack)) this.#socket.write(frame(type, FLAG.ack, 0, payload))
    if (bytes.readUInt32BE(5) !== this.#stream) return undefined
    if (type === TYPE.data) this.#reply = payload
    if (type !== TYPE.reset && !(type === TYPE.headers && flags & FLAG.endStream)) return undefined
    // A call that fails ends without a message.
    return this.#reply ? { status: 200, body: this.#reply } : { status: 500, body: Buffer.from('the gRPC call failed') }
  }
}
