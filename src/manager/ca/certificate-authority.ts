// Issues certificates to nodes that join with a token, to nodes whose certificate expires, and to nodes whose role has
// changed. A join also creates the node's record in the store. Only the leader decides; other managers forward requests
// to it.

import { createHash, X509Certificate } from 'node:crypto'
import type { Cluster, Node } from '../../api/objects.ts'
import { readRequest } from '../../lib/crypto/x509.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { PeerIdentity } from '../../lib/net/connection.ts'
import { createNodeCertificate, issuerOf, nodeIdentity } from '../../lib/net/x509-node.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { clusterFull, nextNodeNumber } from '../addresses/node-number.ts'
import { managerAddresses } from '../dispatcher/cluster-message.ts'
import type { Proposer, StoreView } from '../store/types.ts'
import { parseJoinToken, sameToken } from '../trust/join-token.ts'
import { trustOf } from '../trust/trusted-roots.ts'
import { authorizeNode } from './authorize.ts'
import { certLifeMs, newNode } from './create-cluster.ts'
import { type ExternalSigner, externalUrls } from './external-ca.ts'
import type { IssueReply, IssueRequest, RootReply } from './issue-request.ts'

/** What the TLS connection says about the node that asks for a certificate. */
export interface IssueClient {
  /**
   * The identity in the caller's certificate; undefined if it has none. A caller with an expired certificate can only renew that
   * certificate.
   */
  readonly identity: (PeerIdentity & { readonly expired?: true }) | undefined
  /** IP address */
  readonly remoteHost: string
}

/**
 * Maximum number of attempts to store a joining node. An attempt fails if, in the meantime, another node has taken the chosen node number
 * or the joining node's record has already been created.
 */
const MAX_ATTEMPTS = 5

interface CertificateAuthorityOptions {
  readonly view: StoreView
  readonly proposer: Proposer
  readonly isLeader: () => boolean
  /** Sends the request to the leader's `/ca/issue`. @throws {CodedError} NO_LEADER, or the leader's error */
  readonly forwardToLeader: (request: IssueRequest) => Promise<IssueReply>
  readonly external: ExternalSigner
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

export class CertificateAuthority {
  readonly #options: CertificateAuthorityOptions
  readonly #numbersInFlight = new Set<number>()

  constructor(options: CertificateAuthorityOptions) {
    this.#options = options
  }

  /** @throws {CodedError} NO_CLUSTER */
  root(): RootReply {
    return { rootPem: this.#cluster().rootCa.certPem }
  }

  /**
   * Issues a certificate for the request. Idempotent, because a node's id is derived from its key: if the answer to a
   * join is lost, the repeated join finds the same node.
   * @throws {CodedError} FORBIDDEN (no or wrong token, removed node), REQUEST_INVALID, INVALID_JOIN_TOKEN,
   *   CLUSTER_FULL; NO_LEADER, NO_CLUSTER, EXTERNAL_CA and errors of the proposer (retryable)
   */
  async issue(request: IssueRequest, client: IssueClient): Promise<IssueReply> {
    const { asker, remoteHost } = this.#asker(request, client)
    if (!this.#options.isLeader())
      return this.#options.forwardToLeader({ ...request, onBehalfOf: { nodeId: asker?.nodeId ?? '', remoteHost } })
    const publicKey = readRequest(request.csr)
    if (request.token !== undefined) {
      const node = await this.#join(request.token, request, publicKey, remoteHost)
      return this.#reply(node, request.csr, publicKey)
    }
    if (!asker) throw forbidden('A valid join token is necessary to join this cluster', 'token')
    const node = this.#options.view.get('node', asker.nodeId)
    if (!node) throw forbidden(`node ${asker.nodeId} is not part of the cluster any more`, 'removed')
    this.#options.log.info({ nodeId: node.id, role: node.role }, 'certificate renewed')
    return this.#reply(node, request.csr, publicKey)
  }

  /**
   * Renews this manager's own certificate after it has expired, with the root's key from this manager's store. It does
   * not ask the leader, because there may be none: after a long time offline, the certificates of all managers have
   * expired, and they cannot elect a leader.
   * @throws {CodedError} FORBIDDEN, NO_CLUSTER, NO_ROOT_KEY, EXTERNAL_CA
   */
  async renewOwn(nodeId: string, csr: string): Promise<IssueReply> {
    const node = this.#options.view.get('node', nodeId)
    if (!node) throw forbidden(`node ${nodeId} is not part of the cluster any more`, 'removed')
    return this.#reply(node, csr, readRequest(csr))
  }

  /** The node that asks for the certificate, and its host. Only a manager may ask on behalf of another node. */
  #asker(
    { onBehalfOf }: IssueRequest,
    client: IssueClient,
  ): { readonly asker: { readonly nodeId: string } | undefined; readonly remoteHost: string } {
    const { identity, remoteHost } = client
    if (!onBehalfOf) return { asker: identity, remoteHost }
    const refusal =
      identity && !identity.expired
        ? authorizeNode(this.#options.view, identity, 'manager', true)
        : { message: 'only managers may ask for other nodes', reason: 'anonymous' }
    if (refusal) throw forbidden(refusal.message, refusal.reason)
    return { asker: onBehalfOf.nodeId ? onBehalfOf : undefined, remoteHost: onBehalfOf.remoteHost }
  }

  async #join(token: string, request: IssueRequest, publicKey: Buffer, remoteHost: string): Promise<Node> {
    const { view, proposer, clock, log } = this.#options
    const role = this.#roleOf(token)
    const id = nodeIdOf(publicKey)
    for (let attempt = 1; ; attempt++) {
      const existing = view.get('node', id)
      if (existing) return existing
      const number = nextNodeNumber(view, this.#numbersInFlight)
      if (number === undefined) throw clusterFull(view)
      const joined = newNode({
        id,
        role,
        availability: request.availability ?? 'active',
        number,
        address: remoteHost,
        wallMs: clock.wallMs(),
      })
      const node: Node = view.count('volume') > 0 ? { ...joined, awaitsSurvey: true } : joined
      this.#numbersInFlight.add(number)
      try {
        await proposer.propose([{ kind: 'create', object: node }])
        log.info({ nodeId: id, role, number, address: remoteHost }, 'node joined')
        return node
      } catch (error) {
        const code = errorCode(error)
        if (attempt >= MAX_ATTEMPTS || (code !== 'NODE_NUMBER_CONFLICT' && code !== 'EXISTS')) throw error
      } finally {
        this.#numbersInFlight.delete(number)
      }
    }
  }

  #roleOf(token: string): 'worker' | 'manager' {
    parseJoinToken(token)
    const { joinTokens } = this.#cluster().rootCa
    // Both tokens are always compared, so that the timing does not reveal which one matched.
    const manager = sameToken(token, joinTokens.manager)
    const worker = sameToken(token, joinTokens.worker)
    if (manager) return 'manager'
    if (worker) return 'worker'
    throw forbidden('A valid join token is necessary to join this cluster', 'token')
  }

  async #reply(node: Node, csr: string, publicKey: Buffer): Promise<IssueReply> {
    const cluster = this.#cluster()
    const { rotation } = cluster.rootCa
    const certPem = await this.#sign(cluster, node, csr, publicKey)
    return {
      nodeId: node.id,
      clusterId: cluster.id,
      role: node.role,
      // The cross-signed certificate is appended, so that nodes that trust only the current root can verify
      // certificates of the new root.
      certPem: rotation ? `${certPem.trimEnd()}\n${rotation.crossSignedPem}` : certPem,
      rootsPem: trustOf(cluster).rootsPem,
      managers: managerAddresses(this.#options.view),
    }
  }

  /**
   * Signs the node's certificate. If an external CA is configured for the signing root, only that CA signs. If that CA fails, the node gets
   * no certificate, even if this manager has the root's key.
   */
  async #sign(cluster: Cluster, node: Node, csr: string, publicKey: Buffer): Promise<string> {
    const { rootCa } = cluster
    const root = rootCa.rotation ?? rootCa
    const identity = { nodeId: node.id, clusterId: cluster.id, role: node.role }
    const urls = externalUrls(cluster.spec, root.certPem, rootCa.certPem)
    if (urls.length === 0) {
      if (!root.keyPem)
        throw new CodedError(
          'NO_ROOT_KEY',
          "this manager does not have the key of the cluster's root: an external CA signs",
        )
      return createNodeCertificate({
        root,
        identity,
        publicKey,
        wallMs: this.#options.clock.wallMs(),
        lifeMs: certLifeMs(cluster),
        random: this.#options.random,
      })
    }
    const certPem = await this.#options.external.signNode(urls, trustOf(cluster).rootsPem, csr, identity)
    checkSigned(certPem, root.certPem, publicKey, identity)
    return certPem
  }

  #cluster(): Cluster {
    const cluster = this.#options.view.cluster()
    if (!cluster)
      throw new CodedError('NO_CLUSTER', 'this manager has not caught up with the cluster yet', { retryable: true })
    return cluster
  }
}

/** Checks a certificate from an external CA before a node gets it. @throws {CodedError} EXTERNAL_CA */
function checkSigned(certPem: string, rootPem: string, publicKey: Uint8Array, wanted: PeerIdentity): void {
  try {
    issuerOf(certPem, [rootPem])
    const certificate = new X509Certificate(certPem)
    const { nodeId, clusterId, role } = nodeIdentity(certificate)
    const key = certificate.publicKey.export({ type: 'spki', format: 'der' })
    const fits = nodeId === wanted.nodeId && clusterId === wanted.clusterId && role === wanted.role
    if (!fits || !key.equals(publicKey)) throw new CodedError('CERTIFICATE_INVALID', 'it is for another node or key')
  } catch (error) {
    throw new CodedError('EXTERNAL_CA', `the external CA returned an invalid certificate: ${errorMessage(error)}`, {
      retryable: true,
    })
  }
}

/** 25 characters of 0-9a-z, derived from the node's public key. */
function nodeIdOf(publicKey: Uint8Array): string {
  const hash = createHash('sha256').update(publicKey).digest('hex')
  return BigInt(`0x${hash}`).toString(36).padStart(50, '0').slice(-25)
}

function forbidden(message: string, reason: string): CodedError {
  return new CodedError('FORBIDDEN', message, { details: { reason } })
}
