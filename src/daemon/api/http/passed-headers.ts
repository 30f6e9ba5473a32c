// The headers of a request that swarmd passes on to an engine or to another swarmd.

import type { IncomingHttpHeaders } from 'node:http'
import type { Caller, Identity } from '../../../api/rbac/caller.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { CodedError } from '../../../lib/errors.ts'
import { asObject } from '../../engine/engine-json.ts'
import { decodePart } from './router.ts'

/**
 * Tells the next swarmd who has sent a request. Only managers can forward requests and open tunnels, so the header is trusted only on
 * those connections. The API server removes it from every request that arrives.
 */
export const CALLER_HEADER = 'x-swarmd-caller'

export function callerHeader(caller: Caller): { readonly [CALLER_HEADER]: string } {
  return { [CALLER_HEADER]: encodeURIComponent(JSON.stringify(caller)) }
}

/** The caller of a request that a manager sends for itself. */
export function managerCaller(from: string, node: string): Caller {
  return { identity: { kind: 'machine', name: 'manager' }, from, node }
}

/** @throws {CodedError} FORBIDDEN, also for a kind of identity that only a later version knows */
export function parseCaller(header: string): Caller {
  const { identity, from, node, as } = asObject(tryJson(decodePart(header)))
  const known = identityOf(identity)
  if (known && typeof from === 'string' && typeof node === 'string' && (as === undefined || typeof as === 'string')) {
    return { identity: known, from, node, ...(as !== undefined && { as }) }
  }
  throw new CodedError('FORBIDDEN', 'the manager that passed this request on named a caller that this node cannot read')
}

function identityOf(value: unknown): Identity | undefined {
  const { kind, name, serial, serviceId } = asObject(value)
  if (typeof name !== 'string') return undefined
  if (kind === 'machine') return { kind, name }
  if (kind === 'user' && typeof serial === 'string') return { kind, name, serial }
  return kind === 'service' && typeof serviceId === 'string' ? { kind, name, serviceId } : undefined
}

/** The headers that a proxy must not pass on (RFC 9110, section 7.6.1). */
const HOP_BY_HOP = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
  'expect',
  'te',
])

export function endToEndHeaders(headers: IncomingHttpHeaders): Record<string, string | string[]> {
  const kept: Record<string, string | string[]> = {}
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined && !HOP_BY_HOP.has(name)) kept[name] = value
  }
  return kept
}
