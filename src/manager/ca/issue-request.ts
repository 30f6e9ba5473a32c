// Requests and answers of `/ca/root` and `/ca/issue`: JSON on the control port.

import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { CodedError } from '../../lib/errors.ts'

export const MAX_CA_BODY_BYTES = 64 * 1024

/** `POST /ca/root`: a joining node compares the digest of this root certificate with the digest in its join token. */
export interface RootReply {
  readonly rootPem: string
}

/**
 * `POST /ca/issue`: with a token, the caller joins the cluster; without a token, it renews the certificate with which
 * it is connected.
 */
export interface IssueRequest {
  /** certificate signing request (PKCS#10) in PEM */
  readonly csr: string
  readonly token?: string
  readonly availability?: 'active' | 'pause' | 'drain'
  /** the original caller; set only by a manager that forwards the request */
  readonly onBehalfOf?: { readonly nodeId: string; readonly remoteHost: string }
}

export interface IssueReply {
  readonly nodeId: string
  readonly clusterId: string
  readonly role: 'worker' | 'manager'
  readonly certPem: string
  /** the root certificates that the node trusts from now on */
  readonly rootsPem: readonly string[]
  readonly managers: readonly ManagerAddress[]
}

/** @throws {CodedError} MALFORMED */
export function parseIssueRequest(body: Uint8Array): IssueRequest {
  const { csr, token, availability, onBehalfOf } = parseObject(body)
  if (typeof csr !== 'string') throw malformed('csr')
  if (token !== undefined && typeof token !== 'string') throw malformed('token')
  if (availability !== undefined && availability !== 'active' && availability !== 'pause' && availability !== 'drain')
    throw malformed('availability')
  return {
    csr,
    ...(token !== undefined && { token }),
    ...(availability !== undefined && { availability }),
    ...(onBehalfOf !== undefined && { onBehalfOf: parseOnBehalfOf(onBehalfOf) }),
  }
}

function parseOnBehalfOf(value: unknown): NonNullable<IssueRequest['onBehalfOf']> {
  const { nodeId, remoteHost } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (typeof nodeId !== 'string' || typeof remoteHost !== 'string') throw malformed('onBehalfOf')
  return { nodeId, remoteHost }
}

/** @throws {CodedError} MALFORMED */
export function parseIssueReply(body: Uint8Array): IssueReply {
  const { nodeId, clusterId, role, certPem, rootsPem, managers } = parseObject(body)
  if (
    typeof nodeId !== 'string' ||
    typeof clusterId !== 'string' ||
    (role !== 'worker' && role !== 'manager') ||
    typeof certPem !== 'string' ||
    !isList(rootsPem, (root) => typeof root === 'string') ||
    !isList(managers, isManagerAddress)
  )
    throw malformed('answer')
  return { nodeId, clusterId, role, certPem, rootsPem, managers }
}

/** @throws {CodedError} MALFORMED */
export function parseRootReply(body: Uint8Array): RootReply {
  const { rootPem } = parseObject(body)
  if (typeof rootPem !== 'string') throw malformed('rootPem')
  return { rootPem }
}

function isList<T>(value: unknown, isItem: (item: unknown) => item is T): value is readonly T[] {
  return Array.isArray(value) && value.every(isItem)
}

function isManagerAddress(value: unknown): value is ManagerAddress {
  const { nodeId, address } = (value ?? {}) as Readonly<Record<string, unknown>>
  return typeof nodeId === 'string' && typeof address === 'string'
}

function parseObject(body: Uint8Array): Readonly<Record<string, unknown>> {
  const value = tryJson(Buffer.from(body).toString('utf8'))
  if (typeof value !== 'object' || value === null) throw malformed('body')
  return value as Readonly<Record<string, unknown>>
}

function malformed(what: string): CodedError {
  return new CodedError('MALFORMED', `malformed certificate request: ${what}`)
}
