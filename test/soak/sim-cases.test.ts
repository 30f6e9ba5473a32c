// Runs 500 generated cases (sim/cases/) with fixed seeds. SEED is the first seed, ROUNDS the thousands of cases.

import t from 'tap'
import { commandOf, objectionToRun, readPastFailures } from '../sim/past-failures.ts'
import { runTrial } from '../sim/run-trial.ts'
import { runUntraced } from '../support/untraced.ts'

const first = Number(process.env.SEED ?? 1_000_000)
const count = Math.ceil(Number(process.env.ROUNDS ?? 0.5) * 1_000)
const past = readPastFailures()

runUntraced(t)
t.setTimeout(0) // limited by seeds, because a busy machine is no failure

t.test(`${count} cases from seed ${first} break no check`, async (t) => {
  t.setTimeout(0)
  for (let seed = first; seed < first + count; seed++) {
    const trial = { kind: 'case', seed } as const
    t.equal(objectionToRun(past, trial, await runTrial(trial)), undefined, commandOf(trial))
  }
})
