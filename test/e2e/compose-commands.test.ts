// Generated projects and commands do the same under `swarmctl compose` as under the real Docker Compose, but for the differences in
// docs/reference/compose-commands.md. The soak has more seeds, and those with which a search has failed.

import t from 'tap'
import { inLanes } from '../compose-twin/in-lanes.ts'
import { caseOf } from '../compose-twin/run-case.ts'
import { Twin } from '../compose-twin/twin.ts'
import { commandOf, objectionToRun, readPastFailures } from '../sim/past-failures.ts'
import { quickOrFull } from '../support/soak.ts'
import { WITHOUT_COMPOSE } from './support/compose-installation.ts'
import { freshCluster } from './support/fresh-cluster.ts'

const past = readPastFailures().filter(({ kind }) => kind === 'compose')
const SEEDS = quickOrFull(
  [1],
  [...new Set([...Array.from({ length: 40 }, (_, at) => at + 1), ...past.map(({ seed = 0 }) => seed)])],
)

const { lab } = await freshCluster(t, { outside: ['n2', 'n3'] })
const twin = new Twin({ swarmctl: lab.host('n1'), compose: lab.host('n2') })
t.teardown(() => twin.close())

t.test('each command does what it does under Compose', { skip: WITHOUT_COMPOSE, timeout: 1_200_000 }, (t) =>
  inLanes(SEEDS, async (seed) => {
    const trial = { kind: 'compose', seed } as const
    const { breach, report } = await twin.run(caseOf(seed))
    if (!t.equal(objectionToRun(past, trial, breach), undefined, commandOf(trial))) t.comment(report)
  }),
)
