// Damage means that a member no longer has what it has promised: votes and acknowledged entries. Such a member must never take part
// again under its id. The others can replace it by a member with a new id, which has promised nothing.

import { CodedError, errorCode } from '../lib/errors.ts'

const DAMAGE_CODES: ReadonlySet<string | undefined> = new Set([
  'RAFT_STATE_LOST',
  'RAFT_RECORD_CORRUPT',
  'RAFT_KEY_UNKNOWN',
])

/** Whether this error of a RaftNode or its storage means damage. A newer format or a failed write does not. */
export function isDamage(error: unknown): boolean {
  return DAMAGE_CODES.has(errorCode(error))
}

export function stateLost(why: string): CodedError {
  return new CodedError('RAFT_STATE_LOST', why)
}
