/** How many test files run at a time, unless JOBS says so. */
import { longSuite, type Suite } from './test-files.ts'

export interface Machine {
  readonly cores: number
  readonly memoryBytes: number
  readonly hasLabs: boolean
}

const JOBS_MAX = 8
/** about what a lab of three hosts uses */
const JOB_BYTES = 1024 ** 3

/**
 * A file of a long suite gets a whole core: its lab has clients that write all the time, and a starved node looks dead to the others.
 * `make test` runs more, because its labs wait about half of their time, and its other files wait for timers and disks.
 */
export function jobsFor(suites: readonly Suite[], { cores, memoryBytes, hasLabs }: Machine): number {
  const carried = longSuite(suites) ? cores : hasLabs ? 2 * cores : cores + 1
  return Math.min(carried, Math.ceil(memoryBytes / JOB_BYTES), JOBS_MAX)
}
