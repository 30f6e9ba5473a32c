// A leader and a follower that serve the API for the objects of two-stacks.ts. Each user has a socket of his own on both.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { allObjects } from '../../src/api/kinds/kinds.ts'
import type { StoreObject } from '../../src/api/objects.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import { ApiServer } from '../../src/daemon/api/api-server.ts'
import type { RequestName } from '../../src/daemon/api/http/request-name.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { trustDigests } from '../../src/manager/trust/trusted-roots.ts'
import { type StandInEngine, standInEngine } from './api-client.ts'
import { ApiCluster, NODE_ID } from './api-cluster.ts'
import { UNSTORED } from './objects.ts'
import { stackObjects, withCredentials } from './two-stacks.ts'

export const USERS = {
  viewer: { role: 'viewer', stacks: ['shop'] },
  reader: { role: 'viewer', stacks: ['shop'], logs: true },
  operator: { role: 'operator', stacks: ['shop'] },
  deployer: { role: 'deployer', stacks: ['shop'] },
  'viewer-of-all': { role: 'viewer' },
  'operator-of-all': { role: 'operator' },
  'deployer-of-all': { role: 'deployer' },
  admin: { role: 'admin' },
} as const satisfies Record<string, Rights>
export type UserName = keyof typeof USERS

export type Manager = 'leader' | 'follower'

export interface ServedRoles {
  /** the leader's; the follower shares its store and its engine */
  readonly cluster: ApiCluster
  readonly engine: StandInEngine
  readonly requests: readonly RequestName[]
  socketOf(user: UserName, manager?: Manager): string
  /** Makes the present state the one to which `reset` returns. */
  remember(): void
  reset(): void
}

export async function serveRoles(test: { teardown(handler: () => Promise<void>): void }): Promise<ServedRoles> {
  const folder = mkdtempSync(join(tmpdir(), 'swarmd-roles-'))
  const engine = await standInEngine(join(folder, 'engine.sock'), '1.52')
  const cluster = await ApiCluster.inSwarm()
  cluster.addIngress()
  const { store } = cluster
  const stored = store.cluster()!
  const certificate = {
    serial: '01',
    root: trustDigests(stored).issuer,
    until: '2999-01-01T00:00:00.000000000Z',
    addresses: [],
  }
  const users = Object.entries(USERS).map(
    ([name, rights]): StoreObject => ({ kind: 'user', id: name, meta: UNSTORED, name, rights, certificate }),
  )
  cluster.apply([
    { kind: 'update', object: withCredentials(stored), expectedVersion: stored.meta.version },
    ...[...users, ...stackObjects('shop', NODE_ID), ...stackObjects('blog', NODE_ID)].map(
      (object) => ({ kind: 'create', object }) as const,
    ),
  ])
  let objects = allObjects(store)

  const following = new ApiCluster()
  following.store = store
  following.leaderSocket = join(folder, 'control.sock')
  for (const each of [cluster, following]) each.dialed = async () => connect({ path: engine.path })
  const serve = (access: ApiCluster): ApiServer =>
    new ApiServer({
      cluster: access,
      engine: { kind: 'unix', path: engine.path },
      clock: new SystemClock(),
      random: cluster.random,
      log: silentLog,
      supportBundle: async () => Buffer.alloc(0),
      pluginPlaces: { sockets: folder, specs: [] },
      version: '1.2.3',
    })
  const become = (): void => {
    cluster.store = store
    cluster.become()
    following.store = store
    following.become({
      isLeader: false,
      proposer: { propose: () => Promise.reject(new Error('a follower proposes nothing')) },
    })
  }
  become()
  const servers = { leader: serve(cluster), follower: serve(following) }
  const control = createServer((request, response) => servers.leader.handleForwarded(request, response))
  await once(control.listen(following.leaderSocket), 'listening')
  const socketOf = (user: string, manager = 'leader'): string => join(folder, `${manager}-${user}.sock`)
  for (const [manager, server] of Object.entries(servers))
    for (const name of Object.keys(USERS))
      await server.listen({
        kind: 'unix',
        path: socketOf(name, manager),
        identity: { kind: 'user', name, serial: '01' },
      })
  test.teardown(async () => {
    control.closeAllConnections()
    control.close()
    for (const server of Object.values(servers)) await server.close()
    await engine.close()
    rmSync(folder, { recursive: true })
  })
  const remember = (): void => {
    objects = allObjects(store)
  }
  const reset = (): void => {
    store.restore(store.index + 1, objects)
    become()
  }
  return { cluster, engine, requests: servers.leader.requests, socketOf, remember, reset }
}
