// The API of one manager in this process, with clients for its users. Users and certificates are made as an admin makes them.

import { dirname, join } from 'node:path'
import type { Test } from 'tap'
import type { Identity } from '../../src/api/rbac/caller.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import { rightsJson } from '../../src/api/rbac/user-json.ts'
import { AccessGuard } from '../../src/daemon/api/authorization/access-guard.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { userNamed } from '../../src/manager/rbac/users.ts'
import { swarmctl as runSwarmctl } from '../cli/compose-run.ts'
import { type Answer, type Asked, ask } from './api-client.ts'
import { ApiCluster } from './api-cluster.ts'
import { type ServedApi, serveApi } from './served-api.ts'

export interface Ran {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export interface Client {
  /** a unix socket whose connections have the client's identity, for `ask`, `open` and `speak` */
  readonly socket: string
  ask(method: string, path: string, asked?: Asked): Promise<Answer>
  /** A user's commands go over TLS, with his certificate. */
  swarmctl(...words: readonly string[]): Promise<Ran>
}

export interface UserClient extends Client {
  /** the exported context, for `docker context import` */
  readonly contextFile: string
}

export interface RbacApi extends ServedApi {
  readonly guard: AccessGuard
  /** on 127.0.0.1, with TLS */
  readonly port: number
  /** the local socket */
  readonly admin: Client
  /** Creates a user and exports his context. @param flags of `context export` */
  user(name: string, rights: Rights, ...flags: readonly string[]): Promise<UserClient>
  /** Exports the context of any name. */
  exported(name: string, ...flags: readonly string[]): Promise<UserClient>
  clientFor(identity: Identity): Promise<Client>
}

export async function rbacApi(t: Pick<Test, 'teardown'>): Promise<RbacApi> {
  const api = await serveApi(t, { cluster: await ApiCluster.inSwarm() })
  const { cluster, server, folder } = api
  const guard = new AccessGuard({
    cluster,
    clock: new SystemClock(),
    random: cluster.random,
    log: silentLog,
    verify: true,
  })
  const port = (await server.listen({ kind: 'tcp', host: '127.0.0.1', port: 0, tls: guard })) ?? 0
  guard.refresh()
  t.teardown(() => guard.close())
  let made = 0
  const clientFor = async (identity: Identity): Promise<Client> => clientAt(await api.socketFor(identity))
  const admin = clientAt(api.socket)
  const exported = async (name: string, ...flags: readonly string[]): Promise<UserClient> => {
    const context = `context-${made++}`
    const contextFile = join(folder, context)
    succeeded(await admin.swarmctl('context', 'export', ...flags, name, contextFile))
    succeeded(await admin.swarmctl('context', 'import', context, contextFile))
    const serial = userNamed(cluster.store, name)?.certificate?.serial ?? ''
    return {
      ...(await clientFor({ kind: 'user', name, serial })),
      swarmctl: (...words) => swarmctl({ HOME: folder, DOCKER_HOST: '', DOCKER_CONTEXT: context }, words),
      contextFile,
    }
  }
  const user = async (name: string, rights: Rights, ...flags: readonly string[]): Promise<UserClient> => {
    const created = await admin.ask('POST', '/swarmd/users/create', { body: { Name: name, ...rightsJson(rights) } })
    if (created.status !== 201) throw new Error(created.text)
    return exported(name, ...flags)
  }
  return { ...api, guard, port, admin, user, exported, clientFor }
}

function clientAt(socket: string): Client {
  return {
    socket,
    ask: (method, path, asked) => ask(socket, method, path, asked),
    swarmctl: (...words) => swarmctlAt(socket, words),
  }
}

/** Runs swarmctl in this process. */
export function swarmctlAt(socket: string, words: readonly string[]): Promise<Ran> {
  return swarmctl({ HOME: dirname(socket), DOCKER_HOST: `unix://${socket}` }, words)
}

async function swarmctl(environment: Readonly<Record<string, string>>, words: readonly string[]): Promise<Ran> {
  const { exitCode, ...output } = await runSwarmctl(words, environment)
  return { code: exitCode, ...output }
}

function succeeded({ code, stderr }: Ran): void {
  if (code !== 0) throw new Error(stderr)
}
