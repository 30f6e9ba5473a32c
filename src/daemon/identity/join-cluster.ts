// Joins a machine to a cluster. The token contains the digest of the cluster's root certificate and a secret. The secret is sent only to
// a manager whose certificate comes from that root.

import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { backoffMs, jitteredMs } from '../../lib/async/backoff.ts'
import { createKey, createRequest } from '../../lib/crypto/x509.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import type { Trust } from '../../lib/net/tls.ts'
import { requestOverTls } from '../../lib/net/tls-request.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { askCa } from '../../manager/ca/ca-routes.ts'
import { type IssueReply, parseIssueReply, parseRootReply } from '../../manager/ca/issue-request.ts'
import { parseJoinToken, rootDigest } from '../../manager/trust/join-token.ts'
import { certificateOf, type Identity } from './identity.ts'

export interface JoinOptions {
  /** host:port of managers, tried in turn */
  readonly addresses: readonly string[]
  readonly token: string
  readonly availability?: 'active' | 'pause' | 'drain'
  readonly clock: Clock
  readonly random: Random
  /** time limit for all attempts together */
  readonly timeoutMs: number
}

export interface Joined {
  readonly identity: Identity
  readonly role: 'worker' | 'manager'
  readonly managers: readonly ManagerAddress[]
}

const ATTEMPT_TIMEOUT_MS = 5_000
const BACKOFF_MS = { first: 250, max: 4_000 } as const
/** Time limit if no address answers at all: the addresses are then probably wrong. */
const UNANSWERED_TIMEOUT_MS = 5_000

/**
 * Gets a node id and a certificate from a cluster. Writes nothing to disk.
 * @throws {CodedError} INVALID_JOIN_TOKEN; FORBIDDEN if the token is not valid (any more); ROOT_MISMATCH; after the time limit, the error
 *   of the last attempt
 */
export async function joinCluster(options: JoinOptions): Promise<Joined> {
  const { addresses, clock, random } = options
  const { digest } = parseJoinToken(options.token)
  // All attempts use the same key. The cluster derives the node's id from the key, so a second attempt does not create a second node.
  const keyPem = createKey()
  const startMs = clock.nowMs()
  const deadlineMs = startMs + options.timeoutMs
  let answered = false
  for (let attempt = 0; ; attempt++) {
    const address = addresses[attempt % addresses.length]
    if (address === undefined) throw new CodedError('INVALID_ADDRESS', 'at least 1 RemoteAddr is required to join')
    try {
      const timeoutMs = Math.max(Math.min(ATTEMPT_TIMEOUT_MS, deadlineMs - clock.nowMs()), 1)
      // If a manager has answered once, its address is right, and the full time limit applies. The manager may already have created the
      // node; the next attempt then gets the same node.
      const reached = () => {
        answered = true
      }
      return await joinAt(address, digest, keyPem, { ...options, timeoutMs }, reached)
    } catch (error) {
      const delayMs = jitteredMs(backoffMs(BACKOFF_MS, Math.floor(attempt / addresses.length)), random)
      answered ||= !isUnanswered(error)
      const lastMs = answered ? deadlineMs : Math.min(deadlineMs, startMs + UNANSWERED_TIMEOUT_MS)
      const final = !mayPass(error) || clock.nowMs() + delayMs >= lastMs
      // Every address gets at least one attempt before the join fails, because another manager may accept it.
      if (final && (attempt + 1 >= addresses.length || clock.nowMs() >= deadlineMs)) throw explain(error)
      await sleep(clock, delayMs)
    }
  }
}

/** Whether another attempt may succeed. After an attempt with an unknown outcome, joining again does no harm. */
function mayPass(error: unknown): boolean {
  const code = errorCode(error)
  return (error instanceof CodedError && error.retryable) || code === 'CONNECTION_LOST' || code === 'PROPOSAL_UNKNOWN'
}

function isUnanswered(error: unknown): boolean {
  return ['CONNECTION_REFUSED', 'CONNECTION_TIMEOUT'].includes(errorCode(error) ?? '')
}

function explain(error: unknown): unknown {
  if (!(error instanceof CodedError) || !isUnanswered(error)) return error
  return new CodedError(
    error.code,
    `could not reach a manager of the swarm: ${error.message}. Check the address, that swarmd runs there as a manager, and that its control port (2377 unless chosen otherwise) is open to this machine`,
    { cause: error, retryable: true },
  )
}

async function joinAt(
  address: string,
  digest: string,
  keyPem: string,
  options: JoinOptions,
  reached: () => void,
): Promise<Joined> {
  const { clock, timeoutMs, token, availability } = options
  const ask = (trust: Trust) => (request: Parameters<Parameters<typeof askCa>[0]>[0]) =>
    requestOverTls({ address, trust, clock, ...request })
  const { rootPem } = parseRootReply(await askCa(ask({ kind: 'unverified' }), '/ca/root', undefined, { timeoutMs }))
  reached()
  const found = rootDigest(rootPem)
  if (found !== digest)
    throw new CodedError(
      'ROOT_MISMATCH',
      `remote CA does not match fingerprint. Expected: ${hex(digest)}, got: ${hex(found)}. The join token is of another swarm, or older than its CA: "docker swarm join-token" on a manager shows the valid one`,
    )
  const csr = createRequest({ keyPem, subject: { commonName: 'swarm-node' } })
  const request = { csr, token, ...(availability && { availability }) }
  const body = await askCa(ask({ kind: 'roots', rootsPem: [rootPem] }), '/ca/issue', request, { timeoutMs })
  const reply = parseIssueReply(body)
  return { identity: identityOf(reply, keyPem), role: reply.role, managers: reply.managers }
}

/**
 * Checks the cluster's answer and returns the new identity.
 * @throws {CodedError} CERTIFICATE_INVALID
 */
export function identityOf(reply: IssueReply, keyPem: string): Identity {
  const { clusterId, nodeId, certPem, rootsPem } = reply
  const identity = { clusterId, nodeId, certPem, keyPem, rootsPem }
  const { identity: named } = certificateOf(identity)
  if (named.clusterId !== clusterId || named.nodeId !== nodeId || named.role !== reply.role)
    throw new CodedError('CERTIFICATE_INVALID', "the manager's answer does not match the certificate in it")
  return identity
}

/** Converts a digest from a join token (base 36) to hexadecimal, as sha256sum prints it. */
function hex(base36: string): string {
  let value = 0n
  for (const digit of base36) value = value * 36n + BigInt(Number.parseInt(digit, 36))
  return value.toString(16).padStart(64, '0')
}
