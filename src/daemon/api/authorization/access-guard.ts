// Checks clients that use the API over TCP, if swarmd serves TLS without certificate files. The cluster's CA then creates all certificates,
// and the store lists the valid ones. When one is revoked or expires, its clients are disconnected.

import { constants, X509Certificate } from 'node:crypto'
import { hostname } from 'node:os'
import type { TLSSocket, TlsOptions } from 'node:tls'
import type { Identity } from '../../../api/rbac/caller.ts'
import { unlessAborted } from '../../../lib/async/scope.ts'
import { withinTime } from '../../../lib/async/within-time.ts'
import { createKey, publicKeyOf } from '../../../lib/crypto/x509.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import type { Log } from '../../../lib/log.ts'
import { ownAddresses } from '../../../lib/net/own-addresses.ts'
import { validityOf } from '../../../lib/net/x509-node.ts'
import type { Random } from '../../../lib/random.ts'
import { realClock } from '../../../lib/time/awake-clock.ts'
import type { Clock, Timer } from '../../../lib/time/clock.ts'
import { accessName, createApiCertificate } from '../../../manager/ca/access-certificates.ts'
import { certLifeMs } from '../../../manager/ca/create-cluster.ts'
import { contextHosts } from '../../../manager/control/users/remote-access.ts'
import { forbidden, rightsOf } from '../../../manager/rbac/rights-of.ts'
import { allUsers } from '../../../manager/rbac/users.ts'
import type { StoreView } from '../../../manager/store/types.ts'
import { trustOf } from '../../../manager/trust/trusted-roots.ts'
import type { StateAccess } from '../cluster-access.ts'
import { ANONYMOUS, type ConnectionGuard } from '../http/connections.ts'

export interface AccessGuardOptions {
  readonly cluster: StateAccess
  /** whether clients need a certificate */
  readonly verify: boolean
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

/**
 * How long a new connection waits until this manager has the latest revocations. After that, the manager checks the
 * client against the revocations that it already knows.
 */
const CURRENT_MS = 1_000
/** How long a refused client stays connected, so that it can send a request and read the reason in the response. */
const REFUSED_MS = 10_000
/**
 * The longest single timer, one day. Node's timers cannot exceed 2^31 ms (about 25 days), so a longer wait uses several
 * timers.
 */
const MAX_TIMER_MS = 24 * 3_600_000

interface Live {
  readonly certificate: X509Certificate
  timer: Timer
}

interface Credentials {
  /** host names and root certificates that the server certificate was created for; when they change, a new certificate is created */
  readonly madeOf: string
  readonly issuedMs: number
  readonly renewMs: number
  readonly options: TlsOptions
}

export class AccessGuard implements ConnectionGuard {
  readonly #options: AccessGuardOptions
  readonly #keyPem = createKey()
  readonly #live = new Map<TLSSocket, Live>()
  #credentials: Credentials | undefined
  #source: { readonly view: unknown; readonly stop: () => void } | undefined

  constructor(options: AccessGuardOptions) {
    this.#options = options
  }

  /**
   * The options for new TLS connections, with a server certificate from the cluster's CA.
   * @returns undefined if this machine cannot create the certificate: it is not a manager, or only an external CA has
   *   the root's private key
   */
  credentials(): TlsOptions | undefined {
    const view = this.#view()
    const cluster = view?.cluster()
    if (!view || !cluster || !(cluster.rootCa.rotation ?? cluster.rootCa).keyPem) {
      const why = cluster ? "the root's key is not in the cluster" : 'this machine is not a manager'
      this.#options.log.info({ reason: why }, 'closed an API connection, because no server certificate can be created')
      return undefined
    }
    const { clock, random } = this.#options
    const wallMs = clock.wallMs()
    const hosts = hostsOf(view)
    const { rootsPem } = trustOf(cluster)
    const madeOf = JSON.stringify([hosts, rootsPem])
    if (
      this.#credentials?.madeOf !== madeOf ||
      this.#credentials.renewMs <= wallMs ||
      wallMs < this.#credentials.issuedMs
    ) {
      const lifeMs = certLifeMs(cluster)
      const publicKey = publicKeyOf(this.#keyPem)
      const cert = createApiCertificate({ cluster, publicKey, hosts, wallMs, lifeMs, random })
      const options = {
        cert,
        key: this.#keyPem,
        ca: [...rootsPem],
        requestCert: this.#options.verify,
        // The TLS handshake accepts any client, so that `admit` can refuse an invalid certificate with an HTTP response that says why.
        rejectUnauthorized: false,
        // Without session tickets, clients cannot resume a TLS session: that would skip the check of their certificate.
        secureOptions: constants.SSL_OP_NO_TICKET,
      }
      this.#credentials = { madeOf, issuedMs: wallMs, renewMs: wallMs + lifeMs / 2, options }
    }
    return this.#credentials.options
  }

  /** Checks a client's certificate and returns the client's identity. Throws FORBIDDEN with the reason if the client is refused. */
  async admit(socket: TLSSocket): Promise<Identity> {
    const { verify, cluster, clock, log } = this.#options
    if (!verify) return ANONYMOUS
    const code = await withinTime(clock, CURRENT_MS, undefined, (late) =>
      unlessAborted(cluster.readIndex().catch(errorCode), late),
    )
    if (socket.destroyed) throw new CodedError('CONNECTION_CLOSED', 'the client has disconnected')
    // While the log is applied after a start, the store has only the users and revocations of an old snapshot.
    if (code === 'RAFT_NOT_RUNNING') {
      this.#closeSoon(socket)
      throw new CodedError(code, 'this manager is starting or stopping: try again', { retryable: true })
    }
    const certificate = socket.getPeerX509Certificate()
    const problem = this.#problem(socket, certificate)
    if (problem !== undefined || !certificate) {
      log.info({ remoteAddress: socket.remoteAddress, reason: problem?.message }, 'refused an API client')
      this.#closeSoon(socket)
      const details = { ...problem?.details, user: certificate && this.#provenName(certificate) }
      throw new CodedError('FORBIDDEN', problem?.message ?? '', { details })
    }
    this.#live.set(socket, { certificate, timer: this.#atExpiry(certificate) })
    socket.once('close', () => {
      this.#live.get(socket)?.timer.cancel()
      this.#live.delete(socket)
    })
    const name = accessName(certificate, this.#view()?.cluster()?.id ?? '') ?? ''
    return { kind: 'user', name, serial: certificate.serialNumber }
  }

  /**
   * Checks all open connections now, and again whenever a user or the cluster changes. Call this when this node's role
   * may have changed.
   */
  refresh(): void {
    const state = this.#options.cluster.state()
    const view = state.kind === 'manager' ? state.view : undefined
    if (this.#source?.view !== view) {
      this.close()
      if (state.kind === 'manager') {
        const stop = state.subscribe((events) => {
          if (events.some(({ objectKind }) => objectKind === 'cluster' || objectKind === 'user')) this.#recheck()
        })
        this.#source = { view, stop }
      }
    }
    this.#recheck()
  }

  close(): void {
    this.#source?.stop()
    this.#source = undefined
  }

  #closeSoon(refused: TLSSocket): void {
    const timer = this.#options.clock.setTimer(REFUSED_MS, () => refused.destroy())
    refused.once('close', () => timer.cancel())
  }

  #view(): StoreView | undefined {
    const state = this.#options.cluster.state()
    return state.kind === 'manager' ? state.view : undefined
  }

  #recheck(): void {
    for (const [socket, { certificate }] of this.#live) {
      const problem = this.#problem(socket, certificate)
      if (problem === undefined) continue
      this.#options.log.info(
        { remoteAddress: socket.remoteAddress, reason: problem.message },
        'closed an API connection, because its client lost access',
      )
      socket.destroy()
    }
  }

  #atExpiry(certificate: X509Certificate): Timer {
    const { clock } = this.#options
    const leftMs = Math.max(validityOf(certificate).untilMs - clock.wallMs(), 0)
    return realClock(clock).setTimer(Math.min(leftMs + 1, MAX_TIMER_MS), () => {
      for (const live of this.#live.values()) {
        if (live.certificate === certificate) live.timer = this.#atExpiry(certificate)
      }
      this.#recheck()
    })
  }

  /**
   * Returns the name in the certificate, but only if one of the cluster's root CAs has signed the certificate: anybody can make one with a
   * user's name. An expired certificate counts too.
   */
  #provenName(certificate: X509Certificate): string | undefined {
    const cluster = this.#view()?.cluster()
    if (!cluster) return undefined
    const isSigned = trustOf(cluster).rootsPem.some((pem) => certificate.verify(new X509Certificate(pem).publicKey))
    return isSigned ? accessName(certificate, cluster.id) : undefined
  }

  /** @returns why the client is refused, or undefined if it is accepted */
  #problem(socket: TLSSocket, certificate: X509Certificate | undefined): CodedError | undefined {
    const view = this.#view()
    const cluster = view?.cluster()
    if (!view || !cluster) return forbidden('no-manager', 'this machine is not a manager of the cluster any more')
    if (!certificate) {
      return forbidden(
        'no-certificate',
        'a certificate is necessary: "swarmctl context export NAME" on a manager makes one',
      )
    }
    const name = accessName(certificate, cluster.id)
    if (name === undefined) {
      return forbidden(
        'foreign-certificate',
        'the certificate is not one for this API: "swarmctl context export NAME" on a manager makes a new one',
      )
    }
    try {
      rightsOf(
        view,
        { identity: { kind: 'user', name, serial: certificate.serialNumber } },
        this.#options.clock.wallMs(),
      )
    } catch (error) {
      if (error instanceof CodedError) return error
      throw error
    }
    if (socket.authorized) return undefined
    return forbidden('foreign-certificate', `the certificate of "${name}" is not signed by the cluster's root`)
  }
}

/** The host names and addresses for this manager's server certificate: this machine's own, and those that users' contexts connect to. */
function hostsOf(view: StoreView): readonly string[] {
  const all = ['localhost', hostname(), ...ownAddresses(), ...contextHosts(allUsers(view))]
  return [...new Set(all)].filter((host) => /^[\w.:-]+$/.test(host)).sort()
}
