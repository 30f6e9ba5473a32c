// Tasks that record the requests of a proxy, and the name server in which the proxy finds them. Needs enterOwnNetwork.

import { createSocket } from 'node:dgram'
import { EventEmitter, once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createTcpServer, type Socket } from 'node:net'
import dnsPacket from 'dns-packet'
import { BACKEND_SUFFIX, CHANGE_PREFIX, CHANGE_WAIT_MS } from '../../src/api/networks/backend-address.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { serveTcp } from '../../src/overlay/dns/tcp-session.ts'

export interface Received {
  /** such as `web.1` */
  readonly task: string
  readonly method: string
  readonly url: string
  /** by lower-case name; a repeated header has several values */
  readonly headers: NodeJS.Dict<string[]>
  body: string
}

export type Application = (request: IncomingMessage, response: ServerResponse, received: Received) => void

export interface RecordingTask {
  readonly name: string
  readonly address: string
  readonly server: Server
  /** Closes the port and all connections. The name server still lists the task, as it does just after a crash. */
  crash(): void
}

/** The proxy has port 80 on all addresses. */
export const TASK_PORT = 8080
const NXDOMAIN = 3

/** Answers with what it has received, as JSON. */
export const echo: Application = (request, response, received) => {
  request.on('end', () => response.setHeader('content-type', 'application/json').end(JSON.stringify(received)))
}

/** Tells of each change, as a node's name table does. */
class Addresses extends Map<string, readonly string[]> {
  readonly changes = new EventEmitter().setMaxListeners(0)
  state = 1

  override set(serviceId: string, addresses: readonly string[]): this {
    this.state++
    this.changes.emit('change')
    return super.set(serviceId, addresses)
  }
}

export class RecordingTasks {
  /** in the order of arrival */
  readonly received: Received[] = []
  /** the answers of the name server, by the id of a service */
  readonly addresses = new Addresses()
  /** each question to the name server, such as `A web` */
  readonly questions: string[] = []
  readonly #tasks: RecordingTask[] = []
  readonly #names = createSocket('udp4')
  readonly #connections = new Set<Socket>()
  readonly #tcpNames = createTcpServer({ allowHalfOpen: true }, (socket) => {
    this.#connections.add(socket.on('close', () => this.#connections.delete(socket)))
    serveTcp({ socket, clock: new SystemClock(), answer: (message) => this.#answer(message) })
  })
  #count = 0

  constructor() {
    this.#names.on('message', (message, from) => {
      void this.#answer(message).then((answer) => this.#names.send(answer, from.port, from.address))
    })
    this.#tcpNames.listen(53, '127.0.0.1')
    this.#names.bind(53, '127.0.0.1')
  }

  /** Lists one more address for the service, on which the caller can start any server. */
  newAddress(serviceId: string): string {
    this.#count++
    const address = `240.0.${this.#count >> 8}.${this.#count & 255}`
    this.addresses.set(serviceId, [...(this.addresses.get(serviceId) ?? []), address])
    return address
  }

  async start(serviceId: string, application: Application = echo): Promise<RecordingTask> {
    const address = this.newAddress(serviceId)
    const name = `${serviceId}.${this.addresses.get(serviceId)?.length}`
    const server = createServer({ maxHeaderSize: 2 ** 21, requireHostHeader: false }, (request, response) => {
      const { method = '', url = '', headersDistinct } = request
      const received: Received = { task: name, method, url, headers: { ...headersDistinct }, body: '' }
      this.received.push(received)
      request.on('data', (chunk: Buffer) => {
        received.body += chunk.toString('latin1')
      })
      application(request, response, received)
    })
    await once(server.listen(TASK_PORT, address), 'listening')
    const task: RecordingTask = { name, address, server, crash: () => server.close().closeAllConnections() }
    this.#tasks.push(task)
    return task
  }

  close(): void {
    for (const task of this.#tasks) task.crash()
    this.#names.close()
    this.#tcpNames.close()
    for (const socket of this.#connections) socket.destroy()
  }

  async #stateAfter(known: number): Promise<readonly string[]> {
    const signal = AbortSignal.timeout(CHANGE_WAIT_MS)
    if (known === this.addresses.state) await once(this.addresses.changes, 'change', { signal }).catch(() => {})
    return [`0.0.${this.addresses.state >> 8}.${this.addresses.state & 255}`]
  }

  async #answer(message: Buffer): Promise<Buffer> {
    const { id = 0, questions = [] } = dnsPacket.decode(message)
    const { name = '', type } = questions[0] ?? {}
    const short = name.replace(BACKEND_SUFFIX, '')
    this.questions.push(`${type} ${short}`)
    const addresses = short.startsWith(CHANGE_PREFIX)
      ? await this.#stateAfter(Number(short.slice(CHANGE_PREFIX.length)))
      : (this.addresses.get(short) ?? [])
    return dnsPacket.encode({
      type: 'response',
      id,
      flags: dnsPacket.RECURSION_AVAILABLE | (addresses.length > 0 ? 0 : NXDOMAIN),
      questions,
      answers: type === 'A' ? addresses.map((data) => ({ type: 'A', name, ttl: 0, data })) : [],
    })
  }
}
