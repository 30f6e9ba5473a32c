// Forwards DNS queries to name servers. Equal queries at the same time are sent only once, and answers are
// cached for their time to live.

import type { Random } from '../../lib/random.ts'
import { realClock } from '../../lib/time/awake-clock.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { lookUp, type NameServer, type Transport } from './lookup.ts'
import type { Query, Response } from './message.ts'
import { type Cached, ResponseCache } from './response-cache.ts'

/** Limit of forwarded queries that wait for an answer. Further queries fail with SERVFAIL. */
const PENDING_MAX = 1000
/** For this time after a timeout, a name server is asked only after all others. */
const SILENT_MS = 30_000
const CACHE_BYTES = 8 * 1024 * 1024

export interface ForwarderStats {
  readonly forwarded: number
  readonly cached: number
  readonly failed: number
  readonly silent: number
}

/** Receives the outcome of a forwarded query. `response` is `undefined` if none of the servers has answered. */
export type OnOutcome = (query: Query, servers: readonly NameServer[], response: Response | undefined) => void

export class Forwarder {
  readonly #clock: Clock
  readonly #random: Random
  readonly #udp: Transport
  readonly #tcp: Transport
  readonly #cache: ResponseCache
  readonly #onOutcome: OnOutcome | undefined
  readonly #pending = new Map<string, Promise<Response | undefined>>()
  /** For the address of each name server that did not answer: the time until which other servers are asked first. */
  readonly #silentUntilMs = new Map<string, number>()
  #forwarded = 0
  #cached = 0
  #failed = 0
  #silent = 0

  constructor(options: {
    readonly clock: Clock
    readonly random: Random
    readonly udp: Transport
    readonly tcp: Transport
    readonly onOutcome?: OnOutcome | undefined
  }) {
    this.#clock = options.clock
    this.#random = options.random
    this.#udp = options.udp
    this.#tcp = options.tcp
    this.#onOutcome = options.onOutcome
    this.#cache = new ResponseCache({ bytesMax: CACHE_BYTES })
  }

  get stats(): ForwarderStats {
    return { forwarded: this.#forwarded, cached: this.#cached, failed: this.#failed, silent: this.#silent }
  }

  known(query: Query, servers: readonly NameServer[]): Cached | undefined {
    const known = this.#cache.get(cacheKey(query, servers), realClock(this.#clock).nowMs())
    if (known) this.#cached++
    return known
  }

  /** Returns the answer from the cache or from one of `servers`, or `undefined` if no server answered in time. Never rejects. */
  async resolve(query: Query, message: Buffer, servers: readonly NameServer[]): Promise<Cached | undefined> {
    if (servers.length === 0) {
      this.#onOutcome?.(query, servers, undefined)
      return undefined
    }
    const key = cacheKey(query, servers)
    const response = await (this.#pending.get(key) ?? this.#ask(key, query, message, servers))
    return response && { response, ageSeconds: 0 }
  }

  #ask(
    key: string,
    query: Query,
    message: Buffer,
    servers: readonly NameServer[],
  ): Promise<Response | undefined> | undefined {
    if (this.#pending.size >= PENDING_MAX) {
      this.#failed++
      return undefined
    }
    this.#forwarded++
    const asked = lookUp({
      query,
      message,
      servers: this.#inOrder(servers),
      clock: this.#clock,
      random: this.#random,
      udp: this.#udp,
      tcp: this.#tcp,
      onSilent: (server) => {
        this.#silent++
        this.#silentUntilMs.set(server.address, this.#clock.nowMs() + SILENT_MS)
      },
    }).then((response) => {
      this.#pending.delete(key)
      this.#onOutcome?.(query, servers, response)
      if (response) this.#cache.set(key, response, realClock(this.#clock).nowMs())
      else this.#failed++
      return response
    })
    this.#pending.set(key, asked)
    return asked
  }

  #inOrder(servers: readonly NameServer[]): readonly NameServer[] {
    const now = this.#clock.nowMs()
    for (const [address, untilMs] of this.#silentUntilMs) if (untilMs <= now) this.#silentUntilMs.delete(address)
    const isSilent = ({ address }: NameServer) => this.#silentUntilMs.has(address)
    return [...servers.filter((server) => !isSilent(server)), ...servers.filter(isSilent)]
  }
}

/** Contains every property of a query that can change the answer. */
function cacheKey({ name, type, class: class_, flags, edns }: Query, servers: readonly NameServer[]): string {
  const wishes = `${flags & 0x0130}/${edns ? Number(edns.dnssecOk) : '-'}`
  const asked = servers.map(({ address, inside }) => (inside ? `inside:${address}` : address))
  return `${asked.join()} ${wishes} ${class_} ${type} ${name}`
}
