// Runs the cases of the given seeds in the mutated build, and prints a line of JSON for each. With a mutation, the first failure ends it.

import { runCase } from '../sim/cases/run-case.ts'
import { caseOf } from '../sim/cases/search.ts'
import { reached } from './switch.ts'

export interface CaseResult {
  readonly seed: number
  readonly reached: readonly number[]
  /** the check that has failed */
  readonly check: string | undefined
}

for (const seed of process.argv.slice(2).map(Number)) {
  reached.clear()
  const failure = await runCase(caseOf(seed))
  console.log(JSON.stringify({ seed, reached: [...reached], check: failure?.check } satisfies CaseResult))
  if (failure && process.env.MUTATIONS) break
}
