// Damage means that a member has lost votes or acknowledged entries. Such a member must never take part again under its id. The other
// members can replace it with a member that has a new id, and so no earlier votes or acknowledgements.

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
