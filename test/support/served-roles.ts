// A leader and a follower that serve the API for the objects of two-stacks.ts. Each user has a socket of his own on both.

import { connect } from 'node:net'
import { allObjects } from '../../src/api/kinds/kinds.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import type { RequestName } from '../../src/daemon/api/http/request-name.ts'
import type { StandInEngine } from './api-client.ts'
import { ApiCluster, NODE_ID } from './api-cluster.ts'
import type { Teardown } from './listen.ts'
import { follow, serveApi } from './served-api.ts'
import { setUser } from './served-authorizer.ts'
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

export async function serveRoles(test: Teardown): Promise<ServedRoles> {
  const cluster = await ApiCluster.inSwarm()
  cluster.addIngress()
  const { store } = cluster
  const stored = store.cluster()!
  for (const [name, rights] of Object.entries(USERS)) setUser(cluster, name, rights)
  cluster.apply([
    { kind: 'update', object: withCredentials(stored), expectedVersion: stored.meta.version },
    ...[...stackObjects('shop', NODE_ID), ...stackObjects('blog', NODE_ID)].map(
      (object) => ({ kind: 'create', object }) as const,
    ),
  ])
  let objects = allObjects(store)

  const options = { random: cluster.random, supportBundle: async () => Buffer.alloc(0) }
  const leader = await serveApi(test, { ...options, cluster, apiVersion: '1.52' })
  const { engine } = leader
  const following = new ApiCluster()
  await follow(test, leader, following, NODE_ID)
  const follower = await serveApi(test, { ...options, cluster: following, enginePath: engine.path })
  const roles = [cluster, following].map((each) => [each, each.current] as const)
  const sockets = new Map<string, string>()
  for (const [manager, api] of Object.entries({ leader, follower })) {
    api.cluster.dialed = async () => connect({ path: engine.path })
    for (const name of Object.keys(USERS))
      sockets.set(`${manager} ${name}`, await api.socketFor({ kind: 'user', name, serial: '01' }))
  }
  const socketOf = (user: string, manager = 'leader'): string => sockets.get(`${manager} ${user}`)!
  const remember = (): void => {
    objects = allObjects(store)
  }
  const reset = (): void => {
    store.restore(store.index + 1, objects)
    for (const [each, current] of roles) Object.assign(each, { store, current })
  }
  return { cluster, engine, requests: leader.server.requests, socketOf, remember, reset }
}
