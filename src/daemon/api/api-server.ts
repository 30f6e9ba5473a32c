// Serves the Docker Engine API. Requests about the cluster are answered from the replicated store, by this node or by the leader; all
// others go to the local engine. Errors become Docker's JSON.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { httpStatus } from '../../api/error-status.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import { duplexPair } from '../../lib/duplex-pair.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import { joinHostPort } from '../addresses.ts'
import { DOCKER_PLACES, type PluginPlaces } from '../plugins/find-plugin.ts'
import { apiRoutes } from './api-routes.ts'
import { EventHub } from './cluster/event-hub.ts'
import { type ClusterAccess, FORWARD_PREFIX } from './cluster-access.ts'
import { Engine, type EngineAddress } from './engine/engine.ts'
import { NetworkParts } from './engine/network-parts.ts'
import { passRaw, passThrough, passUpgrade, refuseRaw } from './engine/pass-through.ts'
import { acceptedMinor, parseTarget, type Target, versionText } from './http/api-version.ts'
import { asksForRetry, Call, isRepeatable, REMOVAL_HEADER, RETRY_HEADER, readBody, sendError } from './http/call.ts'
import { type ListenAddress, Listeners } from './http/connections.ts'
import { forward } from './http/forward.ts'
import { gate } from './http/hijack-gate.ts'
import { type Match, Router } from './http/router.ts'
import { type ManagerState, noLeader, requireManager, unknownOutcome } from './node-state.ts'
import type { ServerContext } from './server-context.ts'
import { ClusterView, VIEW_HEADER } from './view/cluster-view.ts'

export interface ApiServerOptions {
  readonly cluster: ClusterAccess
  readonly engine: EngineAddress
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** creates a support bundle (.tar.gz) of this node; undefined: the route does not exist */
  readonly supportBundle?: () => Promise<Buffer>
  /** default: where the engine looks for plugins */
  readonly pluginPlaces?: PluginPlaces
  /** swarmd's version, for /version */
  readonly version: string
}

const ASKS_FOR_CLUSTER = new RegExp(`^${VIEW_HEADER}: *cluster *\r$`, 'im')

/** How long a request waits for a leader before it fails. */
const LEADER_WAIT_MS = 5_000
const LEADER_RETRY_MS = 50
/**
 * How long an idle connection stays open. Clients close idle connections sooner. If the server closed one first, a
 * client that is just sending a request would get an error.
 */
const KEEP_ALIVE_MS = 120_000

export class ApiServer {
  readonly #options: ApiServerOptions
  readonly #engine: Engine
  readonly #events: EventHub
  readonly #router: Router
  readonly #http: Server
  readonly #listeners: Listeners
  readonly #clusterView: ClusterView
  /**
   * The socket that shows only this machine's containers. Error texts tell users to connect to it. If there are
   * several, it is the last one.
   */
  #ownSocket = 'unix:///run/swarmd/swarmd.sock'
  /** The TCP address for clients with certificates from the cluster's CA. If there are several, it is the last one. */
  #guarded: { readonly host: string; readonly port: number } | undefined
  /** Connections whose clients see the containers of all nodes, not only those of this machine. */
  readonly #viewers = new WeakSet<object>()

  constructor(options: ApiServerOptions) {
    this.#options = options
    this.#engine = new Engine(options.engine, options.clock)
    this.#events = new EventHub(options.cluster, options.clock)
    const context: ServerContext = {
      cluster: options.cluster,
      engine: this.#engine,
      parts: new NetworkParts(this.#engine),
      pluginPlaces: options.pluginPlaces ?? DOCKER_PLACES,
      events: this.#events,
      clock: options.clock,
      random: options.random,
      version: options.version,
      remoteAddress: (nodeAddress) => this.#remoteAddress(nodeAddress),
      onLeader: (call, handle, url) => this.#onLeader(call, handle, url),
    }
    this.#router = new Router(apiRoutes(context, options.supportBundle))
    // Requests have no time limit, because uploads (build, load) can take long.
    this.#http = createServer({ requestTimeout: 0, keepAliveTimeout: KEEP_ALIVE_MS })
    this.#http.on('request', (request: IncomingMessage, response: ServerResponse) => {
      void this.#serve(request, response, false)
    })
    this.#http.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      void this.#upgrade(request, socket, head)
    })
    this.#clusterView = new ClusterView({ ...options, events: this.#events, ownSocket: () => this.#ownSocket })
    this.#listeners = new Listeners((socket, address) => this.#accept(socket, address.clusterView === true))
    this.#events.refresh()
  }

  /**
   * @returns the port of a TCP address, which the system chooses if the address has port 0; undefined for a unix socket
   * @throws {CodedError} ADDRESS_IN_USE
   */
  async listen(address: ListenAddress): Promise<number | undefined> {
    if (address.kind === 'unix' && !address.clusterView) this.#ownSocket = `unix://${address.path}`
    const port = await this.#listeners.listen(address)
    if (address.kind === 'tcp' && address.tls && 'admit' in address.tls && port !== undefined) {
      this.#guarded = { host: address.host, port }
    }
    return port
  }

  #remoteAddress(nodeAddress: string): string | undefined {
    if (!this.#guarded) return undefined
    const { host, port } = this.#guarded
    return `tcp://${joinHostPort(['0.0.0.0', '::'].includes(host) ? nodeAddress : host, port)}`
  }

  /** Connects to this API from inside the process. */
  dial(): Duplex {
    const [near, far] = duplexPair()
    this.#accept(far, false)
    return near
  }

  /** Call this when this node's state (inactive, worker, manager …) or the known leader has changed. */
  clusterChanged(): void {
    this.#events.refresh()
  }

  /** Serves a request that another manager forwarded to this node's control port. Its path begins with FORWARD_PREFIX. */
  handleForwarded(request: IncomingMessage, response: ServerResponse): void {
    request.url = (request.url ?? '/').slice(FORWARD_PREFIX.length)
    void this.#serve(request, response, true)
  }

  async close(): Promise<void> {
    this.#events.close()
    await this.#listeners.close()
    this.#http.close()
  }

  #accept(socket: Duplex, seesCluster: boolean): void {
    if (seesCluster) this.#viewers.add(socket)
    gate(socket, {
      serve: (each) => this.#http.emit('connection', each),
      takeOver: (each, head) => void this.#takeOver(each, head),
    })
  }

  async #takeOver(socket: Duplex, head: Buffer): Promise<void> {
    try {
      const text = head.toString('latin1')
      const [, url = '/', rest = ''] = /^POST (\S+)([\s\S]*)$/.exec(text) ?? []
      const target = parseTarget(url)
      await this.#checkVersion(target)
      if (this.#viewers.has(socket) || ASKS_FOR_CLUSTER.test(text)) {
        await this.#clusterView.takeOver(target, socket, rest)
        return
      }
      const versioned = await this.#engine.versionedUrl(url)
      await passRaw(this.#engine, socket, Buffer.from(`POST ${versioned}${rest}`, 'latin1'))
    } catch (error) {
      refuseRaw(socket, error)
    }
  }

  async #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    try {
      const target = parseTarget(request.url ?? '/')
      const { path } = target
      if (this.#router.isOwn(path)) throw pageNotFound()
      await this.#checkVersion(target)
      if (this.#seesCluster(request) && this.#clusterView.concerns(request.method ?? 'GET', path)) {
        await this.#clusterView.upgrade(request, socket, head)
      } else await passUpgrade(this.#engine, request, socket, head)
    } catch (error) {
      refuseRaw(socket, error)
    }
  }

  async #serve(request: IncomingMessage, response: ServerResponse, forwarded: boolean): Promise<void> {
    const target = parseTarget(request.url ?? '/')
    try {
      // Clients choose their API version from the answer to a ping, so only that one must show an engine that was just replaced.
      const { newestMinor } = await (target.path === '/_ping' ? this.#engine.limits() : this.#engine.knownLimits())
      this.#setHeaders(response, newestMinor)
      const version = acceptedMinor(target.minor, newestMinor)
      if (
        !forwarded &&
        this.#seesCluster(request) &&
        this.#clusterView.concerns(request.method ?? 'GET', target.path)
      ) {
        await this.#clusterView.serve(request, response, version)
        return
      }
      const match = this.#router.match(request.method ?? 'GET', target.path)
      if (match !== undefined) await this.#answer(request, response, target, version, match, forwarded)
      else if (forwarded || this.#router.isOwn(target.path)) throw pageNotFound()
      else await passThrough(this.#engine, request, response)
    } catch (error) {
      this.#report(request, target, error)
      if (!response.destroyed) sendError(response, error)
    }
  }

  /** @throws {CodedError} CLIENT_VERSION */
  async #checkVersion({ minor }: Target): Promise<void> {
    acceptedMinor(minor, (await this.#engine.knownLimits()).newestMinor)
  }

  #seesCluster(request: IncomingMessage): boolean {
    return this.#viewers.has(request.socket) || request.headers[VIEW_HEADER] === 'cluster'
  }

  #setHeaders(response: ServerResponse, newestMinor: number): void {
    response.setHeader('Api-Version', versionText(newestMinor))
    response.setHeader('Docker-Experimental', 'false')
    response.setHeader('Ostype', 'linux')
    response.setHeader('Server', `swarmd/${this.#options.version} (linux)`)
  }

  #report(request: IncomingMessage, target: Target, error: unknown): void {
    const fields = { method: request.method, path: target.path, code: errorCode(error), error: errorMessage(error) }
    if (httpStatus(error) === 500 && !(error instanceof CodedError)) {
      this.#options.log.error(
        { ...fields, stack: error instanceof Error ? error.stack : undefined },
        'API request failed',
      )
    } else this.#options.log.debug(fields, 'API request refused')
  }

  async #answer(
    request: IncomingMessage,
    response: ServerResponse,
    target: Target,
    version: number,
    { route, id }: Match,
    forwarded: boolean,
  ): Promise<void> {
    const body = route.streamsBody
      ? Buffer.alloc(0)
      : await readBody(request, route.place === 'node' ? route.maxBodyBytes : undefined)
    const { random } = this.#options
    const call = new Call({ target, request, response, version, id, body, forwarded, random })
    switch (route.place) {
      case 'node':
        return route.handle(call)
      case 'manager':
        return this.#onManager(call, (state) => route.handle(call, state))
      case 'leader':
        return this.#onLeader(call, (state) => route.handle(call, state))
    }
  }

  /**
   * Calls `handle` as soon as this manager's state is current, so that the answer shows every write that was
   * acknowledged before the request.
   */
  async #onManager(call: Call, handle: (state: ManagerState) => Promise<void>): Promise<void> {
    await this.#untilLed(call, async () => {
      requireManager(this.#options.cluster.state())
      await this.#readIndex(call)
      await handle(requireManager(this.#options.cluster.state()))
      return 'answered'
    })
  }

  async #onLeader(call: Call, handle: (state: ManagerState) => Promise<void>, url?: string): Promise<void> {
    const { cluster, clock } = this.#options
    await this.#untilLed(call, async () => {
      const state = cluster.state()
      if (call.forwarded && (state.kind !== 'manager' || !state.isLeader)) {
        throw new CodedError('NOT_LEADER', 'this manager is not the leader')
      }
      const manager = requireManager(state)
      if (manager.isLeader) {
        // Checks that this manager still leads: a leader that has lost the connection to the other managers has old
        // state.
        if (call.method === 'GET') await this.#readIndex(call)
        await handle(manager)
        return 'answered'
      }
      return manager.leader === undefined ? 'retry' : forward(cluster, clock, manager.leader, call, url)
    })
  }

  /**
   * Waits until this manager's state is current. Fails if the cluster has no leader after LEADER_WAIT_MS. If there is a
   * leader that is only slow, the wait has no time limit.
   */
  async #readIndex({ signal }: Call): Promise<void> {
    const { cluster, clock } = this.#options
    const answered = new AbortController()
    const leaderless = async (): Promise<void> => {
      await sleep(clock, LEADER_WAIT_MS, signal, answered.signal)
      if (answered.signal.aborted) return
      const state = cluster.state()
      const isLed = state.kind !== 'manager' || state.isLeader || state.leader !== undefined
      if (!isLed && !signal.aborted) throw noLeader()
      await index
    }
    const index = cluster.readIndex()
    try {
      await Promise.race([index, leaderless()])
    } finally {
      answered.abort()
    }
  }

  /** Repeats `attempt` for at most LEADER_WAIT_MS while the cluster has no leader. */
  async #untilLed(call: Call, attempt: () => Promise<'answered' | 'retry'>): Promise<void> {
    const { clock } = this.#options
    const deadlineMs = clock.nowMs() + LEADER_WAIT_MS
    let unknown = false
    for (;;) {
      try {
        if ((await attempt()) === 'answered') return
      } catch (error) {
        // A forwarded request is not repeated here: these headers tell the manager that forwarded it to repeat it.
        const unseen = errorCode(error) === 'PROPOSAL_UNKNOWN' && isRepeatable(call)
        if (unseen && call.forwarded) {
          call.response.setHeader(RETRY_HEADER, '1')
          if (call.removal.id !== undefined) call.response.setHeader(REMOVAL_HEADER, call.removal.id)
        }
        if (!(asksForRetry(error) || unseen) || call.forwarded || call.response.headersSent) throw error
        unknown ||= unseen
      }
      if (call.signal.aborted) return
      if (clock.nowMs() >= deadlineMs) throw unknown ? unknownOutcome() : noLeader()
      await sleep(clock, LEADER_RETRY_MS, call.signal)
    }
  }
}

function pageNotFound(): CodedError {
  return new CodedError('PAGE_NOT_FOUND', 'page not found')
}
