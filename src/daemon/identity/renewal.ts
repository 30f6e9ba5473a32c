// Renews this node's certificate at a random time after 50 to 80 % of its life, so that nodes that joined together do not renew together.
// Renews it at once if the node's role or the cluster's root CA has changed, or if a wrong clock has made it not valid yet.

import type { NodeDescription } from '../../api/spec.ts'
import { backoffMs, jitteredMs } from '../../lib/async/backoff.ts'
import { createKey, createRequest } from '../../lib/crypto/x509.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { PeerRequest, PeerResponse } from '../../lib/net/tls-request.ts'
import { isValidAt, type NodeCertificate } from '../../lib/net/x509-node.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, formatTime, sleep, untilMultipleMs } from '../../lib/time/clock.ts'
import { askCa } from '../../manager/ca/ca-routes.ts'
import { type IssueReply, parseIssueReply } from '../../manager/ca/issue-request.ts'
import { type CurrentIdentity, certificateOf, type Identity } from './identity.ts'
import { identityOf } from './join-cluster.ts'

const ATTEMPT_TIMEOUT_MS = 10_000
/**
 * Delays between failed renewals. While the certificate is not valid, the longest delay is `invalid` instead of `most`, because the
 * managers refuse the node during that time.
 */
const BACKOFF_MS = { first: 1_000, most: 300_000, invalid: 15_000 } as const
/** The due time is checked at this interval, because timers do not notice when the wall clock is changed. */
const LOOK_AGAIN_MS = 4_000

/** The wall time at which a certificate is renewed. */
export function renewalTimeMs(certificate: NodeCertificate, random: Random): number {
  const { issuedMs, expiresMs } = certificate
  return issuedMs + (expiresMs - issuedMs) * (0.5 + 0.3 * random.float())
}

/** Returns the certificate's expiry time for the node's description, but only once 90 % of the certificate's lifetime has passed. */
export function overdueCertificate(
  certificate: NodeCertificate,
  wallMs: number,
): Pick<NodeDescription, 'CertificateExpires'> {
  return isOverdue(certificate, wallMs) ? { CertificateExpires: formatTime(certificate.expiresMs) } : {}
}

function isOverdue({ issuedMs, expiresMs }: NodeCertificate, wallMs: number): boolean {
  return wallMs > issuedMs + (expiresMs - issuedMs) * 0.9
}

export interface CertificateRenewerOptions {
  readonly identity: CurrentIdentity
  /** Resolves when the identity is safely on disk, or when the signal aborts. */
  readonly save: (identity: Identity, signal: AbortSignal) => Promise<void>
  /** addresses of managers' control ports, the preferred one first; called before each attempt */
  readonly managers: () => readonly string[]
  /** sends a request to a manager with the current certificate: PeerClient.request */
  readonly request: (target: { readonly address: string }, request: PeerRequest) => Promise<PeerResponse>
  /**
   * Gets the certificate from this node's own manager, because other managers refuse a manager whose certificate is not valid. Returns
   * undefined if this node has no manager.
   */
  readonly issueHere?: (csr: string) => Promise<IssueReply> | undefined
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

export class CertificateRenewer {
  readonly #options: CertificateRenewerOptions
  #asked = false
  #wake: () => void = () => {}

  constructor(options: CertificateRenewerOptions) {
    this.#options = options
  }

  /** Renews as soon as possible, because the node's role or the cluster's root CA has changed. */
  requestRenewal(): void {
    this.#asked = true
    this.#wake()
  }

  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { identity, random, clock } = this.#options
    let certificate = certificateOf(identity.value)
    let dueMs = renewalTimeMs(certificate, random)
    let failures = 0
    const isDue = (): boolean => clock.wallMs() >= dueMs || !isValidAt(certificate, clock.wallMs())
    while (!signal.aborted) {
      if (!this.#asked && !isDue()) {
        failures = 0
        const lookMs = untilMultipleMs(clock.nowMs(), LOOK_AGAIN_MS)
        await this.#rest(Math.min(dueMs - clock.wallMs(), lookMs), signal)
        continue
      }
      let isAsked = this.#asked
      this.#asked = false
      try {
        await this.#renew(failures, isAsked, signal)
        isAsked = false
        certificate = certificateOf(identity.value)
        dueMs = renewalTimeMs(certificate, random)
        // If this node's clock differs from the manager's, even the new certificate may be due at once. The loop then pauses as after a
        // failure.
        if (!isDue()) continue
      } catch (error) {
        if (signal.aborted) return
        this.#report(error, certificate)
      }
      await this.#rest(jitteredMs(retryDelayMs(certificate, ++failures, clock.wallMs()), random), signal)
      this.#asked ||= isAsked
    }
  }

  /**
   * Gets a new certificate and stores it.
   * @param failures number of failed attempts so far; each attempt asks another manager
   */
  async #renew(failures: number, isAsked: boolean, signal: AbortSignal): Promise<void> {
    const { identity, save, issueHere, clock, log } = this.#options
    const { nodeId, clusterId } = identity.value
    const keyPem = createKey()
    const csr = createRequest({ keyPem, subject: { commonName: nodeId, organization: clusterId } })
    const current = certificateOf(identity.value)
    const ask = (): Promise<IssueReply> => this.#ask(csr, failures, signal)
    // If this node's own manager fails to issue the certificate, another one is asked, because a new manager's store may still be empty.
    const own = isValidAt(current, clock.wallMs()) ? undefined : issueHere?.(csr)?.catch(ask)
    const reply = await (own ?? ask())
    const renewed: Identity = identityOf(reply, keyPem)
    if (renewed.nodeId !== nodeId || renewed.clusterId !== clusterId)
      throw new CodedError('CERTIFICATE_INVALID', 'the renewed certificate names another node')
    // This node's own clock may be the wrong one, so an urgent renewal accepts a certificate even if it looks invalid now.
    if (!isValidAt(certificateOf(renewed), clock.wallMs()) && !isAsked && !isOverdue(current, clock.wallMs()))
      throw new CodedError('CERTIFICATE_INVALID', 'the renewed certificate is not valid now (do the clocks agree?)')
    await save(renewed, signal)
    if (signal.aborted) return
    identity.replace(renewed)
    const { expiresMs } = certificateOf(renewed)
    log.info({ nodeId, role: reply.role, expiresMs }, 'certificate renewed')
  }

  async #ask(csr: string, failures: number, signal: AbortSignal): Promise<IssueReply> {
    const managers = this.#options.managers()
    const address = managers[failures % managers.length]
    if (address === undefined) throw new CodedError('NO_MANAGER', 'no manager is known', { retryable: true })
    const body = await askCa(
      (options) => this.#options.request({ address }, options),
      '/ca/issue',
      { csr },
      { timeoutMs: ATTEMPT_TIMEOUT_MS, signal },
    )
    return parseIssueReply(body)
  }

  #report(error: unknown, { expiresMs }: NodeCertificate): void {
    const { log, clock } = this.#options
    const fields = { code: errorCode(error), reason: errorMessage(error), expiresMs }
    if (clock.wallMs() < expiresMs) log.warn(fields, 'could not renew the certificate, will try again')
    else
      log.error(
        fields,
        'this node\'s certificate has expired and no manager has renewed it. Check its clock. If the managers have new addresses, run "swarm rejoin ADDRESS"',
      )
  }

  async #rest(delayMs: number, signal: AbortSignal): Promise<void> {
    const woken = new AbortController()
    this.#wake = () => woken.abort()
    if (!this.#asked && !signal.aborted) await sleep(this.#options.clock, delayMs, signal, woken.signal)
  }
}

/** The delay before the next renewal attempt: at most a tenth of the certificate's life, so that it does not expire during the wait. */
function retryDelayMs(certificate: NodeCertificate, failures: number, wallMs: number): number {
  const tenthMs = Math.max((certificate.expiresMs - certificate.issuedMs) / 10, BACKOFF_MS.first)
  const mostMs = isValidAt(certificate, wallMs) ? BACKOFF_MS.most : BACKOFF_MS.invalid
  return backoffMs({ first: BACKOFF_MS.first, max: Math.min(mostMs, tenthMs) }, failures - 1)
}
