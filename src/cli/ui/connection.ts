// The connection from `swarmctl ui` to the cluster. Unlike other commands, this one runs for days, so its daemon may stop and restart.

import { resolve } from 'node:path'
import type { PageSession } from '../../api/page/protocol.ts'
import { VERSION } from '../../lib/version.ts'
import type { Context } from '../command.ts'
import { type Address, resolveAddress, SWARMD_SOCKET } from '../docker/address.ts'
import { ApiClient, DaemonError, isDockerEngine } from '../docker/client.ts'
import { ConnectionError } from '../docker/connection-error.ts'
import { currentContext } from '../docker/current-context.ts'
import { readAll } from '../docker/daemon-link.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment, Flags } from '../line/flags.ts'
import { PROGRAM } from '../line/program.ts'

const PATH_FLAGS = ['config', 'tlscacert', 'tlscert', 'tlskey']
const PATH_VARIABLES = ['DOCKER_CONFIG', 'DOCKER_CERT_PATH']

export class Connection {
  readonly session: PageSession
  /** With these flags and variables, a command reaches the same cluster from any folder, even after `docker context use`. */
  readonly fixedFlags: readonly string[]
  readonly fixedEnvironment: Environment
  readonly #address: Address
  readonly #newClient: () => ApiClient
  #client: ApiClient

  constructor({ globals, environment, config, clock }: Pick<Context, 'globals' | 'environment' | 'config' | 'clock'>) {
    const address = resolveAddress(globals, environment, config)
    const options = { apiVersion: environment.DOCKER_API_VERSION, as: globals.maybe('as'), note: () => {}, clock }
    this.#address = address
    this.#newClient = () => new ApiClient(address, options)
    this.#client = this.#newClient()
    const isNamed = address.contextName !== 'default'
    const host = address.host.replace(/^unix:\/\/(.*)/, (_, path: string) => `unix://${resolve(path)}`)
    const others = otherFlags(globals)
    const isImplied = !isNamed && host === `unix://${SWARMD_SOCKET}` && currentContext(config) === 'default'
    this.fixedFlags = [...(isNamed ? ['--context', address.contextName] : ['-H', host]), ...others]
    const paths = PATH_VARIABLES.flatMap((name) => (environment[name] ? [[name, resolve(environment[name])]] : []))
    this.fixedEnvironment = { ...environment, ...(Object.fromEntries(paths) as Environment) }
    const connection = isNamed ? address.contextName : host
    this.session = { connection, flags: isImplied ? others : this.fixedFlags, version: VERSION }
  }

  /**
   * Calls `request` with the API client. A client never recovers from a failed first ping or a frozen daemon, so after such an error the
   * next request gets a new client.
   */
  async use<T>(request: (client: ApiClient) => Promise<T>): Promise<T> {
    const client = this.#client
    let isGreeted = false
    try {
      await client.version()
      isGreeted = true
      return await request(client)
    } catch (error) {
      const isLost = !isGreeted || (error instanceof ConnectionError && !isAborted(error))
      if (isLost && this.#client === client) this.#client = this.#newClient()
      throw error
    }
  }

  /** @throws {CliError} unless the daemon is a manager that can show the page's data */
  async requireOverview(): Promise<void> {
    const { host } = this.#address
    const ping = await this.#client.stream('GET', '/_ping')
    await readAll(ping)
    if (isDockerEngine(String(ping.headers.server)))
      throw new CliError(`${host} is a Docker Engine, and the page needs swarmd: select a manager with -H or --context`)
    if (ping.headers.swarm === 'active/worker')
      throw new CliError(
        `${host} is a worker, and the page needs a manager: run "${PROGRAM} ui" on one, or "${PROGRAM} -H ssh://MANAGER ui"`,
      )
    try {
      await this.#client.text('GET', '/swarmd/overview')
    } catch (error) {
      if (!(error instanceof DaemonError)) throw error
      // A missing leader is not fatal: the page reports it, and continues when there is a leader.
      if (!/does not have a leader|reaches no leader/.test(error.message)) throw error
    }
  }
}

function otherFlags(globals: Flags): readonly string[] {
  const given = (names: readonly string[]): readonly string[] => names.filter((name) => globals.changed(name))
  return [
    ...given(['tls', 'tlsverify']).map((name) => (globals.on(name) ? `--${name}` : `--${name}=false`)),
    ...given(PATH_FLAGS).flatMap((name) => [`--${name}`, resolve(globals.text(name).replace(/^(['"])(.*)\1$/, '$2'))]),
    ...given(['as']).flatMap((name) => [`--${name}`, globals.text(name)]),
  ]
}

function isAborted({ cause }: Error): boolean {
  return cause instanceof Error && cause.name === 'AbortError'
}
