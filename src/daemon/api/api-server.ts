// Serves the Docker Engine API. Every request passes the authorizer (authorization/authorizer.ts). Those about the cluster are then answered from the replicated
// store, by this node or by the leader; all others go to an engine. Errors become Docker's JSON.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { hostname } from 'node:os'
import type { Duplex } from 'node:stream'
import { AS_HEADER } from '../../api/rbac/caller.ts'
import { refusal } from '../../api/validation/refusal.ts'
import { assert, CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { duplexPair } from '../../lib/net/duplex-pair.ts'
import { answerHalfClosedClients, type SilenceLimits } from '../../lib/net/half-close.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { joinHostPort } from '../addresses.ts'
import { acceptedMinor, versionText } from '../engine/api-version.ts'
import { Engine, type EngineAddress } from '../engine/engine.ts'
import { NetworkParts } from '../engine/network-parts.ts'
import { DOCKER_PLACES, type PluginPlaces } from '../plugins/find-plugin.ts'
import { apiRoutes } from './api-routes.ts'
import { AuditFile } from './audit/audit-file.ts'
import { Recorder, refusedConnection } from './audit/recorder.ts'
import { Authorizer } from './authorization/authorizer.ts'
import { AUTHORIZER_HEADERS, incomingRequestOf } from './authorization/incoming-request.ts'
import { OpenConnections } from './authorization/open-connections.ts'
import { RequestTable } from './authorization/request-table.ts'
import { readExecBody } from './authorization/trail.ts'
import { type ClusterAccess, FORWARD_PREFIX } from './cluster-access.ts'
import { BrokenExecs } from './engine/broken-execs.ts'
import { FailedLookUps, lookedUpImage } from './engine/failed-look-ups.ts'
import { outsidePause } from './engine/outside-pause.ts'
import { passRaw } from './engine/pass-raw.ts'
import { passThrough } from './engine/pass-through.ts'
import { EventHub } from './event-hub.ts'
import type { AuthorizedRequest, Origin, Via } from './http/authorized-request.ts'
import { Call, readBody, sendError } from './http/call.ts'
import { type ListenAddress, Listeners } from './http/connections.ts'
import { ownReportWait } from './http/own-report.ts'
import { managerCaller } from './http/passed-headers.ts'
import {
  gate,
  headerOf,
  hijackRequest,
  type RawRequest,
  readRawBody,
  refuseRaw,
  upgradeRequest,
  withoutHeaders,
} from './http/raw-request.ts'
import type { RequestName } from './http/request-name.ts'
import { RoutePlaces } from './http/route-places.ts'
import type { RoutedRequest } from './http/router.ts'
import { isOwnPath, type Route } from './http/router.ts'
import type { ServerContext } from './server-context.ts'
import { ClusterEngines } from './view/cluster-engines.ts'
import { ClusterView } from './view/cluster-view.ts'
import { OwnTasks } from './view/own-tasks.ts'

export interface ApiServerOptions {
  readonly cluster: ClusterAccess
  readonly engine: EngineAddress
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** creates a support bundle (.tar.gz) of this node; undefined: the route does not exist */
  readonly supportBundle?: () => Promise<Buffer>
  /** see ServerContext; undefined: plain containers get the engine's socket */
  readonly plainSocket?: ServerContext['plainSocket']
  /** the file for this node's audit log; undefined: none is written */
  readonly auditFile?: string
  /** the folder that records which execs have an open stream, so that swarmd knows them after a restart; undefined: none */
  readonly execFolder?: string
  /** default: where the engine looks for plugins */
  readonly pluginPlaces?: PluginPlaces
  readonly version: string
}

/**
 * How long an idle connection stays open. Clients close idle connections sooner. If the server closed one first, a
 * client that is just sending a request would get an error.
 */
const KEEP_ALIVE_MS = 120_000
/**
 * Stopping a container takes 10 s by default, so the wait for an answer is longer. A client that ends its side during an answer has usually
 * pressed Ctrl-C, which must soon stop a build or a followed log.
 */
const HALF_CLOSED_LIMITS: SilenceLimits = { waitingMs: 15_000, answeringMs: 1_000 }

export class ApiServer {
  readonly #options: ApiServerOptions
  readonly #engine: Engine
  readonly #lookUps: FailedLookUps
  readonly #events: EventHub
  readonly #table: RequestTable
  readonly #authorizer: Authorizer
  readonly #connections: OpenConnections
  readonly #places: RoutePlaces
  readonly #recorder: Recorder
  readonly #hostname = hostname()
  readonly #http: Server
  readonly #listeners: Listeners
  readonly #clusterView: ClusterView
  readonly #brokenExecs: BrokenExecs
  readonly #ownTasks: OwnTasks
  /**
   * Address of the API socket that shows only this machine's containers, for error texts. With several such sockets, the last one is used.
   */
  #ownSocket = 'unix:///run/swarmd/swarmd.sock'
  /** The TCP address for clients with certificates from the cluster's CA. With several such addresses, the last one is used. */
  #guarded: { readonly host: string; readonly port: number } | undefined
  readonly #origins = new WeakMap<object, Origin>()

  constructor(options: ApiServerOptions) {
    this.#options = options
    this.#engine = new Engine(options.engine, options.clock)
    this.#lookUps = new FailedLookUps(this.#engine)
    this.#events = new EventHub(options.cluster, options.clock)
    const untilOwnReport = ownReportWait(options.cluster, options.clock)
    this.#places = new RoutePlaces({ ...options, untilOwnReport })
    const context: ServerContext<ClusterAccess> = {
      cluster: options.cluster,
      engine: this.#engine,
      parts: new NetworkParts(this.#engine),
      pluginPlaces: options.pluginPlaces ?? DOCKER_PLACES,
      plainSocket: options.plainSocket ?? (async () => undefined),
      events: this.#events,
      clock: options.clock,
      random: options.random,
      version: options.version,
      remoteAddress: (nodeAddress) => this.#remoteAddress(nodeAddress),
      untilOwnReport,
      onLeader: (call, handle, url) => this.#places.onLeader(call, handle, url),
    }
    this.#table = new RequestTable(apiRoutes(context, options.supportBundle))
    const file = options.auditFile === undefined ? undefined : new AuditFile({ ...options, path: options.auditFile })
    this.#recorder = new Recorder({ ...options, file })
    this.#authorizer = new Authorizer({ ...options, table: this.#table, recorder: this.#recorder })
    this.#connections = new OpenConnections(options)
    // Requests have no time limit, because uploads (build, load) can take long.
    this.#http = createServer({ requestTimeout: 0, keepAliveTimeout: KEEP_ALIVE_MS })
    answerHalfClosedClients(this.#http, HALF_CLOSED_LIMITS)
    this.#http.on('request', (request: IncomingMessage, response: ServerResponse) => {
      void this.#serve(request, response, this.#originOf(request))
    })
    this.#http.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      void this.#serveRaw(this.#originOf(request), () => upgradeRequest(request, socket, head))
    })
    const engines = new ClusterEngines(options.cluster, options.clock)
    this.#brokenExecs = new BrokenExecs(options.execFolder)
    this.#ownTasks = new OwnTasks(engines, options.clock)
    this.#clusterView = new ClusterView({
      ...options,
      engines,
      ownEngine: this.#engine,
      events: this.#events,
      ownSocket: () => this.#ownSocket,
    })
    this.#listeners = new Listeners(
      (socket, address, identity) => {
        const from = address.kind === 'unix' ? address.path : (socket.remoteAddress ?? '')
        const caller = { identity, from, node: this.#hostname }
        this.#accept({ connection: socket, caller, via: 'client', seesCluster: address.clusterView === true })
      },
      (socket, error) => {
        const record = refusedConnection(error, socket.remoteAddress ?? '', this.#hostname, options.clock.wallMs())
        if (record) this.#recorder.add(record)
      },
    )
    this.clusterChanged()
  }

  /** All requests that the authorizer knows, each with the action that it requires. Only admins may send any other request. */
  get requests(): readonly RequestName[] {
    return this.#table.rows
  }

  /**
   * @returns the port of a TCP address, which the system chooses if the address has port 0; undefined for a unix socket
   * @throws {CodedError} ADDRESS_IN_USE
   */
  async listen(address: ListenAddress): Promise<number | undefined> {
    if (address.kind === 'unix' && !address.clusterView && !address.identity) this.#ownSocket = `unix://${address.path}`
    const port = await this.#listeners.listen(address)
    if (address.kind === 'tcp' && address.tls && 'admit' in address.tls && port !== undefined) {
      this.#guarded = { host: address.host, port }
    }
    return port
  }

  stopListening(path: string): void {
    this.#listeners.stop(path)
  }

  #remoteAddress(nodeAddress: string): string | undefined {
    if (!this.#guarded) return undefined
    const { host, port } = this.#guarded
    return `tcp://${joinHostPort(['0.0.0.0', '::'].includes(host) ? nodeAddress : host, port)}`
  }

  /** Connects to this API from inside the process. */
  dial(): Duplex {
    const [near, far] = duplexPair()
    this.#accept(this.#managerOrigin(far, 'tunnel', 'tunnel'))
    return near
  }

  /** Call this when this node's state (inactive, worker, manager …) or the known leader has changed. */
  clusterChanged(): void {
    this.#recorder.refresh()
    this.#authorizer.refresh()
    this.#events.refresh()
  }

  /** Serves a request that another manager forwarded to this node's control port. Its path begins with FORWARD_PREFIX. */
  handleForwarded(request: IncomingMessage, response: ServerResponse): void {
    request.url = (request.url ?? '/').slice(FORWARD_PREFIX.length)
    const { socket } = request
    void this.#serve(request, response, this.#managerOrigin(socket, 'forwarded', socket.remoteAddress ?? ''))
  }

  async close(): Promise<void> {
    this.#brokenExecs.close()
    this.#events.close()
    this.#authorizer.close()
    await this.#listeners.close()
    this.#http.close()
    await this.#recorder.close()
  }

  #managerOrigin(connection: Duplex, via: Via, from: string): Origin {
    return { connection, caller: managerCaller(from, this.#hostname), via, seesCluster: false }
  }

  #accept(origin: Origin): void {
    if (!this.#connections.admit(origin)) return
    this.#origins.set(origin.connection, origin)
    gate(origin.connection, {
      serve: (each) => this.#http.emit('connection', each),
      takeOver: (each, head) => void this.#serveRaw(origin, () => hijackRequest(each, head)),
    })
  }

  #originOf(request: IncomingMessage): Origin {
    const origin = this.#origins.get(request.socket)
    assert(origin, 'the HTTP server gets its connections from #accept')
    return origin
  }

  async #serveRaw(origin: Origin, parse: () => RawRequest): Promise<void> {
    try {
      // Node's HTTP server no longer listens for errors here, and a client may reset the connection while its request waits.
      origin.connection.on('error', () => {})
      const given = parse()
      const incoming = incomingRequestOf(origin, given, (name) => headerOf(given, name))
      const request = withoutHeaders(given, AUTHORIZER_HEADERS)
      await this.#authorizer.enter(incoming, (authorized) => this.#directRaw(authorized, request), { isRaw: true })
    } catch (error) {
      refuseRaw(origin.connection, error)
    }
  }

  /** Passes on a request that takes over its connection (attach, exec), and returns the status of the response. */
  async #directRaw(authorized: RoutedRequest, request: RawRequest): Promise<number> {
    if (authorized.route?.place === 'raw') {
      if (headerOf(request, 'upgrade') === undefined) throw upgradeRequired()
      return authorized.route.handle(authorized, request)
    }
    if (isOwnPath(authorized.target.path)) throw pageNotFound()
    const version = acceptedMinor(authorized.target.minor, (await this.#engine.knownLimits()).newestMinor)
    this.#brokenExecs.watch(authorized, request.client)
    if (authorized.rights.role !== 'admin') return this.#ownTasks.serveRaw(authorized, request, version)
    if (authorized.seesCluster && this.#clusterView.concerns(authorized))
      return this.#clusterView.serveRaw(authorized, request)
    const body = await readRawBody(request)
    return this.#outsidePause(authorized, () => passRaw(this.#engine, request, body))
  }

  #outsidePause<T>(authorized: RoutedRequest, pass: () => Promise<T>): Promise<T> {
    return outsidePause({ engine: this.#engine, gate: this.#options.cluster.pauseGate?.() }, authorized, pass)
  }

  async #serve(request: IncomingMessage, response: ServerResponse, origin: Origin): Promise<void> {
    try {
      const incoming = incomingRequestOf(origin, request, (name) => request.headers[name]?.toString())
      for (const name of AUTHORIZER_HEADERS) delete request.headers[name]
      const { path, minor } = incoming.target
      // Clients choose their API version from the answer to a ping, so only a ping needs the engine's current limits, not cached ones.
      const { newestMinor } = await (path === '/_ping' ? this.#engine.limits() : this.#engine.knownLimits())
      this.#setHeaders(response, newestMinor)
      await this.#authorizer.enter(incoming, async (authorized) => {
        const { as } = authorized.caller
        if (as !== undefined) response.setHeader(AS_HEADER, encodeURIComponent(as))
        await this.#direct(authorized, request, response, acceptedMinor(minor, newestMinor))
        return response.statusCode
      })
    } catch (error) {
      if (!response.destroyed) sendError(response, error)
    }
  }

  /** Passes a request to its handler. Only an admin's request can get the view of all nodes' containers, or go to an engine unchanged. */
  async #direct(
    authorized: RoutedRequest,
    request: IncomingMessage,
    response: ServerResponse,
    version: number,
  ): Promise<void> {
    const { route, rights, name } = authorized
    this.#lookUps.mark(request)
    this.#brokenExecs.refuseExitCode(authorized)
    if (rights.role !== 'admin') {
      if (route && name.object !== 'container') return this.#answer(authorized, route, request, response, version)
      return this.#ownTasks.serve(authorized, request, response, version)
    }
    if (authorized.seesCluster && this.#clusterView.concerns(authorized))
      return this.#clusterView.serve(authorized, request, response, version)
    if (route) return this.#answer(authorized, route, request, response, version)
    if (authorized.via === 'forwarded' || isOwnPath(authorized.target.path)) throw pageNotFound()
    const image = lookedUpImage(authorized)
    if (image !== undefined) return this.#lookUps.lookUp(image, request, response)
    const volume = removedVolumeName(authorized)
    const removed = this.#options.cluster.removedVolumes?.()
    if (volume !== undefined && removed) {
      const remove = () => passThrough(this.#engine, request, response).then(() => response.statusCode === 204)
      return removed.during(volume, remove)
    }
    const body = await readExecBody(authorized, request)
    return this.#outsidePause(authorized, () => passThrough(this.#engine, request, response, body))
  }

  #setHeaders(response: ServerResponse, newestMinor: number): void {
    response.setHeader('Api-Version', versionText(newestMinor))
    response.setHeader('Docker-Experimental', 'false')
    response.setHeader('Ostype', 'linux')
    response.setHeader('Server', `swarmd/${this.#options.version} (linux)`)
  }

  async #answer(
    authorized: RoutedRequest,
    route: Route,
    request: IncomingMessage,
    response: ServerResponse,
    version: number,
  ): Promise<void> {
    const body = route.streamsBody
      ? Buffer.alloc(0)
      : await readBody(request, route.place === 'node' ? route.maxBodyBytes : undefined)
    const { random } = this.#options
    const call = new Call({ authorized, request, response, version, body, random })
    authorized.trail.identify(call.objectId)
    switch (route.place) {
      case 'node':
        return route.handle(call)
      case 'manager':
        return this.#places.onManager(call, (state) => route.handle(call, state))
      case 'raw':
        throw upgradeRequired()
      case 'leader':
        return this.#places.onLeader(call, (state) => route.handle(call, state))
    }
  }
}

function removedVolumeName({ method, target }: AuthorizedRequest): string | undefined {
  return method === 'DELETE' ? /^\/volumes\/([\w.-]+)$/.exec(target.path)?.[1] : undefined
}

function upgradeRequired(): CodedError {
  return refusal('this request needs the headers "Connection: Upgrade" and "Upgrade: tcp"')
}

function pageNotFound(): CodedError {
  return new CodedError('PAGE_NOT_FOUND', 'page not found')
}
