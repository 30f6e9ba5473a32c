// The leader's loop that orders and renews certificates at the ACME server. Orders and their failures are stored, so that the next leader
// continues an open order and keeps the back-off after a failure.

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { covers } from '../../api/http/route-uses.ts'
import type { Certificate } from '../../api/objects.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import { Scope } from '../../lib/async/scope.ts'
import { createKey } from '../../lib/crypto/x509.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { validityOf } from '../../lib/net/x509-node.ts'
import { sleep } from '../../lib/time/clock.ts'
import { type AcmeClient, challengedName, externalAccountOf, type OrderRequest, trustOf } from '../http/acme-client.ts'
import type { AcmeSettings } from '../http/acme-settings.ts'
import { nextAttemptMs, nextFailure, type OrderPlan, orderPlan } from '../http/order-plan.ts'
import { proxyNodes } from '../http/proxy-service.ts'
import { routeTable } from '../http/route-table.ts'
import { changesRoutes } from '../http/service-routes.ts'
import { ACCOUNT_ID, HOST_PREFIX, renewalMs, thumbprintOf } from '../http/web-certificates.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { type StoreEvent, type StoreView, updateTo } from '../store/types.ts'

export type AcmeOrdersOptions = LoopOptions & { readonly acme: AcmeClient }

const ORDERS_AT_ONCE = 4
/** Wake up at least this often, because timers do not notice when the wall clock is set. */
const LONGEST_WAIT_MS = 3_600_000
const GATHER_MS = 100
/** A rate limit may concern one host or the whole account, so other hosts wait too, but at most this long. */
const LONGEST_PAUSE_MS = 60_000
const STORE_RETRY_MS = 10_000

export class AcmeOrders {
  readonly #options: AcmeOrdersOptions
  /** by `challengedName`: `*.x` and `x` take turns, because they share a TXT record, and some providers keep only one value in it */
  readonly #ordering = new Set<string>()
  #changed = new AbortController()
  /** by the ACME server's directory URL: the monotonic time until which no order is sent to that server */
  readonly #pausedUntilMs = new Map<string, number>()

  constructor(options: AcmeOrdersOptions) {
    this.#options = options
  }

  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { view, subscribe, clock } = this.#options
    const scope = new Scope(signal)
    const wake = (): void => this.#changed.abort()
    const unsubscribe = subscribe((events) => events.some((event) => concerns(event, view)) && wake())
    signal.addEventListener('abort', wake, { once: true })
    try {
      while (!signal.aborted) {
        this.#changed = new AbortController()
        await sleep(clock, this.#startDue(scope), this.#changed.signal)
        await sleep(clock, GATHER_MS, signal)
      }
    } finally {
      unsubscribe()
      await scope.close()
    }
  }

  /** Starts the orders that are due, and returns the time until the next one is. */
  #startDue(scope: Scope): number {
    const { view, clock } = this.#options
    let waitMs = LONGEST_WAIT_MS
    let isAnswered: boolean | undefined
    for (const [host, routes] of routeTable(view)) {
      const stored = view.get('certificate', `${HOST_PREFIX}${host}`)
      const plan = stored && orderPlan(view.cluster()?.spec, routes, stored)
      if (!plan || this.#ordering.has(challengedName(host))) continue
      isAnswered ??= plan.settings.dnsHook !== undefined || answersChallenges(view)
      if (!isAnswered) break
      const pausedMs = (this.#pausedUntilMs.get(plan.settings.directory) ?? -Infinity) - clock.nowMs()
      const leftMs = Math.max(nextAttemptMs(plan, clock.wallMs()) - clock.wallMs(), pausedMs)
      if (leftMs > 0) waitMs = Math.min(waitMs, leftMs)
      else if (this.#ordering.size < ORDERS_AT_ONCE)
        scope.spawn('order', (signal) => this.#attempt(host, stored, plan, signal))
    }
    return waitMs
  }

  async #attempt(host: string, stored: Certificate, plan: OrderPlan, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    this.#ordering.add(challengedName(host))
    try {
      const outcome = await this.#order(host, stored, plan.settings, signal).catch((error: unknown) =>
        this.#failure(stored, plan, error),
      )
      if (signal.aborted) return
      await this.#write(stored.id, outcome)
      if (outcome.failure) log.warn({ host, reason: outcome.failure.message }, 'could not obtain a certificate')
      else log.info({ host, issuer: plan.settings.directory }, 'obtained a certificate')
    } catch (error) {
      log.warn({ host, reason: errorMessage(error) }, 'could not store the result of an order')
      await sleep(clock, STORE_RETRY_MS, signal)
    } finally {
      this.#ordering.delete(challengedName(host))
      this.#changed.abort()
    }
  }

  async #order(
    host: string,
    stored: Certificate,
    settings: AcmeSettings,
    signal: AbortSignal,
  ): Promise<Partial<Certificate>> {
    const { view, clock, random, acme } = this.#options
    const { directory, dnsHook } = settings
    if (host.startsWith('*.') && !dnsHook)
      throw new CodedError('ACME_SETTINGS', `a wildcard needs the cluster label ${PROXY.acmeDnsHook.label}`)
    const begun = stored.order?.directory === directory ? stored.order : undefined
    const keyPem = begun?.keyPem ?? createKey()
    const request: OrderRequest = {
      settings,
      trustPem: trustOf(view, settings),
      accountKeyPem: view.get('certificate', ACCOUNT_ID)!.keyPem,
      externalAccount: () => externalAccountOf(view, settings),
      host,
      keyPem,
      replacesPem: stored.issuer === directory ? stored.certPem : undefined,
      url: begun?.url,
      onOrder: (url) => this.#write(stored.id, { order: { directory, url, keyPem } }),
    }
    const certPem = await acme.order(request, signal)
    const leaf = new X509Certificate(certPem)
    const [nowMs, expiresMs] = [clock.wallMs(), validityOf(leaf).untilMs]
    if (!covers(leaf, host) || !leaf.checkPrivateKey(createPrivateKey(keyPem)) || expiresMs <= nowMs)
      throw new CodedError('ACME_REFUSED', 'the server sent a certificate that has expired, or has another name or key')
    const renewMs = renewalMs(nowMs, expiresMs, random)
    return { keyPem, certPem, issuer: directory, expiresMs, renewMs, order: undefined, failure: undefined }
  }

  #failure(stored: Certificate, plan: OrderPlan, error: unknown): Partial<Certificate> {
    const { clock, random } = this.#options
    const coded = error instanceof CodedError ? error : undefined
    const [nowMs, askedMs] = [clock.wallMs(), Number(coded?.details.retryAfterMs) || 0]
    if (askedMs > 0)
      this.#pausedUntilMs.set(plan.settings.directory, clock.nowMs() + Math.min(askedMs, LONGEST_PAUSE_MS))
    return {
      failure: nextFailure(plan, stored, { message: errorMessage(error), askedMs }, { nowMs, random }),
      ...(!coded?.retryable && { order: undefined }),
    }
  }

  async #write(id: string, fields: Partial<Certificate>): Promise<void> {
    const { view, proposer } = this.#options
    const current = view.get('certificate', id)
    if (!current) throw new CodedError('NOT_FOUND', 'the route was removed')
    await proposer.propose([updateTo({ ...current, ...fields })])
  }
}

/**
 * Whether every proxy can answer an HTTP challenge. Orders wait for that, because the ACME server may reach any node, and limits failed
 * validations.
 */
function answersChallenges(view: StoreView): boolean {
  const account = view.get('certificate', ACCOUNT_ID)
  const nodes = proxyNodes(view)
  if (!account || nodes.length === 0) return false
  const thumbprint = thumbprintOf(account)
  return nodes.every(({ description }) => description.Proxy?.Thumbprint === thumbprint)
}

function concerns(event: StoreEvent, view: StoreView): boolean {
  return (
    event.objectKind === 'node' ||
    (event.new?.kind === 'task' && event.new.httpRole === 'proxy') ||
    changesRoutes(event, view)
  )
}
