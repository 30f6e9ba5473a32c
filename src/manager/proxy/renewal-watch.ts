// The leader's loop that asks ACME servers when their certificates should be renewed (RFC 9773). A server that is about to revoke a
// certificate announces it this way. Only the renewal time is stored, so a new leader asks about each certificate again.

import { X509Certificate } from 'node:crypto'
import type { Certificate } from '../../api/objects.ts'
import { errorMessage } from '../../lib/errors.ts'
import { validityOf } from '../../lib/net/x509-node.ts'
import { formatTime, sleep } from '../../lib/time/clock.ts'
import { trustOf } from '../http/acme-client.ts'
import { acmeSettings } from '../http/acme-settings.ts'
import { namedDirectory, renewalIn } from '../http/order-plan.ts'
import { routeTable } from '../http/route-table.ts'
import { HOST_PREFIX } from '../http/web-certificates.ts'
import { updateTo } from '../store/types.ts'
import type { AcmeOrdersOptions } from './acme-orders.ts'

const HOUR_MS = 3_600_000
const ASK_AFTER_MS = { least: HOUR_MS, usual: 6 * HOUR_MS, most: 24 * HOUR_MS }
/** The time between two checks of all certificates. So the ACME server is asked about a new certificate within this time. */
const ROUND_MS = 10 * 60_000
/** Pause between two requests, so that a thousand hosts do not cause a burst. */
const PAUSE_MS = 200

export class RenewalWatch {
  readonly #options: AcmeOrdersOptions
  /**
   * By host: the monotonic time at which to ask again. The time also applies to the host's next certificate, so a server that wants every
   * new certificate renewed at once causes at most one order an hour.
   */
  readonly #askAtMs = new Map<string, number>()

  constructor(options: AcmeOrdersOptions) {
    this.#options = options
  }

  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { clock } = this.#options
    while (!signal.aborted) {
      await this.#round(signal)
      await sleep(clock, ROUND_MS, signal)
    }
  }

  async #round(signal: AbortSignal): Promise<void> {
    const { view, clock, log } = this.#options
    for (const [host, atMs] of this.#askAtMs) if (atMs <= clock.nowMs()) this.#askAtMs.delete(host)
    // Skip a server after its first failure, or a hanging server would cost one timeout for each of its hosts.
    const failed = new Set<string>()
    for (const [host, routes] of routeTable(view)) {
      const stored = view.get('certificate', `${HOST_PREFIX}${host}`)
      if (!stored?.issuer || stored.renewMs <= clock.wallMs() || this.#askAtMs.has(host)) continue
      if (!namedDirectory(view.cluster()?.spec, routes) || failed.has(stored.issuer)) continue
      const afterMs = await this.#ask(host, stored, signal).catch((error: unknown) => {
        if (!signal.aborted) log.info({ host, reason: errorMessage(error) }, 'could not get renewal information')
        failed.add(stored.issuer)
        return ASK_AFTER_MS.usual
      })
      if (signal.aborted) return
      this.#askAtMs.set(host, clock.nowMs() + Math.min(Math.max(afterMs, ASK_AFTER_MS.least), ASK_AFTER_MS.most))
      await sleep(clock, PAUSE_MS, signal)
    }
  }

  /** Asks the ACME server about one certificate and stores the new renewal time. Returns the delay before asking again. */
  async #ask(host: string, { id, issuer, certPem }: Certificate, signal: AbortSignal): Promise<number> {
    const { view, proposer, acme, clock, log } = this.#options
    const settings = acmeSettings(view.cluster()?.spec, issuer)
    const info = await acme.renewalInfo({ settings, trustPem: trustOf(view, settings), certPem }, signal)
    if (!info) return ASK_AFTER_MS.most
    const current = view.get('certificate', id)
    if (current?.certPem !== certPem) return 0
    const renewMs = renewalIn(info, current, validityOf(new X509Certificate(certPem)).fromMs, clock.wallMs())
    if (renewMs !== current.renewMs) {
      await proposer.propose([updateTo({ ...current, renewMs })])
      log.info({ host, renews: formatTime(renewMs) }, 'the ACME server has named a time of renewal')
    }
    return info.retryAfterMs || ASK_AFTER_MS.usual
  }
}
