// Generated cases with a database's folder (docs/design/simulator.md#small-cases). SEED and ROUNDS choose others.

import fc from 'fast-check'
import t from 'tap'
import { soakTest } from '../../support/soak.ts'
import { ANY_FOLDER_CASE, type FolderStep, runFolderCase } from './folder-case.ts'

t.setTimeout(900_000)

const MOVES: readonly (readonly FolderStep[])[] = [
  [
    { kind: 'scale to 2', node: 0 },
    { kind: 'scale to 1', node: 0 },
    { kind: 'retire', node: 1 },
    { kind: 'scale to 2', node: 0 },
  ],
  [{ kind: 'move the folder', node: 0 }],
  [
    { kind: 'copy the folder', node: 0 },
    { kind: 'drain and unmount', node: 0 },
    { kind: 'mount', node: 0 },
    { kind: 'activate', node: 0 },
  ],
  [{ kind: 'remove the service and retire', node: 0 }],
  [{ kind: 'reset on another node', node: 0 }],
  [
    { kind: 'drain', node: 0 },
    { kind: 'deploy another stack', node: 0 },
  ],
]

for (const steps of MOVES)
  t.test(`${steps.map(({ kind }) => kind).join(', ')}: no check breaks`, async (t) => {
    t.strictSame(await runFolderCase(steps, false), [], 'guessed')
    t.strictSame(await runFolderCase(steps, true), [], 'declared')
  })

soakTest('generated moves break no check', async (t) => {
  const passes = async (steps: readonly FolderStep[], isDeclared: boolean): Promise<boolean> =>
    (await runFolderCase(steps, isDeclared)).length === 0
  const options = { seed: Number(process.env.SEED ?? 1), numRuns: Number(process.env.ROUNDS ?? 200), unbiased: true }
  const { counterexample: found } = await fc.check(fc.asyncProperty(ANY_FOLDER_CASE, fc.boolean(), passes), options)
  t.equal(found && [JSON.stringify(found), ...(await runFolderCase(...found))].join('\n'), null)
})
