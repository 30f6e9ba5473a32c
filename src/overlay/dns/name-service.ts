// Starts the name server when the data plane's network namespace has been created, and stops it when the namespace is removed.

import type { DataPlaneKey, DataPlaneProblem } from '../../api/data-plane.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { HolderLink } from '../process/holder-link.ts'
import { type DataPlaneConfig, DNS_ADDRESS, namespacePath } from '../records/data-plane-config.ts'
import type { DesiredState, LocalAttachment } from '../records/desired-state.ts'
import type { EngineView } from './dns-clients.ts'
import { DnsServer } from './dns-server.ts'
import { dropDnsSockets, namespaceId, openDnsSockets } from './dns-sockets.ts'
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

export class NameService {
  readonly #options: NameServiceOptions
  readonly #nameServers: HostNameServers
  readonly #upstream: UpstreamWatch
  #server: DnsServer | undefined
  #namespace = ''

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
    return this.#upstream.problems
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
      onOutcome,
      clock,
      random,
      log,
    })
    await serve()
    this.#namespace = namespaceId(namespace)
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
