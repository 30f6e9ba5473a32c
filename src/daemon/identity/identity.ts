// This machine's identity in its cluster, in memory. A renewal of the certificate replaces the whole object.

import type { TlsCredentials } from '../../lib/net/tls.ts'
import { issuerOf, type NodeCertificate, readNodeCertificate } from '../../lib/net/x509-node.ts'

export interface Identity extends TlsCredentials {
  readonly nodeId: string
}

export interface ParsedIdentity {
  readonly certificate: NodeCertificate
  /** the root that has signed the certificate */
  readonly issuerPem: string
}

/** The names and times in the certificate. @throws {CodedError} CERTIFICATE_INVALID */
export function certificateOf(identity: Identity): NodeCertificate {
  return readNodeCertificate(identity)
}

/** Holds the current identity, and tells listeners when a renewal has replaced it. */
export class CurrentIdentity {
  readonly #listeners = new Set<(identity: Identity) => void>()
  #identity: Identity
  #parsed: ParsedIdentity | undefined

  constructor(identity: Identity) {
    this.#identity = identity
  }

  get value(): Identity {
    return this.#identity
  }

  /** Computed once for each certificate, because the node describes itself every few seconds. @throws {CodedError} CERTIFICATE_INVALID */
  get parsed(): ParsedIdentity {
    const { certPem, rootsPem } = this.#identity
    this.#parsed ??= { certificate: certificateOf(this.#identity), issuerPem: issuerOf(certPem, rootsPem) }
    return this.#parsed
  }

  /** Returns the current TLS credentials. It is a function, because WsDialer and PeerClient call it for each new connection. */
  readonly credentials = (): TlsCredentials => this.#identity

  replace(identity: Identity): void {
    this.#identity = identity
    this.#parsed = undefined
    for (const listener of this.#listeners) listener(identity)
  }

  /** @returns a function that unsubscribes */
  subscribe(listener: (identity: Identity) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }
}
