// The leader's loop that orders and renews certificates at the ACME server. Each order and each failure is in the
// store, so the next leader continues the order, or waits as long as this one would have.

import { createHash, createPrivateKey, X509Certificate } from 'node:crypto'
import { type AcmeSettings, DNS_HOOK_LABEL, httpSettings } from '../../api/http/http-settings.ts'
import type { Certificate } from '../../api/objects.ts'
import { sleep } from '../../lib/clock.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { Scope } from '../../lib/scope.ts'
import { createKey } from '../../lib/x509.ts'
import { validityOf } from '../../lib/x509-node.ts'
import type { ControlLoopOptions } from '../control-loops.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { LONGEST_WAIT_MS } from './certificate-controller.ts'
import { proxyNodes } from './proxy-service.ts'
import { covers } from './route-objects.ts'
import { routeTable } from './route-table.ts'
import { changesRoutes } from './service-routes.ts'
import { ACCOUNT_ID, HOST_PREFIX, renewalMs, thumbprintOf } from './web-certificates.ts'

export interface OrderRequest {
  readonly settings: AcmeSettings
  /** roots for the connection to the server; undefined: the public ones */
  readonly trustPem: string | undefined
  readonly accountKeyPem: string
  readonly host: string
  readonly keyPem: string
  /** the order to continue; undefined: a new one */
  readonly url: string | undefined
  /** Stores the URL of a new order, before any challenge is answered. */
  readonly onOrder: (url: string) => Promise<void>
}

/**
 * Returns the certificate and its intermediates in PEM.
 * @throws {CodedError} retryable if the same order may still succeed; `details.retryAfterMs` if the server limits requests
 */
export type OrderCertificate = (request: OrderRequest, signal: AbortSignal) => Promise<string>

export type AcmeOrdersOptions = ControlLoopOptions & { readonly orderCertificate: OrderCertificate }

const ORDERS_AT_ONCE = 4
const GATHER_MS = 100
/** Delays after failures in a row. Let's Encrypt allows five failed validations of a host in an hour. */
const RETRY_SECONDS: readonly number[] = [10, 60, 600, 1_800, 3_600]
const LONGEST_RETRY_MS = 7 * 24 * 3_600_000
/** A rate limit may concern one host or the whole account, so other hosts wait too, but at most this long. */
const LONGEST_PAUSE_MS = 60_000
const STORE_RETRY_MS = 10_000
const MAX_MESSAGE = 500

export class AcmeOrders {
  readonly #options: AcmeOrdersOptions
  readonly #ordering = new Set<string>()
  #changed = new AbortController()
  #pausedUntilMs = 0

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

  /** Returns the time until the next order is due. */
  #startDue(scope: Scope): number {
    const { view, clock } = this.#options
    const { acme } = httpSettings(view.cluster()?.spec)
    let waitMs = LONGEST_WAIT_MS
    if (!acme || (!acme.dnsHook && !answersChallenges(view))) return waitMs
    for (const [host, { certificate }] of routeTable(view)) {
      const stored = view.get('certificate', `${HOST_PREFIX}${host}`)
      if (certificate !== 'acme' || !stored || this.#ordering.has(host)) continue
      const leftMs = Math.max(orderDueMs(stored, acme), this.#pausedUntilMs) - clock.wallMs()
      if (leftMs > 0) waitMs = Math.min(waitMs, leftMs)
      else if (this.#ordering.size < ORDERS_AT_ONCE)
        scope.spawn('order', (signal) => this.#attempt(host, stored, acme, signal))
    }
    return waitMs
  }

  async #attempt(host: string, stored: Certificate, acme: AcmeSettings, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    this.#ordering.add(host)
    try {
      const outcome = await this.#order(host, stored, acme, signal).catch((error: unknown) =>
        this.#failure(stored, acme, error),
      )
      if (signal.aborted) return
      await this.#write(stored.id, outcome)
      if (outcome.failure) log.warn({ host, reason: outcome.failure.message }, 'could not obtain a certificate')
      else log.info({ host, issuer: acme.directory }, 'obtained a certificate')
    } catch (error) {
      log.warn({ host, reason: errorMessage(error) }, 'could not store the result of an order')
      await sleep(clock, STORE_RETRY_MS, signal)
    } finally {
      this.#ordering.delete(host)
      this.#changed.abort()
    }
  }

  async #order(
    host: string,
    stored: Certificate,
    settings: AcmeSettings,
    signal: AbortSignal,
  ): Promise<Partial<Certificate>> {
    const { view, clock, random, orderCertificate } = this.#options
    const { directory, dnsHook, trust } = settings
    if (host.startsWith('*.') && !dnsHook)
      throw new CodedError('ACME_SETTINGS', `a wildcard needs the cluster label ${DNS_HOOK_LABEL}`)
    const roots = trust && view.byName('config', trust)?.spec.Data
    if (trust && !roots) throw new CodedError('ACME_SETTINGS', `config not found: ${trust}`)
    const begun = stored.order?.directory === directory ? stored.order : undefined
    const keyPem = begun?.keyPem ?? createKey()
    const request: OrderRequest = {
      settings,
      trustPem: roots && Buffer.from(roots, 'base64').toString(),
      accountKeyPem: view.get('certificate', ACCOUNT_ID)!.keyPem,
      host,
      keyPem,
      url: begun?.url,
      onOrder: (url) => this.#write(stored.id, { order: { directory, url, keyPem } }),
    }
    const certPem = await orderCertificate(request, signal)
    const leaf = new X509Certificate(certPem)
    const [nowMs, expiresMs] = [clock.wallMs(), validityOf(leaf).untilMs]
    if (!covers(leaf, host) || !leaf.checkPrivateKey(createPrivateKey(keyPem)) || expiresMs <= nowMs)
      throw new CodedError('ACME_REFUSED', 'the server sent a certificate that has expired, or has another name or key')
    const renewMs = renewalMs(nowMs, expiresMs, random)
    return { keyPem, certPem, issuer: directory, expiresMs, renewMs, order: undefined, failure: undefined }
  }

  #failure({ failure }: Certificate, acme: AcmeSettings, error: unknown): Partial<Certificate> {
    const { clock, random } = this.#options
    const coded = error instanceof CodedError ? error : undefined
    const askedMs = Math.min(Number(coded?.details.retryAfterMs) || 0, LONGEST_RETRY_MS)
    const settings = digestOf(acme)
    const before = failure?.settings === settings ? failure.count : 0
    const backoffMs = 1_000 * RETRY_SECONDS[Math.min(before, RETRY_SECONDS.length - 1)]!
    const retryMs = Math.ceil(clock.wallMs() + Math.max(askedMs, backoffMs) + (backoffMs * random.float()) / 4)
    if (askedMs > 0) this.#pausedUntilMs = clock.wallMs() + Math.min(askedMs, LONGEST_PAUSE_MS)
    const message = errorMessage(error)
      .slice(0, MAX_MESSAGE)
      .replace(/\p{Cc}+/gu, ' ')
    return {
      failure: { message, count: before + 1, retryMs, settings },
      ...(!coded?.retryable && { order: undefined }),
    }
  }

  async #write(id: string, fields: Partial<Certificate>): Promise<void> {
    const { view, proposer } = this.#options
    const current = view.get('certificate', id)
    if (!current) throw new CodedError('NOT_FOUND', 'the route was removed')
    await proposer.propose([
      { kind: 'update', object: { ...current, ...fields }, expectedVersion: current.meta.version },
    ])
  }
}

/** Wall time of the next order. */
export function orderDueMs({ issuer, renewMs, failure }: Certificate, acme: AcmeSettings): number {
  return Math.max(
    issuer === acme.directory ? renewMs : 0,
    failure && failure.settings === digestOf(acme) ? failure.retryMs : 0,
  )
}

function digestOf(acme: AcmeSettings): string {
  return createHash('sha256').update(JSON.stringify(acme)).digest('base64url')
}

/** The server may ask any node, and counts failures. So orders wait until every proxy knows the answer. */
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
