// Finds the name servers that the engine would give a container without `--dns`. They are the fallback for a plain container whose settings
// name swarmd's name server, which is unreachable once the container has left the cluster's networks.

import { readFile } from 'node:fs/promises'
import { nameServersOf } from '../../../overlay/dns/host-name-servers.ts'
import { engineNameServers } from '../../../overlay/engine-settings.ts'
import { unlessRefused } from '../../../worker/docker/docker-over.ts'
import { asObject, asText } from '../../engine/engine-json.ts'
import type { ServerContext } from '../server-context.ts'

/**
 * Files that list this machine's name servers. With systemd-resolved, the first names only a local stub, and the second the real servers.
 */
const RESOLVER_FILES = ['/etc/resolv.conf', '/run/systemd/resolve/resolv.conf']
/** The result is cached this long, because a lookup reads the machine's process list and makes the engine start programs. */
const FRESH_MS = 60_000

export class SpareNameServers {
  readonly #server: Pick<ServerContext, 'engine' | 'clock'>
  #known: { readonly servers: readonly string[]; readonly readMs: number } | undefined

  constructor(server: Pick<ServerContext, 'engine' | 'clock'>) {
    this.#server = server
  }

  /** Returns the name servers without loopback addresses, which would point to the container itself. */
  async current(): Promise<readonly string[]> {
    const { engine, clock } = this.#server
    if (this.#known && clock.nowMs() - this.#known.readMs < FRESH_MS) return this.#known.servers
    const info = asObject(await engine.docker().info().catch(unlessRefused))
    const files = RESOLVER_FILES.map((path) => readFile(path, 'utf8').then(nameServersOf, () => []))
    const lists = await Promise.all([engineNameServers(asText(info.DockerRootDir)), ...files])
    const servers = lists.map((list) => list.filter(isRemote)).find((list) => list.length > 0) ?? []
    this.#known = { servers, readMs: clock.nowMs() }
    return servers
  }
}

function isRemote(server: string): boolean {
  return !server.startsWith('127.') && server !== '::1'
}
