// Checks one job in the simulator of schedules: each due time of the oracle runs once, or is recorded as missed or skipped for a true
// reason, and no two runs overlap. Times are the leader's wall time.

import type { JobRun } from '../../../src/api/cron/records.ts'
import type { Service } from '../../../src/api/objects.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

export interface Circumstances {
  readonly nowMs: number
  /** the latest time that any leader has shown */
  readonly highestMs: number
  /** Since then the leader and its clock have been the same. */
  readonly calmSinceMs: number
  /** Due times before it may have run in a history that was lost. */
  readonly restoredMs: number
}

/** What a backup holds of the job, and a restore brings back. */
export interface Ledger {
  readonly dueTimes: readonly number[]
  /** since when the due times count; undefined during a pause */
  readonly sinceMs: number | undefined
  /** no due time before it may get an outcome */
  readonly earliestMs: number
  readonly owed: readonly number[]
  readonly fates: ReadonlyMap<number, string>
}

const PUNCTUAL_MS = 1_000
/** covers the delay between two attempts */
const BUSY_AFTER_MS = 10_000
const ATTEMPTS = 3

export class ScheduleChecker {
  ledger: Ledger = { dueTimes: [], sinceMs: undefined, earliestMs: 0, owed: [], fates: new Map() }
  readonly #name: string
  readonly #catchesUp: boolean
  readonly #started = new Set<number>()
  readonly #containers = new Set<string>()
  #run = { attempts: 0, hasSucceeded: false }
  #busyUntilMs = 0

  constructor(name: string, catchesUp: boolean) {
    this.#name = name
    this.#catchesUp = catchesUp
  }

  /** The job has got a schedule, or was paused or resumed. */
  restart(dueTimes: readonly number[], isPaused: boolean, { nowMs, highestMs }: Circumstances): void {
    const { fates } = this.ledger
    const sinceMs = isPaused ? undefined : highestMs
    this.ledger = { dueTimes, sinceMs, earliestMs: nowMs - PUNCTUAL_MS, owed: this.#owed(nowMs - PUNCTUAL_MS), fates }
  }

  /** @throws {ClusterViolation} */
  onChange(old: Service, next: Service, now: Circumstances): void {
    let starts = 0
    for (const run of next.runs?.history ?? []) {
      const before = old.runs?.history.find(({ number }) => number === run.number)
      if (run.iteration === undefined) this.#onLeftOut(run, (run.times ?? 1) - (before ? (before.times ?? 1) : 0), now)
      else if (!before) {
        starts++
        this.#onStart(run, now)
      } else if (run.outcome && !before.outcome && run.outcome !== 'stopped' && run.outcome !== 'timed out') {
        const isTrue = (run.outcome === 'succeeded') === this.#run.hasSucceeded
        if (!isTrue && now.restoredMs < run.startedMs!)
          this.#fail('a run tells its result', `run ${run.number} ${run.outcome}`)
      }
    }
    if (next.jobStatus!.iteration - old.jobStatus!.iteration !== starts)
      this.#fail('a due time runs once', 'an iteration has no record')
    if (next.runs && next.runs.history.length > 20) this.#fail('convergence', 'the history grows')
  }

  /** @throws {ClusterViolation} */
  onContainerStart(id: string): void {
    if (this.#containers.size > 0) this.#fail('runs do not overlap', `task ${id} starts beside another`)
    if (this.#run.hasSucceeded || ++this.#run.attempts > ATTEMPTS)
      this.#fail('a due time runs once', `task ${id} is one too many`)
    this.#containers.add(id)
  }

  onContainerEnd(id: string, hasSucceeded: boolean): void {
    this.#containers.delete(id)
    this.#run.hasSucceeded ||= hasSucceeded
  }

  /** The leader has learned of a task's end, or the job has a new run. */
  onActivity(nowMs: number): void {
    this.#busyUntilMs = Math.max(this.#busyUntilMs, nowMs + BUSY_AFTER_MS)
  }

  /** @throws {ClusterViolation} */
  atEnd(untilMs: number): void {
    const lost = this.#owed(untilMs).find((dueMs) => !this.ledger.fates.has(dueMs))
    if (lost !== undefined) this.#fail('a due time is accounted for', `${timeOf(lost)} is not`)
  }

  #owed(untilMs: number): readonly number[] {
    const { owed, dueTimes, sinceMs = Infinity } = this.ledger
    return [...owed, ...dueTimes.filter((dueMs) => dueMs > sinceMs && dueMs <= untilMs)]
  }

  #onStart({ dueMs }: JobRun, now: Circumstances): void {
    this.#run = { attempts: 0, hasSucceeded: false }
    if (dueMs !== undefined) {
      if (this.#started.has(dueMs)) this.#fail('a due time runs once', `${timeOf(dueMs)} runs again`)
      if (now.nowMs - dueMs > PUNCTUAL_MS && dueMs > now.calmSinceMs && !this.#wasBusy(dueMs))
        this.#fail('a run is punctual', `${timeOf(dueMs)} starts at ${timeOf(now.nowMs)}`)
      this.#started.add(dueMs)
      this.#give(dueMs, 'started', now)
    }
    this.onActivity(now.nowMs)
  }

  #onLeftOut({ dueMs = 0, outcome = 'missed' }: JobRun, times: number, now: Circumstances): void {
    if (times === 0) return
    const { dueTimes } = this.ledger
    const isDisturbed = dueMs <= now.calmSinceMs
    if (outcome === 'missed') {
      const isLast = !dueTimes.some((one) => one > dueMs && one <= now.nowMs)
      if (!isDisturbed || (isLast && this.#catchesUp && dueMs > now.restoredMs))
        this.#fail('a run is punctual', `${timeOf(dueMs)} is missed without need`)
    } else if (!isDisturbed && !this.#wasBusy(dueMs))
      this.#fail('a run is punctual', `${timeOf(dueMs)} is skipped without need`)
    const earlier = [...new Set([...this.ledger.owed, ...dueTimes])].filter((one) => one < dueMs)
    const isOpen = (one: number): boolean =>
      outcome === 'missed' ? dueTimes.includes(one) : !this.ledger.fates.has(one)
    const others =
      times > 1
        ? earlier
            .filter(isOpen)
            .sort((a, b) => a - b)
            .slice(1 - times)
        : []
    for (const one of [...others, dueMs]) this.#give(one, outcome, now)
  }

  #give(dueMs: number, fate: string, { nowMs, highestMs }: Circumstances): void {
    const { dueTimes, owed, earliestMs, fates } = this.ledger
    const isDue = (dueTimes.includes(dueMs) && dueMs >= earliestMs) || owed.includes(dueMs)
    if (!isDue || dueMs > highestMs) this.#fail('only due times run', `${timeOf(dueMs)} is ${fate} at ${timeOf(nowMs)}`)
    if (fates.has(dueMs)) this.#fail('a due time runs once', `${timeOf(dueMs)} is ${fate} and ${fates.get(dueMs)}`)
    this.ledger = { ...this.ledger, fates: new Map(fates).set(dueMs, fate) }
  }

  #wasBusy(dueMs: number): boolean {
    return this.#containers.size > 0 || this.#busyUntilMs >= dueMs
  }

  #fail(property: ClusterViolation['property'], detail: string): never {
    throw new ClusterViolation(property, `${this.#name}: ${detail}`)
  }
}

export function timeOf(wallMs: number): string {
  return new Date(wallMs).toISOString()
}
