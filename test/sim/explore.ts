// Searches for failures among seeds that have never run, and records each one without a verdict.

import { caseOf, type Finding, shrink } from './cases/search.ts'
import {
  type Breach,
  commandOf,
  readPastFailures,
  recordFailure,
  type Trial,
  trialName,
  unclosedLine,
} from './past-failures.ts'
import { runTrial } from './run-trial.ts'

export interface Search {
  readonly kinds: readonly Trial['kind'][]
  readonly firstSeed: number
  /** the most seeds of each kind */
  readonly count: number
  readonly durationMs: number
  /** how many seeds run side by side; 1 by default */
  readonly lanes?: number
  readonly commit: string
  /** of the past failures */
  readonly path: string
  readonly print: (line: string) => void
}

/** Gives each kind an equal share of the time. @returns the number of failures that it has recorded */
export async function explore(search: Search, run: typeof runTrial = runTrial): Promise<number> {
  const { firstSeed, count, durationMs, lanes = 1, commit, path, print } = search
  const known = readPastFailures(path)
  const tallies = search.kinds.map((kind) => ({ kind, seeds: 0, failed: 0, spentMs: 0 }))
  const endMs = performance.now() + durationMs
  let recorded = 0
  const lane = async (): Promise<void> => {
    do {
      const [tally] = tallies.filter(({ seeds }) => seeds < count).toSorted((a, b) => a.spentMs - b.spentMs)
      if (!tally) break
      const trial = { kind: tally.kind, seed: firstSeed + tally.seeds++ }
      const startMs = performance.now()
      const breach = await run(trial).catch((error: Error): Breach => ({ check: error.name, text: error.message }))
      tally.spentMs += performance.now() - startMs
      if (!breach) continue
      tally.failed++
      const isKnown = unclosedLine(known, trial, breach) !== undefined
      print(`${trialName(trial)} breaks "${breach.check}"${isKnown ? ', as recorded' : ''}: ${breach.text}`)
      if (isKnown) continue
      const failure = {
        ...trial,
        commit,
        ...breach,
        ...(trial.kind === 'case' && (await shrunk(trial.seed, breach, run))),
      }
      recordFailure(failure, path)
      print(`  ${commandOf(failure)}`)
      recorded++
    } while (performance.now() < endMs)
  }
  await Promise.all(Array.from({ length: lanes }, lane))
  for (const { kind, seeds, failed } of tallies) print(`${kind}: ${failed} of ${seeds} seeds from ${firstSeed} failed`)
  return recorded
}

async function shrunk(seed: number, breach: Breach, run: typeof runTrial): Promise<Pick<Trial, 'case'> & Breach> {
  const found = { ...breach, seed, given: caseOf(seed) } as Finding
  const smallest = await shrink(found, (given) => run({ kind: 'case', case: given }) as Promise<Finding | undefined>)
  return { check: smallest.check, text: smallest.text, case: smallest.given }
}
