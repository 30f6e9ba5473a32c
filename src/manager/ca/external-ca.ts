// External CAs: sends certificate requests to CFSSL's `/sign` over TLS with this manager's certificate, as Swarm does.
// The caller checks the certificates that the CA returns.

import { request } from 'node:https'
import { type ConnectionOptions, connect } from 'node:tls'
import type { SwarmSpec } from '../../api/spec.ts'
import { createRootRequest } from '../../lib/crypto/x509.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { PeerIdentity } from '../../lib/net/connection.ts'
import { readAnswer, responseTo } from '../../lib/net/http-exchange.ts'
import type { TlsCredentials } from '../../lib/net/tls.ts'
import { OU_OF_ROLE } from '../../lib/net/x509-node.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { normalizedPem } from './given-root.ts'

const TIMEOUT_MS = 5000
const MAX_ANSWER_BYTES = 256 * 1024
/** The CFSSL profile with which an external CA signs the certificate of another CA. The name is Swarm's. */
const CROSS_SIGN_PROFILE = 'CA'
/** The X.509 extension that marks a CA certificate: `CA:TRUE` in DER. */
const BASIC_CONSTRAINTS = { id: '2.5.29.19', critical: true, value: '30030101ff' }

/**
 * URLs of the external CAs that sign with the root certificate `certPem`. A CA whose settings name no `CACert` is assumed to sign with the
 * cluster's current root, `currentPem`.
 */
export function externalUrls(spec: SwarmSpec, certPem: string, currentPem: string): readonly string[] {
  const wanted = normalizedPem(certPem)
  return (spec.CAConfig?.ExternalCAs ?? []).flatMap(({ Protocol = 'cfssl', URL = '', CACert }) =>
    Protocol === 'cfssl' && normalizedPem(CACert || currentPem) === wanted ? [URL] : [],
  )
}

export interface Root {
  readonly certPem: string
  /** The root's private key; empty if an external CA has it. */
  readonly keyPem: string
}

export interface ExternalSigner {
  /**
   * Checks that a CA answers at the URL, with a TLS certificate that the root has signed.
   * @throws {CodedError} EXTERNAL_CA
   */
  reach(url: string, rootPem: string): Promise<void>
  /**
   * Gets a certificate for a node's request, in PEM, from the first CA that signs it.
   * @throws {CodedError} EXTERNAL_CA (retryable)
   */
  signNode(urls: readonly string[], rootsPem: readonly string[], csr: string, identity: PeerIdentity): Promise<string>
  /**
   * Lets the external CA of the current root sign the root `next`. With this cross-signed certificate, nodes that trust
   * only the current root can verify certificates of `next`.
   * @throws {CodedError} EXTERNAL_CA
   */
  crossSign(urls: readonly string[], rootsPem: readonly string[], next: Root): Promise<string>
}

export class CfsslSigner implements ExternalSigner {
  readonly #credentials: () => TlsCredentials
  readonly #clock: Clock

  constructor(options: { readonly credentials: () => TlsCredentials; readonly clock: Clock }) {
    this.#credentials = options.credentials
    this.#clock = options.clock
  }

  async reach(url: string, rootPem: string): Promise<void> {
    const { protocol, hostname, port } = parseUrl(url)
    if (protocol !== 'https:') throw failed(url, 'invalid HTTP scheme')
    return new Promise((resolve, reject) => {
      const host = hostname.replace(/^\[(.*)\]$/, '$1')
      const socket = connect({
        host,
        port: Number(port || 443),
        ...(/^[\d.]+$|:/.test(host) ? {} : { servername: host }),
        ...this.#tls([rootPem]),
      })
      const end = (error?: Error) => {
        timer.cancel()
        socket.destroy()
        if (error) reject(failed(url, errorMessage(error)))
        else resolve()
      }
      const timer = this.#clock.setTimer(TIMEOUT_MS, () => end(new Error('it does not answer')))
      socket.once('error', end)
      socket.once('secureConnect', () => end())
    })
  }

  signNode(urls: readonly string[], rootsPem: readonly string[], csr: string, identity: PeerIdentity): Promise<string> {
    const { nodeId, clusterId, role } = identity
    const unit = OU_OF_ROLE[role]
    return this.#sign(urls, rootsPem, {
      hosts: role === 'manager' ? [unit, nodeId, 'swarm-ca'] : [unit, nodeId],
      certificate_request: csr,
      subject: { CN: nodeId, names: [{ OU: unit, O: clusterId }] },
      profile: '',
      crl_override: '',
      label: '',
    })
  }

  crossSign(urls: readonly string[], rootsPem: readonly string[], next: Root): Promise<string> {
    return this.#sign(urls, rootsPem, {
      hosts: [],
      certificate_request: createRootRequest(next.certPem, next.keyPem),
      subject: { CN: 'swarm-ca', names: [] },
      profile: CROSS_SIGN_PROFILE,
      crl_override: '',
      label: '',
      extensions: [BASIC_CONSTRAINTS],
    })
  }

  async #sign(urls: readonly string[], rootsPem: readonly string[], body: object): Promise<string> {
    let last = new CodedError('EXTERNAL_CA', 'no external CA is configured', { retryable: true })
    for (const url of urls) {
      try {
        return certificateIn(url, await this.#post(url, rootsPem, JSON.stringify(body)))
      } catch (error) {
        last = error instanceof CodedError && error.code === 'EXTERNAL_CA' ? error : failed(url, errorMessage(error))
      }
    }
    throw last
  }

  async #post(url: string, rootsPem: readonly string[], body: string): Promise<string> {
    const limit = new AbortController()
    const timer = this.#clock.setTimer(TIMEOUT_MS, () => limit.abort())
    try {
      const headers = { 'content-type': 'application/json' }
      const options = { method: 'POST', headers, agent: false, signal: limit.signal, ...this.#tls(rootsPem) }
      const answer = await readAnswer(await responseTo(request(parseUrl(url), options), body), MAX_ANSWER_BYTES)
      if (answer.status === 200) return answer.body
      throw failed(url, `unexpected status code ${answer.status}: ${answer.body.slice(0, 200)}`)
    } catch (error) {
      throw limit.signal.aborted ? failed(url, 'it does not answer') : error
    } finally {
      timer.cancel()
    }
  }

  #tls(rootsPem: readonly string[]): ConnectionOptions {
    const { certPem, keyPem } = this.#credentials()
    return { cert: certPem, key: keyPem, ca: [...rootsPem], minVersion: 'TLSv1.2' }
  }
}

function parseUrl(url: string): URL {
  if (!URL.canParse(url)) throw failed(url, 'it is not a URL')
  return new URL(url)
}

interface SignAnswer {
  readonly success?: unknown
  readonly errors?: unknown
  readonly result?: { readonly certificate?: unknown }
}

function certificateIn(url: string, text: string): string {
  const answer = tryJson(text)
  if (answer === undefined) throw failed(url, 'unable to parse JSON response')
  const { success, result, errors } = (answer ?? {}) as SignAnswer
  if (success === true && typeof result?.certificate === 'string') return result.certificate
  const why = Array.isArray(errors) && errors.length > 0 ? JSON.stringify(errors).slice(0, 500) : 'no certificate'
  throw failed(url, `certificate signing request failed: ${why}`)
}

function failed(url: string, why: string): CodedError {
  return new CodedError('EXTERNAL_CA', `the external CA at ${url} did not sign the request: ${why}`, {
    retryable: true,
  })
}
