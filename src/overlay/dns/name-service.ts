// Starts the name server when the data plane's network namespace has been created, and stops it when the namespace is removed. The holder
// process opens the name server's sockets in that namespace, and keeps them open while the server process restarts.

import type { Socket as UdpSocket } from 'node:dgram'
import { statSync } from 'node:fs'
import { createServer, type Server } from 'node:net'
import type { DataPlaneKey, DataPlaneProblem } from '../../api/networks/data-plane.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { HolderLink } from '../process/holder-link.ts'
import { DNS_TCP_SOCKET, DNS_UDP_SOCKET } from '../process/holder-protocol.ts'
import { type RawHandle, readFrom, type SocketSpec, serveFrom } from '../process/raw-socket.ts'
import { type DataPlaneConfig, DNS_ADDRESS, namespacePath } from '../records/data-plane-config.ts'
import type { DesiredState, LocalAttachment } from '../records/desired-state.ts'
import { linkAddresses } from '../report/host-facts.ts'
import type { EngineView } from './dns-clients.ts'
import { DnsServer } from './dns-server.ts'
import { HostNameServers } from './host-name-servers.ts'
import { tcpTransport, udpTransport } from './lookup.ts'
import { UpstreamWatch } from './upstream-watch.ts'

export interface NameServiceOptions {
  readonly state: () => DesiredState
  readonly locals: () => Iterable<LocalAttachment>
  readonly engine: EngineView
  /** Called when `problems` has changed. */
  readonly onProblems: () => void
  readonly holder: HolderLink
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

const DNS_PORT = 53
/** Reading the machine's addresses starts a program, and the proxy asks ten times a second. */
const ADDRESSES_FRESH_MS = 10_000

export class NameService {
  readonly #options: NameServiceOptions
  readonly #nameServers: HostNameServers
  readonly #upstream: UpstreamWatch
  #server: DnsServer | undefined
  #namespace = ''
  #addresses: { readonly atMs: number; readonly read: Promise<readonly string[]> } | undefined

  constructor(options: NameServiceOptions) {
    this.#options = options
    this.#nameServers = new HostNameServers({ except: [DNS_ADDRESS], clock: options.clock })
    this.#upstream = new UpstreamWatch({
      servers: () => {
        const ofEngine = options.engine.names.nameServers
        return ofEngine.length > 0 ? ofEngine : this.#nameServers.current()
      },
      onChange: options.onProblems,
      udp: udpTransport(DNS_PORT),
      tcp: tcpTransport(DNS_PORT),
      clock: options.clock,
      random: options.random,
    })
  }

  get problems(): readonly DataPlaneProblem[] {
    return [...this.#upstream.problems, ...(this.#server?.problems ?? [])]
  }

  /** Reads the host's list of name servers. Must be called before all other methods. */
  load(): Promise<void> {
    return this.#nameServers.load()
  }

  /** @throws {CodedError} SOCKET_FAILED */
  async open(config: DataPlaneConfig): Promise<void> {
    const { holder, state, locals, engine, clock, random, log } = this.#options
    const namespace = namespacePath(config)
    const { udp, tcp, serve } = await openDnsSockets(holder, namespace, config.dnsAddress)
    const hostNameServers = () => this.#nameServers.current()
    const onOutcome = this.#upstream.observe.bind(this.#upstream)
    this.#server = new DnsServer({
      udp,
      tcp: [tcp],
      state,
      locals,
      engine,
      hostNameServers,
      openSockets: (sandbox, specs) => holder.openUnheld(sandbox, specs),
      ownAddresses: () => this.#ownAddresses(),
      onProblems: this.#options.onProblems,
      onOutcome,
      clock,
      random,
      log,
    })
    await serve()
    this.#namespace = namespaceId(namespace)
  }

  #ownAddresses(): Promise<readonly string[]> {
    const atMs = this.#options.clock.nowMs()
    if (!this.#addresses || atMs - this.#addresses.atMs > ADDRESSES_FRESH_MS)
      this.#addresses = { atMs, read: linkAddresses() }
    return this.#addresses.read
  }

  /** Restarts the name server if the data plane's namespace was replaced. */
  async audit(config: DataPlaneConfig): Promise<void> {
    if (this.#server && this.#namespace === namespaceId(namespacePath(config))) return
    this.close()
    await this.open(config)
  }

  /** @param keys keys of the changed records; `undefined`: any record may have changed */
  changed(keys: readonly DataPlaneKey[] | undefined): void {
    this.#server?.changed(keys)
  }

  attachmentsChanged(): void {
    this.#server?.attachmentsChanged()
  }

  /** Stops the name server. The holder process keeps its sockets open for the next one. */
  close(): void {
    this.#upstream.reset()
    this.#server?.close()
    this.#server = undefined
  }

  /** Closes the name server's sockets, also in the holder process. Call this after the data plane's namespace was removed. */
  end(): void {
    this.close()
    dropDnsSockets(this.#options.holder)
  }
}

interface DnsSockets {
  /** The first socket is bound to the name server's own address, the second to all addresses. */
  readonly udp: readonly UdpSocket[]
  readonly tcp: Server
  /** Starts accepting TCP connections. Call it after setting the event listeners of `tcp`. */
  readonly serve: () => Promise<void>
}

/**
 * Returns the inode number of a network namespace, which identifies it. The name does not: a later namespace can
 * get the same name.
 * @throws system errors
 */
export function namespaceId(path: string): string {
  // Synchronous, since audits call this often and the file is in memory: the thread pool would cost more than the call.
  return String(statSync(path).ino)
}

/** The names contain the namespace's id, so that sockets of a deleted namespace are never reused. */
export function dnsSockets(namespace: string, address: string): readonly [SocketSpec, SocketSpec, SocketSpec] {
  const id = namespaceId(namespace)
  return [
    { kind: 'udp', name: `${DNS_UDP_SOCKET}-own@${id}`, host: address, port: DNS_PORT },
    { kind: 'udp', name: `${DNS_UDP_SOCKET}-any@${id}`, host: '0.0.0.0', port: DNS_PORT },
    { kind: 'tcp', name: `${DNS_TCP_SOCKET}@${id}`, host: '0.0.0.0', port: DNS_PORT },
  ]
}

/**
 * Returns the sockets that the holder process has, after it has opened the missing ones.
 * @throws {CodedError} SOCKET_FAILED
 */
async function openDnsSockets(holder: HolderLink, namespace: string, address: string): Promise<DnsSockets> {
  const specs = dnsSockets(namespace, address)
  const [own, any, stream] = specs
  // closes the sockets of deleted namespaces, since an open socket keeps its namespace alive
  const wanted = new Set(specs.map(({ name }) => name))
  holder.drop(dnsNames(holder).filter((name) => !wanted.has(name)))
  await holder.open(namespace, specs)
  const handle = ({ name }: SocketSpec): RawHandle => {
    const found = holder.socket(name)
    if (!found) throw new CodedError('SOCKET_FAILED', `${name} was not opened`)
    return found
  }
  const tcp = createServer({ allowHalfOpen: true })
  return {
    udp: [await readFrom(handle(own), 'udp4'), await readFrom(handle(any), 'udp4')],
    tcp,
    serve: () => serveFrom(tcp, handle(stream)),
  }
}

/** Closes the name server's sockets, also in the holder process. Call this after the data plane's namespace was removed. */
function dropDnsSockets(holder: HolderLink): void {
  holder.drop(dnsNames(holder))
}

function dnsNames(holder: HolderLink): readonly string[] {
  return holder.names.filter((name) => name.startsWith(DNS_UDP_SOCKET) || name.startsWith(DNS_TCP_SOCKET))
}
