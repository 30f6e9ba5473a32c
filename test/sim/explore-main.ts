// The program of `make explore`.

import { execFileSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { projectRoot } from '../../lab/layout.ts'
import { errorMessage } from '../../src/lib/errors.ts'
import { LANES } from '../compose-twin/in-lanes.ts'
import { caseOf } from '../compose-twin/run-case.ts'
import { Twin } from '../compose-twin/twin.ts'
import { explore, type Search } from './explore.ts'
import { PAST_FAILURES, type Trial } from './past-failures.ts'
import { type Kind, SIMULATORS } from './simulators.ts'

const KINDS: readonly Trial['kind'][] = ['case', ...(Object.keys(SIMULATORS) as Kind[]), 'compose']
const USAGE = `usage: make explore ARGS="[--minutes N] [--kind KIND]... [--seed N] [--count N]"
  --minutes N  no seed starts after this time; 10 by default
  --kind KIND  all by default: ${KINDS.join(' ')}
               compose needs a lab and Docker Compose; by default it is left out without them
  --seed N     the first seed; random by default
  --count N    the most seeds of each kind`

function readRequest(hasLab: boolean): Pick<Search, 'kinds' | 'firstSeed' | 'count' | 'durationMs'> {
  const { minutes, kind, seed, count } = parseArgs({
    options: {
      minutes: { type: 'string', default: '10' },
      kind: { type: 'string', multiple: true, default: KINDS.filter((name) => name !== 'compose' || hasLab) },
      seed: { type: 'string', default: `${randomInt(2 ** 31)}` },
      count: { type: 'string', default: '9999999' },
    },
  }).values
  const unknown = kind.find((name) => !KINDS.some((known) => known === name))
  if (unknown !== undefined) throw new Error(`there is no kind "${unknown}"`)
  if (!/^\d{1,5}(\.\d+)?$/.test(minutes)) throw new Error('--minutes takes a number below 100000')
  if (!/^\d{1,10}$/.test(seed)) throw new Error('--seed takes a number of at most 10 digits')
  if (!/^[1-9]\d{0,6}$/.test(count)) throw new Error('--count takes a number from 1 to 9999999')
  const kinds = KINDS.filter((name) => kind.includes(name))
  return { kinds, firstSeed: Number(seed), count: Number(count), durationMs: Number(minutes) * 60_000 }
}

/** A `+` follows if the sources differ from the commit, which then may not repeat the failure. */
function commitOfSources(): string {
  const git = (...args: string[]): string => execFileSync('git', args, { cwd: projectRoot, encoding: 'utf8' }).trim()
  const changes = git('status', '--porcelain', '--', 'src', 'test', `:!${PAST_FAILURES}`)
  return `${git('rev-parse', '--short=8', 'HEAD')}${changes === '' ? '' : '+'}`
}

function readSearch(hasLab: boolean): Search {
  try {
    return {
      ...readRequest(hasLab),
      commit: commitOfSources(),
      path: join(projectRoot, PAST_FAILURES),
      print: console.log,
    }
  } catch (error) {
    console.error(`${errorMessage(error)}\n${USAGE}`)
    return process.exit(2)
  }
}

/** The simulators would block the twin's commands, so it has its share of the time after them. */
async function exploreAll(search: Search): Promise<number> {
  const simulated = search.kinds.filter((kind) => kind !== 'compose')
  const shareMs = search.durationMs / search.kinds.length
  const recorded = await explore({ ...search, kinds: simulated, durationMs: shareMs * simulated.length })
  if (!search.kinds.includes('compose')) return recorded
  const real = { ...search, kinds: ['compose'], durationMs: shareMs, lanes: LANES } as const
  const found = await Twin.onOwnLab({}, (twin) =>
    explore(real, async ({ seed = 0 }) => {
      const { breach, report } = await twin.run(caseOf(seed))
      if (breach) search.print(report)
      return breach
    }),
  )
  return recorded + found
}

const search = readSearch((await Twin.lack()) === undefined)
console.log(`searching from seed ${search.firstSeed}, for at most ${search.durationMs / 60_000} minutes`)
const recorded = await exploreAll(search)
if (recorded > 0)
  console.log(`${PAST_FAILURES} has new failures: ${recorded}. The gate fails until each has a verdict.`)
process.exitCode = recorded > 0 ? 1 : 0
