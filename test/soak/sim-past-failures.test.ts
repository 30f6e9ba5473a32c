// Each failure that a search has found has a verdict, and no closed one has returned (docs/design/simulator.md#verdicts).

import t from 'tap'
import { commandOf, objectionToLine, objectionToRun, readPastFailures, trialName } from '../sim/past-failures.ts'
import { runTrial } from '../sim/run-trial.ts'
import { runUntraced } from '../support/untraced.ts'

const past = readPastFailures()

runUntraced(t)
t.setTimeout(0) // limited by seeds, because a busy machine is no failure

t.test('each past failure has a verdict that holds', async (t) => {
  t.setTimeout(0)
  for (const line of past) {
    // These need a lab, so test/e2e/compose-commands.test.ts runs them.
    const breach = line.kind === 'compose' ? undefined : await runTrial(line)
    t.equal(objectionToLine(line) ?? objectionToRun(past, line, breach), undefined, commandOf(line))
    if (breach || line.verdict !== 'open' || line.kind === 'compose') continue
    const advice = line.case ? 'close it' : `that proves no mend, because the seed is valid only for ${line.commit}`
    // The runner shows only failures from the standard output.
    console.error(`# ${trialName(line)} is open, but passes: ${advice}`)
  }
})
