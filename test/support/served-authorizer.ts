// A leader, a follower and a worker in one process, with users and the stacks of two-stacks.ts. The tasks of both stacks run on the worker.
// Every engine keeps what it receives.

import { createServer, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import type { User } from '../../src/api/objects.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import { type Clock, SystemClock } from '../../src/lib/time/clock.ts'
import { trustDigests } from '../../src/manager/trust/trusted-roots.ts'
import { ApiCluster, NODE_ID } from './api-cluster.ts'
import { listen, socketFolder, type Teardown } from './listen.ts'
import { aNode, UNSTORED } from './objects.ts'
import { follow, type ServedApi, serveApi } from './served-api.ts'
import { stackObjects } from './two-stacks.ts'

export const WORKER_ID = 'node000000000000000worker'

export interface Received {
  /** method and URL, without version */
  readonly request: string
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

export interface ServedNode extends ServedApi {
  /** what its engine has received, except swarmd's own questions for the engine's version */
  readonly received: Received[]
  readonly auditFile: string
  /** A socket whose clients are this user. */
  socketOf(name: string, options?: { readonly clusterView?: boolean }): Promise<string>
}

export interface ServedAuthorizer {
  readonly leader: ServedNode
  readonly follower: ServedNode
  readonly worker: ServedNode
}

export async function serveAuthorizer(test: Teardown, clock: Clock = new SystemClock()): Promise<ServedAuthorizer> {
  const leader = await serveNode(test, await ApiCluster.inSwarm(), clock)
  const follower = await serveNode(test, new ApiCluster(), clock)
  const worker = await serveNode(test, new ApiCluster(), clock)
  const objects = [
    aNode(WORKER_ID, { description: { Hostname: 'worker' } }),
    ...stackObjects('shop', WORKER_ID),
    ...stackObjects('blog', WORKER_ID),
  ]
  leader.cluster.apply(objects.map((object) => ({ kind: 'create', object })))
  worker.cluster.current = { kind: 'worker', nodeId: WORKER_ID, nodeAddress: '127.0.0.1', managers: [] }
  await follow(test, leader, follower.cluster)
  for (const { cluster } of [leader, follower]) {
    cluster.dialed = async (nodeId) => (nodeId === NODE_ID ? leader : worker).server.dial()
  }
  return { leader, follower, worker }
}

/** Creates, changes or, without rights, removes a user. His certificate has the serial that `socketOf` uses. */
export function setUser(cluster: ApiCluster, name: string, rights: Rights | undefined): void {
  const stored = cluster.store.byName('user', name)
  const root = trustDigests(cluster.store.cluster()!).issuer
  const certificate = { serial: '01', root, until: '2200-01-01T00:00:00Z', addresses: [] }
  const object: User = { kind: 'user', id: `id${name}`, meta: UNSTORED, name, rights: rights!, certificate }
  const expectedVersion = stored?.meta.version ?? 0
  if (!rights) cluster.apply([{ kind: 'remove', objectKind: 'user', id: object.id, expectedVersion }])
  else cluster.apply([stored ? { kind: 'update', object, expectedVersion } : { kind: 'create', object }])
}

async function serveNode(test: Teardown, cluster: ApiCluster, clock: Clock): Promise<ServedNode> {
  const received: Received[] = []
  const auditFile = join(socketFolder(test), 'audit.log')
  const engine = createServer((request, response) => void answer(request, response, received))
  engine.on('upgrade', (request: IncomingMessage, socket: Socket, head: Buffer) => {
    received.push(receivedOf(request, head.toString()))
    socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n')
    socket.on('error', () => {}).pipe(socket)
  })
  const api = await serveApi(test, { cluster, clock, auditFile, enginePath: await listen(test, engine) })
  const socketOf: ServedNode['socketOf'] = (name, view) => api.socketFor({ kind: 'user', name, serial: '01' }, view)
  return { ...api, received, auditFile, socketOf }
}

function receivedOf({ method, url = '', headers }: IncomingMessage, body: string): Received {
  return { request: `${method} ${url.replace(/^\/v1\.\d+/, '').replace(/\?$/, '')}`, headers, body }
}

/** Logs, stats and events never end. Each exec gets a new id. */
async function answer(request: IncomingMessage, response: ServerResponse, received: Received[]): Promise<void> {
  const url = request.url ?? ''
  let body = ''
  for await (const chunk of request) body += String(chunk)
  if (!/^(?:\/v1\.\d+)?\/(?:_ping|version)$/.test(url)) received.push(receivedOf(request, body))
  if (/\/(?:logs|stats|events)\b/.test(url)) response.write('{}\n')
  else if (url.endsWith('/exec')) response.writeHead(201).end(JSON.stringify({ Id: `exec${received.length}` }))
  else response.end(/\/networks(?:\?|$)/.test(url) ? '[]' : '{"ApiVersion":"1.51"}')
}
