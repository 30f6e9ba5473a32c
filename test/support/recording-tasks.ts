// Tasks that record the requests of a proxy, and the name server in which the proxy finds them. Needs enterOwnNetwork.

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import dnsPacket from 'dns-packet'
import { BACKEND_SUFFIX } from '../../src/api/networks/backend-address.ts'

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

export class RecordingTasks {
  /** in the order of arrival */
  readonly received: Received[] = []
  /** the answers of the name server, by the id of a service */
  readonly addresses = new Map<string, readonly string[]>()
  /** the type of each question to the name server */
  readonly questions: string[] = []
  readonly #tasks: RecordingTask[] = []
  readonly #names = createSocket('udp4')
  #count = 0

  constructor() {
    this.#names.on('message', (message, from) => this.#names.send(this.#answer(message), from.port, from.address))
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
  }

  #answer(message: Buffer): Buffer {
    const { id = 0, questions = [] } = dnsPacket.decode(message)
    const { name = '', type } = questions[0] ?? {}
    this.questions.push(String(type))
    const addresses = this.addresses.get(name.replace(BACKEND_SUFFIX, '')) ?? []
    return dnsPacket.encode({
      type: 'response',
      id,
      flags: dnsPacket.RECURSION_AVAILABLE | (addresses.length > 0 ? 0 : NXDOMAIN),
      questions,
      answers: type === 'A' ? addresses.map((data) => ({ type: 'A', name, ttl: 0, data })) : [],
    })
  }
}
