// The failures that searches have found, each with its verdict, and what the gate makes of them (docs/design/simulator.md#verdicts).

import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'
import type { Case } from './cases/case.ts'
import type { Kind } from './simulators.ts'

export const PAST_FAILURES = 'test/sim/past-failures.jsonl'

const VERDICTS = ['mended', 'wrong check', 'open'] as const
/** The worst stands first. `data loss` is one with default settings. */
const HARMS = ['data loss', 'data loss with other settings', 'wrong report', 'outage', 'restart or wait'] as const

/** A simulator's seed, a seed of the twin of Compose, or a small case. A case that is given counts instead of the one that its seed draws. */
export interface Trial {
  readonly kind: Kind | 'case' | 'compose'
  readonly seed?: number
  readonly case?: Case
}

export interface Breach {
  readonly check: string
  readonly text: string
}

export interface PastFailure extends Trial, Partial<Breach> {
  /** the one with which it has failed */
  readonly commit?: string
  readonly verdict?: (typeof VERDICTS)[number]
  readonly harm?: (typeof HARMS)[number]
  readonly why?: string
}

/** @throws with the number of the first line that is wrong */
export function readPastFailures(path = join(projectRoot, PAST_FAILURES)): readonly PastFailure[] {
  return readFileSync(path, 'utf8')
    .split('\n')
    .flatMap((line, at) => {
      try {
        return line.trim() === '' ? [] : [checked(JSON.parse(line) as PastFailure)]
      } catch (error) {
        throw new Error(`${path}:${at + 1}: ${(error as Error).message}`, { cause: error })
      }
    })
}

export function recordFailure(failure: PastFailure, path = join(projectRoot, PAST_FAILURES)): void {
  // An editor may have saved a verdict without a final line break.
  const lineBreak = /[^\n]$/.test(readFileSync(path, 'utf8')) ? '\n' : ''
  appendFileSync(path, `${lineBreak}${JSON.stringify(failure)}\n`)
}

export const trialName = ({ kind, seed }: Trial): string => `${kind}:${seed ?? 'without a seed'}`

export function commandOf(trial: Trial): string {
  if (trial.kind === 'compose') return `node build/test/compose-twin/main.js --shrink ${trial.seed}`
  if (trial.kind !== 'case') return `node build/test/sim/main.js ${trialName(trial)}`
  const which = trial.case ? `--case '${JSON.stringify(trial.case)}'` : `--seed ${trial.seed}`
  return `node build/test/sim/cases/main.js --trace ${which}`
}

/** The line that knows this failure and has not closed it. The same seed with another check is another failure. */
export function unclosedLine(all: readonly PastFailure[], trial: Trial, { check }: Breach): PastFailure | undefined {
  return all.find(
    (line) =>
      (line.verdict ?? 'open') === 'open' &&
      line.kind === trial.kind &&
      line.seed === trial.seed &&
      line.check === check,
  )
}

/** Why the gate fails for this run; undefined if it does not. */
export function objectionToRun(all: readonly PastFailure[], trial: Trial, breach?: Breach): string | undefined {
  if (!breach || unclosedLine(all, trial, breach)?.verdict === 'open') return undefined
  return `it breaks "${breach.check}": ${breach.text}`
}

/** Why the gate fails for this line even if its run passes: any change may give a seed another course, and leave the fault. */
export function objectionToLine({ verdict, harm, why }: PastFailure): string | undefined {
  if (verdict === undefined) return `it has no verdict in ${PAST_FAILURES}`
  return harm === 'data loss' ? `it is open, and loses data with default settings: ${why}` : undefined
}

/** One line for each, the worst first. */
export function openFailures(all: readonly PastFailure[]): readonly string[] {
  return HARMS.flatMap((harm) => all.filter((line) => line.harm === harm)).map(
    (line) => `open (${line.harm}): ${trialName(line)} at ${line.commit}: ${line.why}`,
  )
}

function checked(line: PastFailure): PastFailure {
  const { kind, seed, commit, check, verdict, harm, why } = line
  if (kind === 'case' ? !line.case?.steps : !Number.isSafeInteger(seed))
    throw new Error('a small case needs "case", and any other kind needs "seed"')
  if (verdict !== undefined && !VERDICTS.includes(verdict))
    throw new Error(`"verdict" must be one of: ${VERDICTS.join(', ')}`)
  if (verdict !== undefined && !why) throw new Error('a verdict needs "why"')
  if (verdict !== 'open' && harm !== undefined) throw new Error('only an open failure has a "harm"')
  if (verdict === 'open' && !(harm && HARMS.includes(harm)))
    throw new Error(`"harm" must be one of: ${HARMS.join(', ')}`)
  if (verdict === 'open' && !(check && commit && seed !== undefined))
    throw new Error('an open failure needs "seed", "commit" and "check"')
  return line
}
