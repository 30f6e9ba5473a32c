// Steadies the list of problems: it hides short problems and short recoveries. It lives in the leader's memory. A new leader begins
// anew, which delays messages by half a minute and repeats none, because the store says what was told.

import { createHash } from 'node:crypto'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { backoffMs } from '../../lib/backoff.ts'

/** How long a problem must last before it is told, and be gone before its end is told. */
export const SETTLE_MS = 30_000
/** A problem that returns must be gone twice as long each time. */
const CALM_MS = { first: SETTLE_MS, max: 16 * 60_000 }
/** After this time without it, a problem's returns are forgotten. */
const MEMORY_MS = 3_600_000
/** A leader that has hardly looked, because it stood still, knows nothing about the time between. */
const LONGEST_STEP_MS = 10_000

interface Sighting {
  readonly problem: ProblemJson
  readonly wasCritical: boolean
  /** the sum of the times for which it was seen */
  readonly seenMs: number
  /** undefined while it is there */
  readonly goneMs: number | undefined
  readonly returns: number
}

export interface LastingProblem {
  readonly id: string
  readonly problem: ProblemJson
  /** since it has settled */
  readonly forMs: number
}

export function alertId(key: string): string {
  return createHash('sha256').update(key).digest('hex').slice(0, 16)
}

export class ProblemWatch {
  /** by alert id, in the order of the last list */
  #sightings = new Map<string, Sighting>()
  #lastMs: number | undefined
  /** how long complete lists have been watched */
  #watchedMs = 0

  /**
   * @param nowMs monotonic
   * @param isComplete false while the list may lack problems; no problem ends meanwhile
   */
  observe(problems: readonly ProblemJson[], nowMs: number, isComplete: boolean): void {
    const stepMs = Math.min(nowMs - (this.#lastMs ?? nowMs), LONGEST_STEP_MS)
    const sureMs = isComplete ? stepMs : 0
    this.#lastMs = nowMs
    this.#watchedMs = isComplete ? this.#watchedMs + stepMs : 0
    const ids = new Map([...this.#sightings].map(([id, { problem }]) => [problem.Key, id]))
    const next = new Map<string, Sighting>()
    for (const problem of problems) {
      const id = ids.get(problem.Key) ?? alertId(problem.Key)
      next.set(id, seenAgain(this.#sightings.get(id), problem, stepMs))
    }
    for (const [id, sighting] of this.#sightings) {
      if (next.has(id)) continue
      const goneMs = sighting.goneMs === undefined ? 0 : sighting.goneMs + sureMs
      if (goneMs < MEMORY_MS) next.set(id, { ...sighting, goneMs })
    }
    this.#sightings = next
  }

  /** Whether a problem is about to be told, so that the next list must be a fresh one. */
  get isSettling(): boolean {
    return [...this.#sightings.values()].some(({ seenMs, goneMs }) => goneMs === undefined && seenMs < 2 * SETTLE_MS)
  }

  /** in the order of the last list */
  lasting(): readonly LastingProblem[] {
    return [...this.#sightings].flatMap(([id, { problem, seenMs, goneMs }]) =>
      goneMs === undefined && seenMs >= SETTLE_MS ? [{ id, problem, forMs: seenMs - SETTLE_MS }] : [],
    )
  }

  /** undefined unless the last list has it */
  current(id: string): ProblemJson | undefined {
    const sighting = this.#sightings.get(id)
    return sighting?.goneMs === undefined ? sighting?.problem : undefined
  }

  /** How long the problem has counted as ended; negative if it does not. */
  endedForMs(id: string): number {
    const sighting = this.#sightings.get(id)
    if (!sighting) return this.#watchedMs - SETTLE_MS
    return sighting.goneMs === undefined ? -1 : sighting.goneMs - calmMs(sighting)
  }
}

function calmMs({ returns }: Sighting): number {
  return backoffMs(CALM_MS, returns)
}

function seenAgain(before: Sighting | undefined, problem: ProblemJson, stepMs: number): Sighting {
  const isCritical = problem.Severity === 'critical'
  const fresh = { problem, wasCritical: isCritical, seenMs: 0, goneMs: undefined, returns: before?.returns ?? 0 }
  if (!before) return fresh
  const hasSettled = before.seenMs >= SETTLE_MS
  if ((before.goneMs ?? 0) >= (hasSettled ? calmMs(before) : SETTLE_MS))
    return { ...fresh, returns: before.returns + Number(hasSettled) }
  // A warning that turns critical is news, and settles as news does.
  if (isCritical && !before.wasCritical) return fresh
  return { ...before, problem, goneMs: undefined, seenMs: before.seenMs + (before.goneMs === undefined ? stepMs : 0) }
}
