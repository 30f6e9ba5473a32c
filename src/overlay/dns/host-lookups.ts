// Looks up the hosts of external services. While the name servers are silent or fail, their last answer stays in use (RFC 8767), because
// the host itself is probably still up.

import { realClock } from '../../lib/time/awake-clock.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { HostAnswer } from './answer.ts'
import type { Cached, Forwarder } from './forwarder.ts'
import type { NameServer } from './lookup.ts'
import { addressesIn, encodeQuery, type Query, RCODE, type Response } from './message.ts'

export interface HostLookupsOptions {
  readonly forwarder: Pick<Forwarder, 'known' | 'resolve'>
  readonly clock: Clock
}

export interface HostQuestion {
  readonly host: string
  readonly type: number
  readonly servers: readonly NameServer[]
  readonly isForProxy: boolean
}

/** The client response timer of RFC 8767 §5. */
const CLIENT_WAIT_MS = 1800
/** The proxy checks a request's time limit only between lookups. It asks again every 100 ms, so it still gets a late answer. */
export const PROXY_WAIT_MS = 250
export const STALE_MAX_MS = 24 * 3_600_000
/** For this time after a lookup has failed, a query does not wait for the next one. */
const SILENT_MS = 30_000
/** Short, so that clients follow the name servers soon after their return. */
const STALE_TTL_SECONDS = 1
/** Limit of remembered questions. The least recently asked one is dropped. */
const QUESTIONS_MAX = 2000
const UNANSWERED: HostAnswer = { rcode: RCODE.SERVFAIL, ttlSeconds: 0, addresses: [], isUnanswered: true }

interface History {
  last?: { readonly answer: HostAnswer; readonly untilMs: number }
  /** When the running lookup began. All queries share it, and so they share one wait. */
  askedAtMs?: number | undefined
  silentUntilMs?: number | undefined
}

export class HostLookups {
  readonly #options: HostLookupsOptions
  readonly #histories = new Map<string, History>()

  constructor(options: HostLookupsOptions) {
    this.#options = options
  }

  /** Never rejects. */
  async lookUp(question: HostQuestion): Promise<HostAnswer> {
    const { host, type, servers, isForProxy } = question
    const { forwarder, clock } = this.#options
    const asked = encodeQuery(host, type)
    if (!asked) return UNANSWERED
    const history = this.#historyOf(question)
    const known = forwarder.known(asked.query, servers)
    if (known) return this.#note(history, known, asked.query)
    const askedAtMs = history.askedAtMs ?? clock.nowMs()
    history.askedAtMs = askedAtMs
    const stale = this.#staleAnswer(history)
    const fresh = forwarder.resolve(asked.query, asked.message, servers).then((cached) => {
      history.askedAtMs = undefined
      // A local resolver may take seconds to give up. Without a last answer, its error is all that we can tell.
      const hasFailed = !cached || (stale !== undefined && !isAboutHost(cached.response))
      history.silentUntilMs = hasFailed ? clock.nowMs() + SILENT_MS : undefined
      return cached ? this.#note(history, cached, asked.query) : (stale ?? UNANSWERED)
    })
    if (!stale && !isForProxy) return fresh
    const isSilent = history.silentUntilMs !== undefined && clock.nowMs() < history.silentUntilMs
    const waitMs = askedAtMs + (isForProxy ? PROXY_WAIT_MS : CLIENT_WAIT_MS) - clock.nowMs()
    if (isSilent || waitMs <= 0) return stale ?? UNANSWERED
    return new Promise((resolve) => {
      const timer = clock.setTimer(waitMs, () => resolve(stale ?? UNANSWERED))
      void fresh.then(resolve).then(() => timer.cancel())
    })
  }

  #historyOf({ host, type, servers }: HostQuestion): History {
    const key = `${servers.map(({ address, sandbox = '' }) => `${address}${sandbox}`).join()} ${type} ${host}`
    const history = this.#histories.get(key) ?? {}
    this.#histories.delete(key)
    this.#histories.set(key, history)
    const [oldest = ''] = this.#histories.keys()
    if (this.#histories.size > QUESTIONS_MAX) this.#histories.delete(oldest)
    return history
  }

  #note(history: History, { response, ageSeconds }: Cached, query: Query): HostAnswer {
    const { rcode, truncated } = response
    if (!isAboutHost(response))
      return this.#staleAnswer(history) ?? (truncated ? UNANSWERED : { rcode, ttlSeconds: 0, addresses: [] })
    const { addresses, ttlSeconds } = addressesIn(response, query)
    const answer = { rcode, ttlSeconds: Math.max(0, ttlSeconds - ageSeconds), addresses }
    history.last = { answer, untilMs: realClock(this.#options.clock).nowMs() + STALE_MAX_MS }
    return answer
  }

  #staleAnswer({ last }: History): HostAnswer | undefined {
    const isUsable = last && realClock(this.#options.clock).nowMs() < last.untilMs
    return isUsable ? { ...last.answer, ttlSeconds: STALE_TTL_SECONDS } : undefined
  }
}

/** Other codes speak of the name server: systemd-resolved and dnsmasq answer SERVFAIL or REFUSED while their own servers are away. */
function isAboutHost({ rcode, truncated }: Response): boolean {
  return !truncated && (rcode === RCODE.NOERROR || rcode === RCODE.NXDOMAIN)
}
