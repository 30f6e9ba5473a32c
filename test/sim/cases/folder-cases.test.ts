// Cases about where a service's data is (docs/design/simulator.md#folder-cases). SEED and ROUNDS choose other generated ones.

import t from 'tap'
import { quickTest, soakTest } from '../../support/soak.ts'
import type { FolderCase, FolderStep } from './folder-case.ts'
import { folderCaseOf, runFolderCase } from './run-folder-case.ts'

t.setTimeout(900_000)

const PLAIN = {
  data: 'folder',
  program: 'app',
  replicas: 1,
  label: 'none',
  company: 'none',
  isLarge: false,
  isCreated: true,
  level: 'new',
  ending: 'repair',
} as const

function aCase(given: Partial<FolderCase>, ...kinds: readonly FolderStep['kind'][]): FolderCase {
  return { ...PLAIN, ...given, steps: kinds.map((kind) => ({ kind, node: 0, seconds: 30 })) }
}

/** `make test` runs this many of the cases, and the soak runs the others. */
const QUICK_CASES = 10

const CASES = {
  'any program waits for its folder in a drain, until a printed command': aCase({ ending: 1 }, 'drain'),
  'a task waits for its disk': aCase({ data: 'mount point' }, 'reboot without the disk'),
  'a folder moves with the volume of its replica': aCase({ company: 'volume' }, 'move', 'drain'),
  'a copy made by hand takes over after `volume use`': aCase({ program: 'declared' }, 'move by hand', 'retire'),
  'a backup has the folder': aCase({ company: 'volume' }, 'back up'),
  'the replicas of a project share their volume': aCase({ data: 'project volume' }, 'scale to 2', 'drain'),
  "all tasks of a project follow Compose's folder": aCase(
    { isOfCompose: true, company: 'reader' },
    'scale to 2',
    'move',
    'drain',
  ),
  'the guard against Compose holds from `up` to `down`, also the second time': aCase(
    { isOfCompose: true },
    'drain',
    'power off',
    'power on',
    'deploy again',
  ),
  'a job gets no empty volume': aCase({ data: 'volume' }, 'run a job'),
  "a database keeps its image's volume": aCase({ data: 'image volume', program: 'postgres' }, 'crash', 'deploy again'),
  'each of two databases waits for its folder': aCase({ program: 'postgres', company: 'database' }, 'drain'),
  'a changed label of its node releases no folder': aCase({}, 'unlabel', 'add a constraint that all meet'),
  'a node resumes no task without its disk': aCase({ data: 'folder on a disk' }, 'resume without the disk'),
  'a reader gets no empty folder in a drain': aCase({ company: 'reader', ending: 1 }, 'drain'),
  'a folder of logs ties nothing': aCase({ data: 'log folder', ending: 0 }, 'drain'),
  'a database waits for its folder below level 18': aCase(
    { program: 'postgres', isLarge: true, level: 'old' },
    'drain',
  ),
  'a running database takes its anonymous data along': aCase(
    { data: 'image volume', program: 'postgres', level: 'raised' },
    'drain',
  ),
  'a reader stays with the folder after a failed carry, although no service now writes to it': aCase({
    isOfCompose: true,
    company: 'reader',
    carries: [{ before: 'roll back', during: 'cut', seconds: 0 }],
  }),
}

for (const [at, [name, given]] of Object.entries(CASES).entries())
  (at < QUICK_CASES ? quickTest : soakTest)(name, async (t) => {
    t.strictSame(await runFolderCase(given), undefined)
  })

soakTest('generated cases break no check', async (t) => {
  const first = Number(process.env.SEED ?? 1)
  for (let seed = first; seed < first + Number(process.env.ROUNDS ?? 200); seed++)
    t.strictSame(await runFolderCase(folderCaseOf(seed)), undefined, `folder-main.js --seed ${seed} --count 1`)
})

for (const kind of ['compose', 'carry'] as const)
  soakTest(`nor do those of --${kind}`, async (t) => {
    const first = Number(process.env.SEED ?? 1)
    for (let seed = first; seed < first + Number(process.env.ROUNDS ?? 100); seed++)
      t.strictSame(
        await runFolderCase(folderCaseOf(seed, kind)),
        undefined,
        `folder-main.js --${kind} --seed ${seed} --count 1`,
      )
  })
