// What the search records, and what the gate makes of each verdict. test/soak/sim-past-failures.test.ts runs the recorded failures.

import { join } from 'node:path'
import t from 'tap'
import { caseOf } from './cases/search.ts'
import { explore } from './explore.ts'
import {
  objectionToLine,
  objectionToRun,
  openFailures,
  type PastFailure,
  readPastFailures,
  recordFailure,
  type Trial,
} from './past-failures.ts'
import { breachOf } from './run-trial.ts'
import { SIMULATORS } from './simulators.ts'
import { ClusterViolation } from './world/cluster-violation.ts'

const BREACH = { check: 'volumes', text: 'volumes: it waits' }
const FOUND: PastFailure = { kind: 'data', seed: 7, commit: 'abc', ...BREACH }
const MENDED: PastFailure = { ...FOUND, verdict: 'mended', why: 'It waited.' }
const OPEN: PastFailure = { ...FOUND, verdict: 'open', harm: 'restart or wait', why: 'It waits.' }
const LOSS: PastFailure = { ...OPEN, seed: 8, harm: 'data loss', why: 'It is gone.' }

t.test('the recorded failures can be read, and name kinds that exist', async (t) => {
  const known = ['case', 'compose', ...Object.keys(SIMULATORS)]
  const unknown = readPastFailures().filter(({ kind }) => !known.includes(kind))
  t.same(unknown, [])
})

t.test('a wrong line is refused with its number', async (t) => {
  for (const [line, message] of [
    [{ ...FOUND, kind: 'case' }, 'needs "case"'],
    [{ ...MENDED, verdict: 'fixed' }, '"verdict" must be'],
    [{ ...MENDED, why: '' }, 'needs "why"'],
    [{ ...MENDED, harm: 'outage' }, 'only an open failure'],
    [{ ...OPEN, harm: 'dataloss' }, '"harm" must be'],
    [{ ...OPEN, check: undefined }, 'an open failure needs'],
  ] as const) {
    const folder = t.testdir({ lines: `${JSON.stringify(OPEN)}\n${JSON.stringify(line)}\n` })
    t.throws(() => readPastFailures(join(folder, 'lines')), new RegExp(`lines:2: .*${message}`))
  }
})

t.test('the gate bears only a failure that is open with the same kind, seed and check', async (t) => {
  t.same(breachOf({ failure: new ClusterViolation('volumes', 'it waits\nfor ever') }), BREACH)
  t.equal(objectionToRun([], FOUND, undefined), undefined)
  t.equal(objectionToRun([MENDED, OPEN], FOUND, BREACH), undefined)
  const others = [{ kind: 'backups' }, { seed: 8 }, { check: 'placement' }] as const
  for (const line of [FOUND, MENDED, ...others.map((other) => ({ ...OPEN, ...other }))])
    t.match(objectionToRun([line], FOUND, BREACH), 'it breaks "volumes"')
})

t.test('the gate fails for a missing verdict and for open data loss, and prints the worst first', async (t) => {
  t.match(objectionToLine(FOUND), 'no verdict')
  t.match(objectionToLine(LOSS), 'loses data with default settings')
  for (const line of [MENDED, OPEN, { ...LOSS, harm: 'data loss with other settings' } as const])
    t.equal(objectionToLine(line), undefined)
  t.same(openFailures([MENDED, OPEN, LOSS]), [
    'open (data loss): data:8 at abc: It is gone.',
    'open (restart or wait): data:7 at abc: It waits.',
  ])
})

t.test('the search records each new failure once, a small case shrunk, and ends with its time', async (t) => {
  const path = join(t.testdir({ lines: '' }), 'lines')
  const lines: string[] = []
  const search = { kinds: ['data', 'case'], firstSeed: 5, count: 3, durationMs: Infinity, commit: 'abc', path } as const
  const run = async (trial: Trial) =>
    (trial.kind === 'data' ? trial.seed === 7 : trial.case || trial.seed === 5) ? BREACH : undefined
  const print = (line: string) => lines.push(line)
  t.equal(await explore({ ...search, print }, run), 2)
  const [small, ...others] = readPastFailures(path).toSorted((a, b) => a.kind.localeCompare(b.kind))
  t.same(others, [FOUND])
  t.ok(JSON.stringify(small?.case).length < JSON.stringify(caseOf(5)).length)
  t.same(lines.slice(-2), ['data: 1 of 3 seeds from 5 failed', 'case: 1 of 3 seeds from 5 failed'])
  t.equal(await explore({ ...search, print }, run), 0)
  await explore({ ...search, kinds: ['data'], durationMs: 0, print }, run)
  t.equal(lines.at(-1), 'data: 0 of 1 seeds from 5 failed')
})

t.test('a failure is added to a file with blank lines and without a final line break', async (t) => {
  const path = join(t.testdir({ lines: ` \r\n${JSON.stringify(OPEN)}` }), 'lines')
  recordFailure(FOUND, path)
  t.same(readPastFailures(path), [OPEN, FOUND])
})
