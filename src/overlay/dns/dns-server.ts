// The name server of a node's containers. It answers queries for names on the container's own networks, and
// forwards all others to the container's name servers or the host's. Containers reach it in the data plane's
// network namespace; queries are forwarded from the host's namespace, unless the server is on a cluster network.

import type dgram from 'node:dgram'
import type net from 'node:net'
import type { DataPlaneKey, DataPlaneProblem } from '../../api/networks/data-plane.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { DesiredState, LocalAttachment } from '../records/desired-state.ts'
import { answerOf, externalAnswer } from './answer.ts'
import { ChangeWaits, seenNumber } from './change-waits.ts'
import { ContainerTransport, type OpenSockets } from './container-transport.ts'
import { type DnsClient, DnsClients, type EngineView, type KeptAnswer, Shares } from './dns-clients.ts'
import { ExternalNames } from './external-names.ts'
import { type Cached, Forwarder, type OnOutcome } from './forwarder.ts'
import { HostLookups } from './host-lookups.ts'
import { GatewayTransport, type NameServer, type Transport, tcpTransport, udpTransport } from './lookup.ts'
import {
  encodeFault,
  encodeForwarded,
  encodeReply,
  MESSAGE_BYTES_MAX,
  parseMessage,
  type Query,
  RCODE,
  udpLimit,
} from './message.ts'
import { type ExternalHost, NameTable } from './name-table.ts'
import { type HostUse, RefusalWatch } from './refusal-watch.ts'
import { serveTcp } from './tcp-session.ts'

export interface DnsServerOptions {
  /**
   * Two bound sockets. One is bound to DNS_ADDRESS, so that answers come from that address. The other is bound to
   * all addresses, for queries to the gateway address of an overlay.
   */
  readonly udp: readonly dgram.Socket[]
  /** The TCP servers. They need `allowHalfOpen`, since clients may end their side of a connection before they have all answers. */
  readonly tcp: readonly net.Server[]
  readonly state: () => DesiredState
  readonly locals: () => Iterable<LocalAttachment>
  readonly engine: EngineView
  readonly hostNameServers: () => readonly string[]
  readonly openSockets: OpenSockets
  /** All addresses of this machine. Never rejects. */
  readonly ownAddresses: () => Promise<readonly string[]>
  /** Called when `problems` has changed. */
  readonly onProblems?: () => void
  /** Called for each query that was forwarded. */
  readonly onOutcome?: OnOutcome
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** Port of the name servers to which queries are forwarded; default: 53. */
  readonly forwardPort?: number
}

export interface DnsStats {
  /** Number of queries from addresses that no container on this node has. */
  readonly strangers: number
  /** How often a name server has not answered a forwarded query in time. */
  readonly silent: number
}

/**
 * Limit of cached answers in one DnsClient, which stands for all containers with the same networks and name servers.
 */
const KEPT_MAX = 5000
const CONNECTIONS_MAX = 2500
/** Limit of TCP connections from one container, so that a single container cannot use up CONNECTIONS_MAX. */
const CONNECTIONS_EACH_MAX = 500
/** Limit of one container's forwarded queries that wait for an answer. The engine's resolver has the same. */
const FORWARDED_EACH_MAX = 1024
/** Longest time that a query waits while a changed container is read from the engine. */
const SETTLE_MS = 1000
/** Zone transfers and similar query types. They are not forwarded, since their answers may consist of several messages. */
const META_TYPES: ReadonlySet<number> = new Set([249, 250, 251, 252, 253, 254])

export class DnsServer {
  readonly #options: DnsServerOptions
  readonly #table = new NameTable()
  readonly #changes: ChangeWaits
  readonly #clients: DnsClients
  readonly #forwarder: Forwarder
  readonly #externals: ExternalNames
  readonly #refusals: RefusalWatch
  readonly #inside: ContainerTransport
  readonly #gateway: GatewayTransport
  readonly #connections = new Set<net.Socket>()
  readonly #connectionShares = new Shares(CONNECTIONS_EACH_MAX)
  readonly #forwardShares = new Shares(FORWARDED_EACH_MAX)
  #strangers = 0
  /** Version of the name table from which the cached answers were made. */
  #keptVersion = 0
  #turn = 0
  #closed = false

  constructor(options: DnsServerOptions) {
    this.#options = options
    const { state, locals, engine, clock, random, forwardPort = 53 } = options
    this.#changes = new ChangeWaits(clock, random)
    this.#clients = new DnsClients({ state, locals, engine })
    this.#inside = new ContainerTransport(options.openSockets, forwardPort)
    const everywhere = options.udp.find((socket) => socket.address().address === '0.0.0.0') ?? options.udp[0]
    this.#gateway = new GatewayTransport({ socket: everywhere, port: forwardPort })
    const insideUdp: Transport = (server, packet, on) =>
      (this.#clients.find(server.address) ? this.#gateway : this.#inside).udp(server, packet, on)
    const either =
      (inside: Transport, outside: Transport): Transport =>
      (server, packet, on) =>
        (server.sandbox === undefined ? outside : inside)(server, packet, on)
    this.#forwarder = new Forwarder({
      clock,
      random,
      udp: either(insideUdp, udpTransport(forwardPort)),
      tcp: either(this.#inside.tcp, tcpTransport(forwardPort)),
      onOutcome: options.onOutcome,
    })
    const { ownAddresses, onProblems: onChange = (): void => {} } = options
    const lookups = new HostLookups({ forwarder: this.#forwarder, clock })
    this.#externals = new ExternalNames({ state, engine, lookups, ownAddresses })
    this.#refusals = new RefusalWatch({ uses: () => this.#hostUses(), names: this.#externals, onChange, clock })
    this.changed(undefined)
    const onError = (error: Error): void =>
      options.log.warn({ error: errorMessage(error) }, 'a socket of the name server failed')
    for (const socket of options.udp) {
      socket.on('message', (message, from) => this.#onPacket(socket, message, from))
      socket.on('error', onError)
    }
    for (const server of options.tcp) {
      server.on('connection', (socket) => this.#onConnection(socket))
      server.on('error', onError)
    }
  }

  get stats(): DnsStats {
    return { strangers: this.#strangers, silent: this.#forwarder.timeouts }
  }

  get problems(): readonly DataPlaneProblem[] {
    return this.#refusals.problems
  }

  /**
   * Updates the names after a change of the desired state.
   * @param keys keys of the changed records; `undefined`: any record may have changed
   */
  changed(keys: readonly DataPlaneKey[] | undefined): void {
    const state = this.#options.state()
    this.#table.update(state, keys)
    this.#changes.changed()
    if (this.#table.hasExternals) this.#refusals.start()
    else this.#refusals.stop()
    const concernsClients = ({ kind, id }: DataPlaneKey) =>
      kind === 'end-point' ? state.endpoints.get(id)?.nodeNumber === state.self?.number : kind !== 'peer'
    if (!keys || keys.some(concernsClients)) this.#clients.invalidate()
  }

  /** Must be called after a container has joined or left a network. */
  attachmentsChanged(): void {
    this.#clients.invalidate()
    this.#inside.keepOnly(new Set([...this.#options.locals()].map(({ sandbox }) => sandbox)))
  }

  /** Closes the sockets in this process only. swarmd-net's holder process keeps them open for the next name server. */
  close(): void {
    this.#closed = true
    this.#refusals.stop()
    this.#inside.keepOnly(new Set())
    for (const socket of this.#options.udp) socket.close()
    for (const server of this.#options.tcp) server.close()
    for (const connection of this.#connections) connection.destroy()
  }

  #onPacket(socket: dgram.Socket, message: Buffer, from: dgram.RemoteInfo): void {
    const send = (reply: Buffer | undefined) => {
      if (reply && !this.#closed) socket.send(reply, from.port, from.address)
    }
    const reply = this.#answer(from.address, message, udpLimit)
    if (reply instanceof Promise) void reply.then(send)
    else send(reply)
  }

  #onConnection(socket: net.Socket): void {
    const address = socket.remoteAddress
    const isWelcome = this.#connections.size < CONNECTIONS_MAX && address !== undefined && this.#clients.find(address)
    const owner = this.#ownerOf(address ?? '')
    if (!isWelcome || !this.#connectionShares.take(owner)) {
      socket.destroy()
      return
    }
    this.#connections.add(socket)
    // A half-open socket would not close before its waiting questions are answered.
    socket.on('end', () => this.#changes.release(socket))
    socket.on('close', () => {
      this.#changes.release(socket)
      this.#connections.delete(socket)
      this.#connectionShares.release(owner)
    })
    serveTcp({
      socket,
      clock: this.#options.clock,
      answer: (message) => this.#answer(address, message, () => MESSAGE_BYTES_MAX, socket),
    })
  }

  #answer(
    address: string,
    message: Buffer,
    limitOf: (query: Query) => number,
    connection?: net.Socket,
  ): Buffer | undefined | Promise<Buffer | undefined> {
    const parsed = parseMessage(message)
    if (parsed.kind === 'fault') return encodeFault(message, parsed.rcode, parsed.questionEnd)
    if (parsed.kind === 'response') this.#gateway.deliver(address, message)
    if (parsed.kind !== 'query') return undefined // answering a response could start an endless exchange of messages
    const { query } = parsed
    const limitBytes = limitOf(query)
    const client = this.#clients.find(address)
    if (!client) {
      this.#strangers++
      return encodeReply(message, query, bare(RCODE.REFUSED, false), limitBytes)
    }
    if (query.edns && query.edns.version > 0) {
      return encodeReply(message, query, bare(RCODE.BADVERS, true), limitBytes)
    }
    const seen = seenNumber(query)
    if (seen !== undefined && this.#table.isProxy(client.serviceId)) {
      const reply = { first: 0, authoritative: true, recursion: true }
      return this.#changes
        .answer(seen, connection)
        .then((own) => encodeReply(message, query, { ...reply, ...own }, limitBytes))
    }
    const settling = this.#settling(client, query)
    const owner = settling && this.#ownerOf(address)
    if (!owner || !this.#forwardShares.take(owner)) return this.#reply(address, client, { query, message }, limitBytes)
    const over = new AbortController()
    return Promise.race([settling, sleep(this.#options.clock, SETTLE_MS, over.signal)]).then(() => {
      over.abort()
      this.#forwardShares.release(owner)
      return this.#reply(address, this.#clients.find(address) ?? client, { query, message }, limitBytes)
    })
  }

  /**
   * Returns a promise that the query must wait for, or `undefined` if it can be answered now. A query waits while the engine is still being
   * asked about the querying container, or about a newly started container whose name the query may contain.
   */
  #settling(client: DnsClient, query: Query): Promise<unknown> | undefined {
    const { containerId, engineNetworkIds: networkIds, isKnownByRecords } = client
    if (containerId === '') return isKnownByRecords ? undefined : this.#options.engine.settling()
    return this.#ownAnswer(client, query) ? undefined : this.#options.engine.settling({ containerId, networkIds })
  }

  #reply(
    address: string,
    client: DnsClient,
    asked: { readonly query: Query; readonly message: Buffer },
    limitBytes: number,
  ): Buffer | Promise<Buffer> {
    const { query, message } = asked
    const own = this.#ownAnswer(client, query)
    if (!own) return this.#forward(address, client, asked, limitBytes)
    if (own.external) return this.#replyExternal(address, client, { ...asked, own, target: own.external }, limitBytes)
    const first = own.records.length > 1 ? own.turn++ % own.records.length : 0
    const reply = { rcode: own.rcode, records: own.records, first, authoritative: true, recursion: true }
    return encodeReply(message, query, reply, limitBytes)
  }

  async #replyExternal(
    address: string,
    client: DnsClient,
    asked: { readonly query: Query; readonly message: Buffer; readonly own: KeptAnswer; readonly target: ExternalHost },
    limitBytes: number,
  ): Promise<Buffer> {
    const { query, message, own, target } = asked
    const owner = this.#ownerOf(address)
    if (!this.#forwardShares.take(owner)) return encodeReply(message, query, bare(RCODE.SERVFAIL, true), limitBytes)
    const servers = this.#serversOf(client, this.#clients.sandboxOf(address))
    const resolved = await this.#externals.resolve(target, query.type, { client, servers })
    this.#forwardShares.release(owner)
    const { rcode, records } = externalAnswer(query, own, resolved)
    const authoritative = rcode === RCODE.NOERROR || rcode === RCODE.NXDOMAIN
    return encodeReply(message, query, { rcode, records, first: 0, authoritative, recursion: true }, limitBytes)
  }

  /** Name servers in containers are left out, because asking one may start a process. */
  #hostUses(): readonly HostUse[] {
    return [...new Set(this.#clients.current().values())].flatMap((client) => {
      const asker = { client, servers: this.#serversOf(client, '') }
      return this.#table.externalsOf(client.networkIds, client.serviceId).map((target) => ({ target, asker }))
    })
  }

  #ownAnswer(client: DnsClient, query: Query): KeptAnswer | undefined {
    if (this.#keptVersion !== this.#table.version) {
      this.#keptVersion = this.#table.version
      for (const each of this.#clients.all()) each.answers.clear()
    }
    const key = `${query.type} ${query.class} ${query.name}`
    const kept = client.answers.get(key)
    if (kept) return kept
    const fresh = answerOf({ cluster: this.#table, engine: this.#options.engine.names }, client, query)
    if (!fresh) return undefined
    if (client.answers.size >= KEPT_MAX) client.answers.clear()
    const answer: KeptAnswer = { ...fresh, turn: this.#turn++ }
    client.answers.set(key, answer)
    return answer
  }

  #forward(
    address: string,
    client: DnsClient,
    asked: { readonly query: Query; readonly message: Buffer },
    limitBytes: number,
  ): Buffer | Promise<Buffer> {
    const { query, message } = asked
    const servers = this.#serversOf(client, this.#clients.sandboxOf(address))
    if (META_TYPES.has(query.type)) return encodeReply(message, query, bare(RCODE.REFUSED, false), limitBytes)
    // Over TCP, a client would take a truncated answer for the whole.
    const isTcp = limitBytes === MESSAGE_BYTES_MAX
    const finish = (cached: Cached | undefined) =>
      cached && !(isTcp && cached.response.truncated)
        ? encodeForwarded(cached.response, asked, { ageSeconds: cached.ageSeconds, limitBytes })
        : encodeReply(message, query, bare(RCODE.SERVFAIL, true), limitBytes)
    const known = this.#forwarder.known(query, servers)
    const owner = this.#ownerOf(address)
    if (known || !this.#forwardShares.take(owner)) return finish(known)
    return this.#forwarder.resolve(query, message, servers).then((cached) => {
      this.#forwardShares.release(owner)
      return finish(cached)
    })
  }

  /** The key of the quota that a query counts against. A container has one quota, however many addresses it has. */
  #ownerOf(address: string): string {
    return this.#clients.sandboxOf(address) || address
  }

  /** Name servers to which a container's query is forwarded. Empty: none can be reached, or forwarding is not allowed. */
  #serversOf({ networkIds, nameServers, forwards, closure }: DnsClient, sandbox: string): readonly NameServer[] {
    // A server on this node is asked from the gateway's address, so the rules for a closed container would not stop the query.
    const mayAsk = (address: string): boolean => {
      const server = closure && this.#clients.find(address)
      return !server || (closure.copy !== undefined && server.closure?.copy === closure.copy)
    }
    const own = nameServers.flatMap((server): readonly NameServer[] => {
      const inside = this.#table.findServers(networkIds, server)
      if (inside) return sandbox === '' ? [] : inside.filter(mayAsk).map((address) => ({ address, sandbox }))
      // a loopback address means the container itself, which cannot be reached from here
      return forwards && !isLoopback(server) ? [{ address: server }] : []
    })
    if (!forwards || nameServers.length > 0) return own
    return this.#options.hostNameServers().map((address) => ({ address }))
  }
}

function isLoopback(address: string): boolean {
  return address.startsWith('127.') || address === '::1'
}

function bare(rcode: number, recursion: boolean) {
  return { rcode, records: [], first: 0, authoritative: false, recursion }
}
