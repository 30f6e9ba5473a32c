// Renews this node's certificate at a random time after 50 to 80 % of its life, so that nodes that joined together do not renew together.
// Renews it at once if the node's role or the cluster's root CA has changed.

import type { NodeDescription } from '../../api/spec.ts'
import { type Clock, formatTime, sleep } from '../../lib/clock.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import type { PeerRequest, PeerResponse } from '../../lib/tls-request.ts'
import { createKey, createRequest } from '../../lib/x509.ts'
import type { NodeCertificate } from '../../lib/x509-node.ts'
import { askCa } from '../../manager/ca/ca-routes.ts'
import { type IssueReply, parseIssueReply } from '../../manager/ca/issue-request.ts'
import { type CurrentIdentity, certificateOf, type Identity } from './identity.ts'
import { identityOf } from './join-cluster.ts'

const ATTEMPT_TIMEOUT_MS = 10_000
const BACKOFF_MS = { first: 1_000, most: 300_000 } as const
/**
 * The renewal's time is compared with the clock at least this often, because the wall clock may be changed, and long
 * timers are inexact.
 */
const LOOK_AGAIN_MS = 3_600_000

/** The wall time at which a certificate is renewed. */
export function renewalTimeMs(certificate: NodeCertificate, random: Random): number {
  const { issuedMs, expiresMs } = certificate
  return issuedMs + (expiresMs - issuedMs) * (0.5 + 0.3 * random.float())
}

/** What a node's description says about its certificate: nothing, unless nine tenths of its life are over. */
export function overdueCertificate(
  { issuedMs, expiresMs }: NodeCertificate,
  wallMs: number,
): Pick<NodeDescription, 'CertificateExpires'> {
  return wallMs > issuedMs + (expiresMs - issuedMs) * 0.9 ? { CertificateExpires: formatTime(expiresMs) } : {}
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
   * Gets the certificate from this node's own manager, because other managers refuse a manager whose certificate has expired. Returns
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
    while (!signal.aborted) {
      if (!this.#asked && clock.wallMs() < dueMs) {
        await this.#rest(Math.min(dueMs - clock.wallMs(), LOOK_AGAIN_MS), signal)
        continue
      }
      this.#asked = false
      try {
        await this.#renew(failures, signal)
        certificate = certificateOf(identity.value)
        dueMs = renewalTimeMs(certificate, random)
        failures = 0
      } catch (error) {
        if (signal.aborted) return
        failures++
        this.#report(error, certificate)
        // The delay is at most a tenth of the certificate's life, so that short-lived certificates do not expire between two attempts.
        const tenthMs = Math.max((certificate.expiresMs - certificate.issuedMs) / 10, BACKOFF_MS.first)
        const delayMs = Math.min(BACKOFF_MS.first * 2 ** Math.min(failures - 1, 20), BACKOFF_MS.most, tenthMs)
        await this.#rest(delayMs * (0.5 + random.float() / 2), signal)
        this.#asked = true
      }
    }
  }

  /**
   * Gets a new certificate and stores it.
   * @param failures number of failed attempts so far; each attempt asks another manager
   */
  async #renew(failures: number, signal: AbortSignal): Promise<void> {
    const { identity, save, issueHere, clock, log } = this.#options
    const { nodeId, clusterId } = identity.value
    const keyPem = createKey()
    const csr = createRequest({ keyPem, subject: { commonName: nodeId, organization: clusterId } })
    const isExpired = certificateOf(identity.value).expiresMs <= clock.wallMs()
    const reply = (await (isExpired ? issueHere?.(csr) : undefined)) ?? (await this.#ask(csr, failures, signal))
    const renewed: Identity = identityOf(reply, keyPem)
    if (renewed.nodeId !== nodeId || renewed.clusterId !== clusterId)
      throw new CodedError('CERTIFICATE_INVALID', 'the renewed certificate names another node')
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
        'this node\'s certificate has expired and no manager has renewed it. If the managers have new addresses, run "swarm rejoin ADDRESS"',
      )
  }

  async #rest(delayMs: number, signal: AbortSignal): Promise<void> {
    const woken = new AbortController()
    this.#wake = () => woken.abort()
    const stop = () => woken.abort()
    signal.addEventListener('abort', stop, { once: true })
    try {
      if (!this.#asked && !signal.aborted) await sleep(this.#options.clock, delayMs, woken.signal)
    } finally {
      signal.removeEventListener('abort', stop)
      this.#wake = () => {}
    }
  }
}
