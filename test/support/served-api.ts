// Serves swarmd's API in this process, on a unix socket, with a cluster in memory and a stand-in for the engine. Ends with the test.

import { createServer } from 'node:http'
import { join } from 'node:path'
import type { Identity } from '../../src/api/rbac/caller.ts'
import { ApiServer, type ApiServerOptions } from '../../src/daemon/api/api-server.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { type Answer, type Asked, ask, type StandInEngine, standInEngine } from './api-client.ts'
import { ApiCluster } from './api-cluster.ts'
import { listen, socketFolder, type Teardown } from './listen.ts'

export interface ApiOptions
  extends Partial<Pick<ApiServerOptions, 'clock' | 'random' | 'auditFile' | 'supportBundle'>> {
  /** default: a node that is in no swarm */
  readonly cluster?: ApiCluster
  /** the newest that the stand-in engine has */
  readonly apiVersion?: string
  /** the socket of another engine; the stand-in then gets no request */
  readonly enginePath?: string
}

export interface ServedApi {
  /** also the place of the sockets of plugins */
  readonly folder: string
  /** the local socket, for admins */
  readonly socket: string
  readonly engine: StandInEngine
  readonly cluster: ApiCluster
  readonly server: ApiServer
  readonly call: (method: string, path: string, body?: unknown, headers?: Asked['headers']) => Promise<Answer>
  /** Opens one more socket, whose clients have this identity. */
  readonly socketFor: (identity: Identity, options?: { readonly clusterView?: boolean }) => Promise<string>
}

export async function serveApi(test: Teardown, options: ApiOptions = {}): Promise<ServedApi> {
  const { cluster = new ApiCluster(), apiVersion, enginePath, ...given } = options
  const folder = socketFolder(test)
  const engine = await standInEngine(join(folder, 'engine.sock'), apiVersion)
  const server = new ApiServer({
    cluster,
    engine: { kind: 'unix', path: enginePath ?? engine.path },
    clock: new SystemClock(),
    random: cluster.random,
    log: silentLog,
    pluginPlaces: { sockets: folder, specs: [] },
    version: '1.2.3',
    ...given,
  })
  const socket = join(folder, 'swarmd.sock')
  await server.listen({ kind: 'unix', path: socket })
  test.teardown(async () => {
    await server.close()
    await engine.close()
  })
  let sockets = 0
  const socketFor: ServedApi['socketFor'] = async (identity, view) => {
    const path = join(folder, `${++sockets}.sock`)
    await server.listen({ kind: 'unix', path, identity, ...view })
    return path
  }
  const call: ServedApi['call'] = (method, path, body, headers = {}) => ask(socket, method, path, { body, headers })
  return { folder, socket, engine, cluster, server, call, socketFor }
}

/** A leader, after `swarm init`. */
export async function serveSwarm(test: Teardown, options?: ApiOptions): Promise<ServedApi> {
  const api = await serveApi(test, options)
  const { status, text } = await api.call('POST', '/swarm/init', { ListenAddr: '127.0.0.1:2377' })
  if (status !== 200) throw new Error(`swarm init answered ${status}: ${text}`)
  return api
}

/** Makes `cluster` a manager that reads the leader's store and forwards to its API. @returns the URLs that it forwards */
export async function follow(
  test: Teardown,
  leader: ServedApi,
  cluster: ApiCluster,
  nodeId = 'follower',
): Promise<readonly string[]> {
  const forwarded: string[] = []
  const control = createServer((request, response) => {
    forwarded.push(request.url ?? '')
    leader.server.handleForwarded(request, response)
  })
  cluster.store = leader.cluster.store
  cluster.leaderSocket = await listen(test, control)
  const propose = () => Promise.reject(new Error('a follower proposes nothing'))
  cluster.become({ nodeId, isLeader: false, proposer: { propose } })
  return forwarded
}
