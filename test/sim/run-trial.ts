// Runs a simulator's seed or a small case, for the gate and for the search.

import assert from 'node:assert/strict'
import { runCase } from './cases/run-case.ts'
import { caseOf } from './cases/search.ts'
import type { Breach, Trial } from './past-failures.ts'
import { Violation } from './raft/raft-checkers.ts'
import { type Outcome, SIMULATORS } from './simulators.ts'
import { ClusterViolation } from './world/cluster-violation.ts'

const TEXT_MAX = 300

/** Resolves with the check that it breaks; undefined if it passes. */
export async function runTrial({ kind, seed = 0, case: given }: Trial): Promise<Breach | undefined> {
  assert(kind !== 'compose', 'the twin of Compose needs a lab')
  return kind === 'case' ? runCase(given ?? caseOf(seed)) : breachOf(await SIMULATORS[kind]({ seed }))
}

export function breachOf({ failure }: Pick<Outcome, 'failure'>): Breach | undefined {
  if (!failure) return undefined
  const check = failure instanceof ClusterViolation || failure instanceof Violation ? failure.property : failure.name
  const [text = ''] = failure.message.split('\n')
  return { check, text: text.slice(0, TEXT_MAX) }
}
