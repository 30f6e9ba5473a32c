// Runs the cases of a range of seeds, and shrinks one that fails.

import fc from 'fast-check'
import { SeededRandom } from '../../../src/lib/random.ts'
import { ANY_CASE } from './any-case.ts'
import { type Case, linesOf } from './case.ts'
import { type Failure, runCase } from './run-case.ts'

export interface Finding extends Failure {
  readonly seed: number
  readonly given: Case
}

/** Shrinking ends after this many cases. */
const MOST_SHRINKS = 150

export function caseOf(seed: number): Case {
  return fc.sample(ANY_CASE, drawing(seed))[0]!
}

/** Yields the cases that fail, of `count` seeds from `first` on. */
export async function* search(first: number, count: number): AsyncIterable<Finding> {
  for (let seed = first; seed < first + count; seed++) {
    const given = caseOf(seed)
    const failure = await runCase(given)
    if (failure) yield { ...failure, seed, given }
  }
}

/** The smallest case that fast-check reaches from the seed's own, and that breaks the same check. */
export async function shrink(finding: Finding, run: typeof runCase = runCase): Promise<Finding> {
  const { seed, check } = finding
  let smallest = finding
  let runs = 0
  const holds = async (given: Case): Promise<boolean> => {
    if (++runs > MOST_SHRINKS) return true
    const found = await run(given)
    if (found?.check !== check) return true
    smallest = { ...found, seed, given }
    return false
  }
  await fc.check(fc.asyncProperty(ANY_CASE, holds), drawing(seed))
  return smallest
}

/** The failure, its case, and the command that repeats it. */
export function report({ seed, check, text, given }: Finding): string {
  const command = `node build/test/sim/cases/main.js --trace --case '${JSON.stringify(given)}'`
  return [`seed ${seed} breaks ${check}: ${text}`, ...linesOf(given).map((line) => `  ${line}`), command].join('\n')
}

/** The seed is mixed, because fast-check draws similar values from neighbouring seeds. */
export function drawing(seed: number): { readonly seed: number; readonly numRuns: 1; readonly unbiased: true } {
  return { seed: new SeededRandom(seed).below(2 ** 31), numRuns: 1, unbiased: true }
}
