// The name server on loopback, with the containers that ask it and the scripted servers to which it forwards.

import dgram from 'node:dgram'
import { once } from 'node:events'
import net from 'node:net'
import { join } from 'node:path'
import dnsPacket from 'dns-packet'
import type { DataPlaneProblem, DataPlaneRecord } from '../../../src/api/networks/data-plane.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { DnsServer } from '../../../src/overlay/dns/dns-server.ts'
import { EngineNames } from '../../../src/overlay/driver/engine-names.ts'
import { openInChild } from '../../../src/overlay/process/holder.ts'
import {
  DesiredStore,
  EGRESS_NETWORK_ID,
  type LocalAttachment,
  type Self,
} from '../../../src/overlay/records/desired-state.ts'
import { VirtualClock } from '../../sim/world/virtual-clock.ts'
import { network } from './records.ts'

interface Reply {
  readonly rcode: string
  readonly data: readonly string[]
  readonly packet: dnsPacket.DecodedPacket
}

export const WEB = '127.0.0.11'
export const INTERNAL = '127.0.0.12'
export const OWN_SERVER = '127.0.0.13'
export const INSIDE_SERVER = '127.0.0.14'
export const STRANGER = '127.0.0.15'
/** An address of the machine that other nodes do not know. */
export const OWN_ADDRESS = '203.0.113.9'
export const HOST_SERVERS = ['127.0.1.1', '127.0.1.2'] as const
/** Ends a test that hangs. */
const ANSWER_MS = 60_000
const SWARMD_NET = join(import.meta.dirname, '../../../src/overlay/main.js')
const overlay = (id: string, subnet: string, fields: { internal?: boolean; ingress?: boolean }): DataPlaneRecord => ({
  kind: 'overlay-network',
  network: network(id, 4097, { subnets: [{ subnet, gateway: '' }], ...fields }),
})

const service = (id: string, networkId: string, virtualIps: readonly string[]): DataPlaneRecord => ({
  kind: 'overlay-service',
  service: { serviceId: id, networkId, name: id, aliases: [], virtualIps, ports: [], affinity: false },
})

export const task = (slot: number, address: string, serving = true): DataPlaneRecord => ({
  kind: 'end-point',
  endpoint: {
    taskId: `t${slot}`,
    networkId: 'front',
    nodeNumber: 1,
    addresses: [address],
    serviceId: 'rr',
    serviceName: 'rr',
    slot,
    name: `rr.${slot}.t${slot}`,
    hostname: '',
    aliases: [],
    serving,
    encrypted: false,
  },
})

export function attachment(
  networkId: string,
  sandbox: string,
  address: string,
  nameServers?: readonly string[],
): LocalAttachment {
  const base = { endpointId: `${networkId}${sandbox}`, engineNetworkId: networkId, mac: '' }
  return { ...base, networkId, addresses: [address], sandbox, ...(nameServers && { nameServers }) }
}

/** A name server over UDP and TCP with scripted answers; `undefined`: no answer. */
type Script = (question: dnsPacket.Question, transport: 'udp' | 'tcp') => Partial<dnsPacket.Packet> | undefined

export class Fake {
  readonly asked: string[] = []
  script: Script = () => undefined
  readonly #udp = dgram.createSocket('udp4')
  readonly #tcp = net.createServer((socket) => {
    socket.on('error', () => {})
    socket.on('data', (data) => {
      const reply = this.#reply(data.subarray(2), 'tcp')
      if (!reply) return
      const length = Buffer.alloc(2)
      length.writeUInt16BE(reply.length)
      socket.write(Buffer.concat([length, reply]))
    })
  })

  static async open(address: string, port: number): Promise<Fake> {
    const fake = new Fake()
    fake.#udp.bind(port, address)
    fake.#tcp.listen(port, address)
    await Promise.all([once(fake.#udp, 'listening'), once(fake.#tcp, 'listening')])
    fake.#udp.on('message', (message, from) => {
      const reply = fake.#reply(message, 'udp')
      if (reply) fake.#udp.send(reply, from.port, from.address)
    })
    return fake
  }

  #reply(message: Buffer, transport: 'udp' | 'tcp'): Buffer | undefined {
    const query = dnsPacket.decode(message)
    const question = query.questions![0]!
    this.asked.push(`${transport} ${question.name} ${question.type}`)
    const reply = this.script(question, transport)
    return reply && dnsPacket.encode({ type: 'response', id: query.id!, questions: [question], ...reply })
  }

  close(): void {
    this.#udp.close()
    this.#tcp.close()
  }
}

export class World {
  readonly store = new DesiredStore()
  readonly locals: LocalAttachment[] = [
    attachment('front', 'web', '10.0.1.200'),
    attachment(EGRESS_NETWORK_ID, 'web', WEB),
    attachment('closed', 'internal', INTERNAL),
    attachment('front', 'own', '10.0.1.201', ['127.0.1.3']),
    attachment('ingress', 'own', OWN_SERVER),
    attachment('closed', 'inside', INSIDE_SERVER, ['127.0.2.7']),
  ]
  self: Self | undefined
  hostServers: readonly string[] = HOST_SERVERS
  readonly engine = { names: new EngineNames(), settling: (): Promise<unknown> | undefined => undefined }
  readonly clock = new VirtualClock()
  #server!: DnsServer
  #port = 0
  forwardPort = 0
  /** The containers in which sockets were opened. */
  readonly entered: string[] = []

  get stats() {
    return this.#server.stats
  }

  get problems(): readonly DataPlaneProblem[] {
    return this.#server.problems
  }

  async open(): Promise<void> {
    this.change([
      overlay('front', '10.0.1.0/24', {}),
      overlay('closed', '127.0.2.0/24', { internal: true }),
      overlay('ingress', '100.64.0.0/11', { ingress: true }),
      service('vip', 'front', ['10.0.1.2']),
      service('rr', 'front', []),
      service('secret', 'closed', ['127.0.2.9']),
      service('gate', 'ingress', ['100.64.0.9']),
      ...[1, 2, 3].map((slot) => task(slot, `10.0.1.1${slot}`)),
    ])
    const tcp = net.createServer({ allowHalfOpen: true })
    tcp.listen(0, '0.0.0.0')
    await once(tcp, 'listening')
    this.#port = (tcp.address() as net.AddressInfo).port
    const udp = dgram.createSocket('udp4')
    udp.bind(this.#port, '0.0.0.0')
    await once(udp, 'listening')
    this.forwardPort = await freePort()
    this.#server = new DnsServer({
      udp: [udp],
      tcp: [tcp],
      state: () => this.store.state,
      locals: () => this.locals,
      engine: this.engine,
      hostNameServers: () => this.hostServers,
      openSockets: async (sandbox, specs) => {
        this.entered.push(sandbox)
        return (await openInChild({ program: SWARMD_NET, clock: new VirtualClock() }, '', specs)).opened
      },
      ownAddresses: async () => [OWN_ADDRESS],
      clock: this.clock,
      random: new SeededRandom(1),
      log: silentLog,
      forwardPort: this.forwardPort,
    })
  }

  change(set: readonly DataPlaneRecord[], removed: { kind: DataPlaneRecord['kind']; id: string }[] = []): void {
    const keys = this.store.apply({ self: this.self, revision: 1, complete: false, set, removed })
    this.#server?.changed(keys)
  }

  attached(): void {
    this.#server.attachmentsChanged()
  }

  close(): void {
    this.#server.close()
  }

  /** Sends a raw packet. Returns the answer, or `undefined` if none comes. */
  async raw(packet: Buffer, from = WEB, waitMs = ANSWER_MS): Promise<Buffer | undefined> {
    const socket = dgram.createSocket('udp4')
    socket.bind(0, from)
    await once(socket, 'listening')
    // not connected, since the server listens on all addresses and may answer from another one
    socket.send(packet, this.#port, from)
    const reply = await Promise.race([
      once(socket, 'message').then(([message]) => message as Buffer),
      new Promise<undefined>((resolve) => setTimeout(resolve, waitMs, undefined).unref()),
    ])
    socket.close()
    return reply
  }

  /** Sends many questions of one container; returns the codes of the immediate answers. */
  async flood(count: number, first = 0): Promise<readonly string[]> {
    const socket = dgram.createSocket('udp4')
    socket.bind(0, WEB)
    await once(socket, 'listening')
    const codes: string[] = []
    let answered = (): void => {}
    socket.on('message', (message) => {
      const { rcode } = decode(message)
      if (rcode === 'NOERROR') answered()
      else codes.push(rcode)
    })
    // one at a time, so that no buffer overflows
    for (let at = first; at < first + count; at++) {
      await new Promise((resolve) => socket.send(query(`flood${at}.example.com`, {}), this.#port, WEB, resolve))
      await new Promise<void>((resolve) => {
        answered = resolve
        // its answer comes after an immediate one
        socket.send(query('vip', {}), this.#port, WEB)
      })
    }
    socket.close()
    return codes
  }

  async ask(
    name: string,
    from = WEB,
    options: { type?: 'A' | 'AAAA' | 'TXT' | 'PTR' | 'CNAME' | 'MX'; edns?: number } = {},
  ): Promise<Reply> {
    const reply = await this.raw(query(name, options), from)
    if (!reply) throw new Error(`no answer for ${name}`)
    return decode(reply)
  }

  connect(from: string): net.Socket {
    return net.connect({ port: this.#port, host: from, localAddress: from })
  }

  async askTcp(names: readonly string[], from = WEB, type: 'A' | 'TXT' = 'A'): Promise<readonly Reply[]> {
    const socket = this.connect(from)
    // all at once, followed by the end of the stream: the answers still come
    const packets = names.map((name, id) => query(name, { id, type }))
    socket.end(Buffer.concat(packets.flatMap((packet) => [Buffer.of(packet.length >> 8, packet.length & 255), packet])))
    const chunks: Buffer[] = []
    for await (const chunk of socket) chunks.push(chunk as Buffer)
    let rest = Buffer.concat(chunks)
    const replies: Reply[] = []
    while (rest.length > 0) {
      replies.push(decode(rest.subarray(2, 2 + rest.readUInt16BE(0))))
      rest = rest.subarray(2 + rest.readUInt16BE(0))
    }
    return replies.toSorted((a, b) => a.packet.id! - b.packet.id!)
  }
}

export function query(
  name: string,
  {
    id = 1,
    type = 'A',
    edns,
  }: { id?: number; type?: 'A' | 'AAAA' | 'TXT' | 'PTR' | 'CNAME' | 'MX'; edns?: number | undefined },
): Buffer {
  return dnsPacket.encode({
    type: 'query',
    id,
    flags: dnsPacket.RECURSION_DESIRED,
    questions: [{ name, type, class: 'IN' }],
    additionals: edns ? [{ type: 'OPT', name: '.', udpPayloadSize: edns, flags: 0, options: [] } as never] : [],
  })
}

export function decode(reply: Buffer): Reply {
  const packet = dnsPacket.decode(reply)
  const data = (packet.answers ?? []).map((answer) => String((answer as { data: unknown }).data))
  return { rcode: (packet as unknown as { rcode: string }).rcode, data, packet }
}

/** Waits for real sockets. */
export async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 1))
}

async function freePort(): Promise<number> {
  const server = net.createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as net.AddressInfo
  server.close()
  return port
}
