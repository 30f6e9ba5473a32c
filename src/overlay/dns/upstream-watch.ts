// Detects that the node's upstream name servers are down. One failed lookup proves nothing, since a single domain may be at fault. So after
// a failure, this class queries the root zone until the servers answer any query. It sends nothing while lookups succeed.

import { type DataPlaneProblem, UPSTREAM_DNS_DEAD } from '../../api/networks/data-plane.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import { lookUp, type NameServer, type Transport } from './lookup.ts'
import { parseMessage, type Query, RCODE, type Response } from './message.ts'

export interface UpstreamWatchOptions {
  /** Returns the name servers for containers that have none configured. */
  readonly servers: () => readonly string[]
  readonly onChange: () => void
  readonly udp: Transport
  readonly tcp: Transport
  readonly clock: Clock
  readonly random: Random
}

/** A DNS query for the name servers of the root zone (`. IN NS`), with the flag "recursion desired". */
const ROOT_QUESTION = Buffer.from('0000010000010000000000000000020001', 'hex')
const CHECKS = 3
const BETWEEN_MS = 3_000
/** When no lookup of a container has failed for this long, the checks stop and the upstream servers are no longer reported as down. */
const NEEDED_MS = 300_000

export class UpstreamWatch {
  readonly #options: UpstreamWatchOptions
  /** The state of the repeated queries for the root zone. It exists from a failed lookup until the name servers answer again. */
  #series: { failures: number; timer?: Timer } | undefined
  #failedAtMs = 0
  #message = ''

  constructor(options: UpstreamWatchOptions) {
    this.#options = options
  }

  get problems(): readonly DataPlaneProblem[] {
    return this.#message === '' ? [] : [{ code: UPSTREAM_DNS_DEAD, message: this.#message, subject: '' }]
  }

  /** Starts or stops the checks of the name servers. Must be called with the outcome of each forwarded query. */
  observe({ name }: Pick<Query, 'name'>, asked: readonly NameServer[], response: Response | undefined): void {
    // A failed lookup of a name without a dot is ignored: it is probably for a service that does not exist yet.
    if (isAnswer(response) ? !this.#series : !name.includes('.')) return
    const own = this.#options.servers()
    if (asked.length !== own.length || !asked.every(({ address }) => own.includes(address))) return
    if (isAnswer(response)) {
      this.reset()
      return
    }
    this.#failedAtMs = this.#options.clock.nowMs()
    if (!this.#series) void this.#check()
  }

  /** Forgets all failures, and stops the checks until the next lookup fails. */
  reset(): void {
    this.#series?.timer?.cancel()
    this.#series = undefined
    this.#say('')
  }

  async #check(): Promise<void> {
    this.#series ??= { failures: 0 }
    const series = this.#series
    const addresses = this.#options.servers()
    const response = await this.#askForRoot(addresses)
    if (series !== this.#series) return
    const { clock } = this.#options
    if (isAnswer(response) || clock.nowMs() - this.#failedAtMs > NEEDED_MS) return this.reset()
    series.timer = clock.setTimer(BETWEEN_MS, () => void this.#check())
    if (++series.failures >= CHECKS) this.#say(`containers cannot resolve outside names: ${causeOf(addresses)}`)
  }

  async #askForRoot(addresses: readonly string[]): Promise<Response | undefined> {
    const parsed = parseMessage(ROOT_QUESTION)
    if (parsed.kind !== 'query' || addresses.length === 0) return undefined
    const servers = addresses.map((address) => ({ address }))
    return lookUp({ ...this.#options, query: parsed.query, message: ROOT_QUESTION, servers, onSilent: () => {} })
  }

  #say(message: string): void {
    if (message === this.#message) return
    this.#message = message
    this.#options.onChange()
  }
}

function isAnswer(response: Response | undefined): boolean {
  return response !== undefined && response.rcode !== RCODE.SERVFAIL && response.rcode !== RCODE.REFUSED
}

function causeOf(addresses: readonly string[]): string {
  if (addresses.length === 0) return 'the node has no DNS server'
  return `no answer from the DNS server${addresses.length > 1 ? 's' : ''} ${addresses.join(', ')}`
}
