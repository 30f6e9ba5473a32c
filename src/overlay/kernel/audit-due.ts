// Decides when to compare the kernel with the desired state. Such an audit finds changes that neither the Watcher nor `hostSigns` reports.
// It starts about 20 programs, so it is a large part of an idle node's load.

export interface AuditFacts {
  /** since the last audit */
  readonly elapsedMs: number
  /** audits since the last change or repair */
  readonly calmAudits: number
  /** changes may stay unnoticed, or something that failed must be tried again */
  readonly isInDoubt: boolean
  readonly hasHostChanged: boolean
}

const EVERY_MS = { inDoubt: 15_000, afterChange: 60_000, atRest: 300_000 } as const
/** Two, because the counters of stopped tasks and a crashed engine's leftovers are removed only by the second audit that sees them. */
const AUDITS_AFTER_CHANGE = 2

export function isAuditDue({ elapsedMs, calmAudits, isInDoubt, hasHostChanged }: AuditFacts): boolean {
  if (isInDoubt) return elapsedMs >= EVERY_MS.inDoubt
  return hasHostChanged || elapsedMs >= (calmAudits < AUDITS_AFTER_CHANGE ? EVERY_MS.afterChange : EVERY_MS.atRest)
}
