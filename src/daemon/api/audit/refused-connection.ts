// The audit record for a client that was refused because of its certificate, before its first request.

import { type AuditRecord, UNKNOWN_USER } from '../../../api/audit.ts'
import { CodedError } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'

/** Returns the audit record for a refused client; undefined if `error` is not a refusal. */
export function refusedConnection(error: unknown, From: string, Node: string, wallMs: number): AuditRecord | undefined {
  if (!(error instanceof CodedError) || error.code !== 'FORBIDDEN') return undefined
  const { user, rule } = error.details
  return {
    Time: formatTime(wallMs),
    User: typeof user === 'string' ? user : UNKNOWN_USER,
    From,
    Node,
    Action: 'read',
    Request: 'connect',
    Objects: [],
    Outcome: 'refused',
    Reason: typeof rule === 'string' ? rule : error.code,
  }
}
