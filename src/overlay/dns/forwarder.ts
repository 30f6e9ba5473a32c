// Forwards DNS queries to name servers. Equal queries at the same time are sent only once, and answers are
// cached for their time to live.

import { realClock } from '../../lib/time/awake-clock.ts'
import { type LookupOptions, lookUp, type NameServer } from './lookup.ts'
import type { Query, Response } from './message.ts'

/**
 * Limit of forwarded queries that wait for an answer: the quotas of five containers. Further queries fail with SERVFAIL. A query that waits
 * to the end takes three of the host's 28,000 ports.
 */
const PENDING_MAX = 5 * 1024
/** For this time after a timeout, a name server is asked only after all others. */
const SILENT_MS = 30_000
const CACHE_BYTES = 8 * 1024 * 1024

/** Receives the outcome of a forwarded query. `response` is `undefined` if none of the servers has answered. */
export type OnOutcome = (query: Query, servers: readonly NameServer[], response: Response | undefined) => void

export interface ForwarderOptions extends Pick<LookupOptions, 'clock' | 'random' | 'udp' | 'tcp'> {
  readonly onOutcome?: OnOutcome | undefined
}

export class Forwarder {
  readonly #options: ForwarderOptions
  readonly #cache = new ResponseCache({ bytesMax: CACHE_BYTES })
  readonly #pending = new Map<string, Promise<Response | undefined>>()
  /** For the address of each name server that did not answer: the time until which other servers are asked first. */
  readonly #silentUntilMs = new Map<string, number>()
  #timeouts = 0

  constructor(options: ForwarderOptions) {
    this.#options = options
  }

  /** How often a name server has not answered in time. */
  get timeouts(): number {
    return this.#timeouts
  }

  known(query: Query, servers: readonly NameServer[]): Cached | undefined {
    return this.#cache.get(cacheKey(query, servers), realClock(this.#options.clock).nowMs())
  }

  /** Returns the answer from the cache or from one of `servers`, or `undefined` if no server answered in time. Never rejects. */
  async resolve(query: Query, message: Buffer, servers: readonly NameServer[]): Promise<Cached | undefined> {
    if (servers.length === 0) {
      this.#options.onOutcome?.(query, servers, undefined)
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
    if (this.#pending.size >= PENDING_MAX) return undefined
    const asked = lookUp({
      ...this.#options,
      query,
      message,
      servers: this.#inOrder(servers),
      onSilent: (server) => {
        this.#timeouts++
        this.#silentUntilMs.set(server.address, this.#options.clock.nowMs() + SILENT_MS)
      },
    }).then((response) => {
      this.#pending.delete(key)
      this.#options.onOutcome?.(query, servers, response)
      if (response) this.#cache.set(key, response, realClock(this.#options.clock).nowMs())
      return response
    })
    this.#pending.set(key, asked)
    return asked
  }

  #inOrder(servers: readonly NameServer[]): readonly NameServer[] {
    const now = this.#options.clock.nowMs()
    for (const [address, untilMs] of this.#silentUntilMs) if (untilMs <= now) this.#silentUntilMs.delete(address)
    const isSilent = ({ address }: NameServer) => this.#silentUntilMs.has(address)
    return [...servers.filter((server) => !isSilent(server)), ...servers.filter(isSilent)]
  }
}

/** The key of a query in the cache. It contains every property of the query that can change the answer. */
function cacheKey({ name, type, class: class_, flags, edns }: Query, servers: readonly NameServer[]): string {
  const wishes = `${flags & 0x0130}/${edns ? Number(edns.dnssecOk) : '-'}`
  // A server that sees the container's address may answer each container differently.
  const asked = servers.map(({ address, sandbox = '' }) => `${address}${sandbox}`)
  return `${asked.join()} ${wishes} ${class_} ${type} ${name}`
}

const POSITIVE_SECONDS_MAX = 3600
const NEGATIVE_SECONDS_MAX = 60
/** Estimated memory that an entry needs besides its message. */
const ENTRY_BYTES = 500

interface Entry {
  readonly response: Response
  readonly storedMs: number
  readonly expiresMs: number
}

export interface Cached {
  readonly response: Response
  /** Time since the response was cached. The client gets the times to live reduced by this age. */
  readonly ageSeconds: number
}

/** Caches answers of name servers for their time to live. When the cache is full, the least recently used answers are dropped. */
class ResponseCache {
  readonly #bytesMax: number
  readonly #entries = new Map<string, Entry>()
  #bytes = 0

  constructor(options: { readonly bytesMax: number }) {
    this.#bytesMax = options.bytesMax
  }

  get(key: string, nowMs: number): Cached | undefined {
    const entry = this.#entries.get(key)
    if (!entry) return undefined
    this.#delete(key, entry)
    if (nowMs >= entry.expiresMs) return undefined
    this.#add(key, entry)
    return { response: entry.response, ageSeconds: Math.floor((nowMs - entry.storedMs) / 1000) }
  }

  set(key: string, response: Response, nowMs: number): void {
    const old = this.#entries.get(key)
    if (old) this.#delete(key, old)
    const positive = response.rcode === 0 && response.message.readUInt16BE(6) > 0
    const seconds = Math.min(response.ttlSeconds, positive ? POSITIVE_SECONDS_MAX : NEGATIVE_SECONDS_MAX)
    if (seconds <= 0) return
    this.#add(key, { response, storedMs: nowMs, expiresMs: nowMs + seconds * 1000 })
    for (const [oldest, entry] of this.#entries) {
      if (this.#bytes <= this.#bytesMax) break
      this.#delete(oldest, entry)
    }
  }

  #add(key: string, entry: Entry): void {
    this.#entries.set(key, entry)
    this.#bytes += sizeOf(entry)
  }

  #delete(key: string, entry: Entry): void {
    this.#entries.delete(key)
    this.#bytes -= sizeOf(entry)
  }
}

function sizeOf({ response }: Entry): number {
  return response.message.length + ENTRY_BYTES
}
