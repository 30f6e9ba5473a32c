// The host's name servers from /etc/resolv.conf. The file is read again regularly, since DHCP clients and VPNs change
// it. Loopback addresses such as 127.0.0.53 work, since queries are forwarded from the host's network namespace.

import { readFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import type { Clock } from '../../lib/time/clock.ts'

/** At most this many name servers are used, as in the C library. */
const SERVERS_MAX = 3
const FRESH_MS = 2000

export class HostNameServers {
  readonly #path: string
  readonly #except: ReadonlySet<string>
  readonly #clock: Clock
  #servers: readonly string[] = []
  #readAtMs = Number.NEGATIVE_INFINITY

  /** @param except addresses to leave out, such as that of our own name server, which would forward queries to itself */
  constructor(options: { readonly path?: string; readonly except: readonly string[]; readonly clock: Clock }) {
    this.#path = options.path ?? '/etc/resolv.conf'
    this.#except = new Set(options.except)
    this.#clock = options.clock
  }

  /** Reads the name servers from the file. If the file cannot be read, the list becomes empty. Never throws. */
  async load(): Promise<void> {
    this.#readAtMs = this.#clock.nowMs()
    const text = await readFile(this.#path, 'utf8').catch(() => '')
    this.#servers = nameServersOf(text).filter((server) => !this.#except.has(server))
  }

  /** Returns the last known servers at once. If they are older than FRESH_MS, this also reads the file again, for later calls. */
  current(): readonly string[] {
    if (this.#clock.nowMs() - this.#readAtMs > FRESH_MS) void this.load()
    return this.#servers
  }
}

export function nameServersOf(resolvConf: string): readonly string[] {
  const servers = resolvConf
    .split('\n')
    .map((line) => /^\s*nameserver\s+(\S+)/.exec(line)?.[1])
    .filter((server): server is string => server !== undefined && isIP(server) !== 0)
  return [...new Set(servers)].slice(0, SERVERS_MAX)
}
