// Debounces the list of problems: hides short problems and short recoveries. The state is in the leader's memory. A new leader starts over,
// which delays messages by half a minute but repeats none, because the store records what was reported.

import { createHash } from 'node:crypto'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { backoffMs } from '../../lib/async/backoff.ts'

/** How long a problem must last before it is reported, and how long it must be gone before it is reported as resolved. */
export const SETTLE_MS = 30_000
/** Each time a problem returns, it must stay away twice as long before it counts as resolved. */
const RESOLVE_DELAY_MS = { first: SETTLE_MS, max: 16 * 60_000 }
/** After a problem has been gone for this long, its count of returns is forgotten. */
const MEMORY_MS = 3_600_000
/** Maximum time counted between two observations: a leader that was stalled does not know what happened meanwhile. */
const LONGEST_STEP_MS = 10_000

interface SeenProblem {
  readonly problem: ProblemJson
  readonly wasCritical: boolean
  /** the total time for which the problem was present */
  readonly seenMs: number
  /** how long the problem has been gone; undefined while it is present */
  readonly goneMs: number | undefined
  readonly returns: number
}

export interface LastingProblem {
  readonly id: string
  readonly problem: ProblemJson
  /** how long ago the problem began to count as lasting, which it does after SETTLE_MS */
  readonly forMs: number
}

export function alertId(key: string): string {
  return createHash('sha256').update(key).digest('hex').slice(0, 16)
}

export class ProblemWatch {
  /** the problems that were seen, by alert id, in the order of the last observed list */
  #seen = new Map<string, SeenProblem>()
  #lastMs: number | undefined
  /** for how long `observe` has been getting complete problem lists without interruption */
  #watchedMs = 0

  /**
   * @param nowMs the monotonic time
   * @param isComplete false while the list may lack problems; no problem ends meanwhile
   */
  observe(problems: readonly ProblemJson[], nowMs: number, isComplete: boolean): void {
    const stepMs = Math.min(nowMs - (this.#lastMs ?? nowMs), LONGEST_STEP_MS)
    const sureMs = isComplete ? stepMs : 0
    this.#lastMs = nowMs
    this.#watchedMs = isComplete ? this.#watchedMs + stepMs : 0
    const ids = new Map([...this.#seen].map(([id, { problem }]) => [problem.Key, id]))
    const next = new Map<string, SeenProblem>()
    for (const problem of problems) {
      const id = ids.get(problem.Key) ?? alertId(problem.Key)
      next.set(id, seenAgain(this.#seen.get(id), problem, stepMs))
    }
    for (const [id, seen] of this.#seen) {
      if (next.has(id)) continue
      const goneMs = seen.goneMs === undefined ? 0 : seen.goneMs + sureMs
      if (goneMs < MEMORY_MS) next.set(id, { ...seen, goneMs })
    }
    this.#seen = next
  }

  /** Whether some problem is so new that it may be about to be reported. The caller must then not use a cached problem list. */
  get isSettling(): boolean {
    return [...this.#seen.values()].some(({ seenMs, goneMs }) => goneMs === undefined && seenMs < 2 * SETTLE_MS)
  }

  /** The current problems that have lasted for at least SETTLE_MS, in the order of the last observed list. */
  lasting(): readonly LastingProblem[] {
    return [...this.#seen].flatMap(([id, { problem, seenMs, goneMs }]) =>
      goneMs === undefined && seenMs >= SETTLE_MS ? [{ id, problem, forMs: seenMs - SETTLE_MS }] : [],
    )
  }

  /** The problem with this alert id, if it was in the last observed list. */
  current(id: string): ProblemJson | undefined {
    const seen = this.#seen.get(id)
    return seen?.goneMs === undefined ? seen?.problem : undefined
  }

  /** How long the problem has counted as resolved; negative if it is still present or has not been gone for long enough. */
  endedForMs(id: string): number {
    const seen = this.#seen.get(id)
    if (!seen) return this.#watchedMs - SETTLE_MS
    return seen.goneMs === undefined ? -1 : seen.goneMs - resolveDelayMs(seen)
  }
}

function resolveDelayMs({ returns }: SeenProblem): number {
  return backoffMs(RESOLVE_DELAY_MS, returns)
}

function seenAgain(before: SeenProblem | undefined, problem: ProblemJson, stepMs: number): SeenProblem {
  const isCritical = problem.Severity === 'critical'
  const fresh = { problem, wasCritical: isCritical, seenMs: 0, goneMs: undefined, returns: before?.returns ?? 0 }
  if (!before) return fresh
  const hasSettled = before.seenMs >= SETTLE_MS
  if ((before.goneMs ?? 0) >= (hasSettled ? resolveDelayMs(before) : SETTLE_MS))
    return { ...fresh, returns: before.returns + Number(hasSettled) }
  // A warning that turns critical is treated as a new problem, and must last for SETTLE_MS again.
  if (isCritical && !before.wasCritical) return fresh
  return { ...before, problem, goneMs: undefined, seenMs: before.seenMs + (before.goneMs === undefined ? stepMs : 0) }
}
