/**
 * Sends prepared requests over keep-alive connections to one socket and reports the results. It is a separate process
 * with its own HTTP parser, so that the client takes little processor time from the measured daemon. It can send about
 * 20,000 requests a second, far more than any daemon here answers.
 *   node load-generator.js < plan.json > result.json
 */
import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import type { Answer, Wire } from '../wire.ts'
import { GrpcWire, grpcMessage } from './grpc-wire.ts'

export interface LoadPlan {
  /** or an address, for a server without a unix socket */
  readonly socketPath: string | { readonly host: string; readonly port: number }
  /** number of connections, each with one open request */
  readonly clients: number
  readonly requests: readonly PlannedRequest[]
  /** true: the requests are gRPC calls of one method, and each body is a protobuf message in base64 */
  readonly grpc?: boolean
}

export interface PlannedRequest {
  readonly method: string
  readonly path: string
  /** sent as JSON */
  readonly body?: unknown
}

export interface LoadResult {
  /** wall time */
  readonly startedAtMs: number
  readonly elapsedMs: number
  readonly p50Ms: number
  readonly p99Ms: number
  /** number of answers by status */
  readonly statuses: Readonly<Record<string, number>>
  /** body of the first answer with a status of 400 or more */
  readonly firstError: string | undefined
  /** processor time of the generator itself */
  readonly cpuMs: number
}

function requestBytes({ method, path, body }: PlannedRequest): Buffer {
  const payload = body === undefined ? '' : JSON.stringify(body)
  const type = payload ? 'Content-Type: application/json\r\n' : ''
  const length = Buffer.byteLength(payload)
  return Buffer.from(`${method} ${path} HTTP/1.1\r\nHost: docker\r\n${type}Content-Length: ${length}\r\n\r\n${payload}`)
}

/**
 * Assembles an answer from a socket's chunks. It never gets parts of two answers, because each request waits for the
 * previous answer.
 */
class HttpWire implements Wire {
  readonly #socket: Socket
  #chunks: Buffer[] = []
  #sizeBytes = 0
  #head: { readonly status: number; readonly sizeBytes: number; readonly bodyBytes: number | undefined } | undefined

  constructor(socket: Socket) {
    this.#socket = socket
  }

  send(request: Buffer): void {
    this.#socket.write(request)
  }

  push(chunk: Buffer): Answer | undefined {
    this.#chunks.push(chunk)
    this.#sizeBytes += chunk.length
    this.#head ??= this.#parseHead()
    if (!this.#head) return undefined
    const { status, sizeBytes, bodyBytes } = this.#head
    const complete =
      bodyBytes === undefined
        ? chunk.subarray(-5).toString('latin1') === '0\r\n\r\n'
        : this.#sizeBytes >= sizeBytes + bodyBytes
    if (!complete) return undefined
    const body = Buffer.concat(this.#chunks).subarray(sizeBytes)
    this.#chunks = []
    this.#sizeBytes = 0
    this.#head = undefined
    return { status, body }
  }

  #parseHead() {
    const bytes = Buffer.concat(this.#chunks)
    const end = bytes.indexOf('\r\n\r\n')
    if (end < 0) return undefined
    const text = bytes.toString('latin1', 0, end)
    const status = Number(text.slice(9, 12))
    const length = /\r\ncontent-length: (\d+)/i.exec(text)?.[1]
    const bodyBytes = length === undefined ? (status === 204 ? 0 : undefined) : Number(length)
    return { status, sizeBytes: end + 4, bodyBytes }
  }
}

/** One connection, which sends the next request after each answer. */
function client(
  { socketPath, grpc, requests }: LoadPlan,
  next: () => Buffer | undefined,
  onAnswer: (answer: Answer, tookMs: number) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = connect(typeof socketPath === 'string' ? { path: socketPath } : { ...socketPath, noDelay: true })
    const wire: Wire = grpc ? new GrpcWire(socket, requests[0]?.path ?? '') : new HttpWire(socket)
    let sentMs = 0
    const send = () => {
      const request = next()
      if (!request) {
        socket.end()
        resolve()
        return
      }
      sentMs = performance.now()
      wire.send(request)
    }
    socket.on('connect', send)
    socket.on('error', reject)
    socket.on('close', () => reject(new Error(`the server closed the connection to ${JSON.stringify(socketPath)}`)))
    socket.on('data', (chunk) => {
      const answer = wire.push(chunk)
      if (!answer) return
      onAnswer(answer, performance.now() - sentMs)
      send()
    })
  })
}

async function main(): Promise<void> {
  const plan = JSON.parse(await text(process.stdin)) as LoadPlan
  const requests = plan.requests.map((request) =>
    plan.grpc ? grpcMessage(Buffer.from(String(request.body), 'base64')) : requestBytes(request),
  )
  const latenciesMs: number[] = []
  const statuses: Record<string, number> = {}
  let firstError: string | undefined
  let at = 0
  const cpu = process.cpuUsage()
  const startedMs = performance.now()
  await Promise.all(
    Array.from({ length: plan.clients }, () =>
      client(
        plan,
        () => requests[at++],
        ({ status, body }, tookMs) => {
          latenciesMs.push(tookMs)
          statuses[status] = (statuses[status] ?? 0) + 1
          if (status >= 400) firstError ??= body.toString()
        },
      ),
    ),
  )
  const elapsedMs = performance.now() - startedMs
  const { user, system } = process.cpuUsage(cpu)
  latenciesMs.sort((a, b) => a - b)
  const quantile = (q: number) => latenciesMs[Math.floor(latenciesMs.length * q)] ?? 0
  const result: LoadResult = {
    startedAtMs: performance.timeOrigin + startedMs,
    elapsedMs,
    p50Ms: quantile(0.5),
    p99Ms: quantile(0.99),
    statuses,
    firstError,
    cpuMs: (user + system) / 1000,
  }
  process.stdout.write(JSON.stringify(result))
}

await main()
