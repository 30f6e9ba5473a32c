// Decides at which ACME server a host's next certificate is ordered, and when.

import { createHash } from 'node:crypto'
import type { Certificate, OrderFailure } from '../../api/objects.ts'
import type { SwarmSpec } from '../../api/spec.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { isFromTheFuture } from '../loop/waits.ts'
import { type AcmeSettings, acmeSettings, clusterDirectory, isStaging } from './acme-settings.ts'
import type { HostRoutes } from './route-table.ts'

export interface OrderPlan {
  readonly settings: AcmeSettings
  /** wall time from which the host needs a new certificate */
  readonly dueMs: number
  /** wall time of the next attempt; later than `dueMs` after a failure */
  readonly attemptMs: number
  /** the last failed order, unless the ACME settings have changed since */
  readonly failure: OrderFailure | undefined
}

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
/** Delays after failures in a row. Let's Encrypt allows five failed validations of a host in an hour. */
const RETRIES_MS: readonly number[] = [
  10_000,
  ...[1, 10, 30].map((minutes) => minutes * MINUTE_MS),
  ...[1, 2, 4, 8, 24].map((hours) => hours * HOUR_MS),
]
const LONGEST_RETRY_MS = 7 * 24 * HOUR_MS
const MAX_MESSAGE = 500

/** The directory URL of the ACME server that the labels name for a host; undefined if the host gets no certificate from ACME. */
export function namedDirectory(spec: SwarmSpec | undefined, { certificate, acme }: HostRoutes): string | undefined {
  return certificate === 'acme' ? (acme?.directory ?? clusterDirectory(spec)) : undefined
}

/**
 * Plans the host's next order; undefined if the host does not use ACME. A certificate is kept until its renewal time, even if the labels
 * now name another ACME server. A certificate that browsers distrust (signed by the cluster or by a staging server) is replaced at once if
 * the labels name a better issuer. If the cluster switches to a staging server, trusted certificates are still renewed at their issuer.
 */
export function orderPlan(spec: SwarmSpec | undefined, routes: HostRoutes, stored: Certificate): OrderPlan | undefined {
  const named = namedDirectory(spec, routes)
  if (named === undefined) return undefined
  const { issuer, renewMs } = stored
  const isTrusted = issuer !== '' && !isStaging(issuer)
  const directory = isTrusted && isStaging(named) && !routes.acme ? issuer : named
  const settings = acmeSettings(spec, directory, routes.acme?.eab)
  const givesWay = issuer === '' || (!isTrusted && !isStaging(directory))
  const dueMs = givesWay ? 0 : renewMs
  const failure = stored.failure && stored.failure.settings === digestOf(settings) ? stored.failure : undefined
  return { settings, dueMs, attemptMs: Math.max(dueMs, failure?.retryMs ?? 0), failure }
}

/** When to try the order next. The back-off after a failure is ignored if its stored times show that a leader's clock was ahead. */
export function nextAttemptMs({ dueMs, attemptMs, failure }: OrderPlan, nowMs: number): number {
  const isMisdated = isFromTheFuture(failure?.atMs ?? 0, nowMs) || attemptMs > nowMs + LONGEST_RETRY_MS + HOUR_MS
  return isMisdated ? dueMs : attemptMs
}

/**
 * Builds the record of a failed order, with the time of the next attempt. The back-off grows to one attempt a day, but shrinks to one an
 * hour as the certificate nears its expiry.
 * @param askedMs the server's Retry-After; 0 without one
 */
export function nextFailure(
  { settings, failure }: OrderPlan,
  { issuer, expiresMs }: Certificate,
  { message, askedMs }: { readonly message: string; readonly askedMs: number },
  { nowMs, random }: ReconcileContext,
): OrderFailure {
  const before = failure?.count ?? 0
  const urgentMs = issuer !== '' && nowMs < expiresMs ? Math.max(HOUR_MS, (expiresMs - nowMs) / 4) : Infinity
  const backoffMs = Math.min(RETRIES_MS[before] ?? RETRIES_MS.at(-1)!, urgentMs)
  const delayMs = Math.max(Math.min(askedMs, LONGEST_RETRY_MS), backoffMs)
  return {
    message: message.slice(0, MAX_MESSAGE).replace(/\p{Cc}+/gu, ' '),
    count: before + 1,
    atMs: nowMs,
    retryMs: Math.ceil(nowMs + delayMs + (Math.min(backoffMs, HOUR_MS) * random.float()) / 4),
    settings: digestOf(settings),
  }
}

/** A span of wall time in which the server wants a certificate to be renewed (RFC 9773 §4.2). */
export interface RenewalWindow {
  readonly startMs: number
  readonly endMs: number
}

/**
 * The renewal time within the server's window. It is derived from the certificate's hash, so that every leader computes the same time. A
 * certificate that is due stays due, and renewal is never later than at 90% of the lifetime.
 */
export function renewalIn(
  { startMs, endMs }: RenewalWindow,
  { certPem, expiresMs, renewMs }: Certificate,
  issuedMs: number,
  nowMs: number,
): number {
  if (renewMs <= nowMs || !(startMs < endMs)) return renewMs
  const share = createHash('sha256').update(certPem).digest().readUInt32BE() / 2 ** 32
  return Math.floor(Math.min(startMs + (endMs - startMs) * share, expiresMs - (expiresMs - issuedMs) / 10))
}

function digestOf(settings: AcmeSettings): string {
  return createHash('sha256').update(JSON.stringify(settings)).digest('base64url')
}
