// Decides when an audit is due. An audit compares the kernel with the desired state, to find changes that neither the Watcher nor
// `hostFingerprint` reports. Each audit starts about 20 programs, so audits are a large part of an idle node's load.

export interface AuditFacts {
  /** Time since the last audit. */
  readonly elapsedMs: number
  /** Number of audits since the last change or repair. */
  readonly auditsSinceChange: number
  /** True if changes to the kernel could currently go unnoticed, or if a failed operation must be tried again. */
  readonly isInDoubt: boolean
  readonly hasHostChanged: boolean
}

const EVERY_MS = { inDoubt: 15_000, afterChange: 60_000, atRest: 300_000 } as const
/**
 * Number of audits that run at the shorter interval after a change. Two are needed, because only the second audit removes the packet
 * counters of stopped tasks and the end points that a crashed engine left behind.
 */
const AUDITS_AFTER_CHANGE = 2

export function isAuditDue({ elapsedMs, auditsSinceChange, isInDoubt, hasHostChanged }: AuditFacts): boolean {
  if (isInDoubt) return elapsedMs >= EVERY_MS.inDoubt
  return (
    hasHostChanged || elapsedMs >= (auditsSinceChange < AUDITS_AFTER_CHANGE ? EVERY_MS.afterChange : EVERY_MS.atRest)
  )
}
