// A mutation counts as caught only if a test file fails with it alone, and a file that catches nothing runs once.

import t from 'tap'
import { caughtBy } from './caught-by.ts'
import type { Run, RunOptions } from './run.ts'

/** A test file that evaluates the conditions 1 to 4, and fails when `fails` says so. */
function aFile(fails: (negated: readonly number[]) => boolean) {
  const runs: (readonly number[])[] = []
  const run = async ({ negated = [] }: RunOptions = {}): Promise<Run> => {
    runs.push(negated)
    return { passes: !fails(negated), lines: [], reached: [1, 2, 3, 4], tookMs: 1 }
  }
  return { run, runs }
}

t.test('a file that passes with all mutations runs once', async (t) => {
  const { run, runs } = aFile(() => false)
  t.strictSame(await caughtBy(run, [1, 2, 3]), [])
  t.strictSame(runs, [[1, 2, 3]])
})

t.test(
  'each mutation that fails the file is found, and one that the file does not reach never runs alone',
  async (t) => {
    const { run, runs } = aFile((negated) => negated.includes(1) || negated.includes(3))
    t.strictSame(await caughtBy(run, [1, 2, 3, 4, 5]), [3, 1])
    t.notOk(runs.slice(1).flat().includes(5))
  },
)

t.test('mutations that fail the file only together are not caught', async (t) => {
  t.strictSame(await caughtBy(aFile((negated) => negated.length > 1).run, [1, 2, 3]), [])
})

t.test('a file that fails without a mutation is left out', async (t) => {
  t.equal(await caughtBy(aFile(() => true).run, [1, 2]), undefined)
})
