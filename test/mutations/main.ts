// Measures the tests: negates conditions of the orchestrator, one at a time, and says which generated case or unit test fails then. A
// case or a test file counts only if it passes without the mutation, and it runs with the mutation only if it reaches that condition.

import { spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { projectRoot } from '../../lab/layout.ts'
import { errorMessage } from '../../src/lib/errors.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { testFiles } from '../runner/test-files.ts'
import { conditionsOf, type Span, withSwitches } from './conditions.ts'
import type { CaseResult } from './run-cases.ts'

const USAGE = `usage: main.js [--seed N] [--count N] [--cases N] [--skip ID]... [--no-unit]
  --seed N    draws the mutations and the cases; random by default
  --count N   how many mutations, at most 999; 30 by default
  --cases N   how many generated cases, at most 9999; 1000 by default
  --skip ID   draw another one in place of this mutation, which changes no behaviour
  --no-unit   run only the cases`

const FOLDERS = ['src/manager/orchestrator', 'src/manager/tasks']
/** These catch most mutations, so that the other unit tests often need not run. */
const FIRST_TESTS = ['test/manager/', 'test/sim/', 'test/daemon/']
/** A mutation may cause an endless loop. A run counts as one after this many times its usual time, plus a minute. */
const SLOWDOWN = 5

interface Mutation extends Span {
  readonly id: number
  readonly file: string
  readonly text: string
}

interface Request {
  readonly seed: number
  readonly count: number
  readonly cases: number
  readonly skipped: readonly number[]
  readonly runsUnit: boolean
}

interface Run {
  readonly passes: boolean
  readonly lines: readonly string[]
  readonly tookMs: number
}

function readRequest(): Request {
  const number = (name: string, text: string, digits: number): number => {
    if (!/^\d+$/.test(text) || text.length > digits)
      throw new Error(`--${name} takes a number of at most ${digits} digits`)
    return Number(text)
  }
  try {
    const { values } = parseArgs({
      options: {
        seed: { type: 'string', default: `${randomInt(2 ** 31)}` },
        count: { type: 'string', default: '30' },
        cases: { type: 'string', default: '1000' },
        skip: { type: 'string', multiple: true, default: [] },
        'no-unit': { type: 'boolean', default: false },
      },
    })
    return {
      seed: number('seed', values.seed, 10),
      count: number('count', values.count, 3),
      cases: number('cases', values.cases, 4),
      skipped: values.skip.map((id) => number('skip', id, 4)),
      runsUnit: !values['no-unit'],
    }
  } catch (error) {
    console.error(`${errorMessage(error)}\n${USAGE}`)
    return process.exit(2)
  }
}

function draw(build: string, { seed, count, skipped }: Request): readonly Mutation[] {
  const random = new SeededRandom(seed)
  return FOLDERS.flatMap((folder) =>
    readdirSync(join(build, folder))
      .sort()
      .map((name) => join(folder, name)),
  )
    .filter((file) => file.endsWith('.js'))
    .flatMap((file) => {
      const code = readFileSync(join(build, file), 'utf8')
      return conditionsOf(code).map((span) => {
        const line = code.slice(0, span.start).split('\n').length
        const text = `build/${file}:${line}: !(${code.slice(span.start, span.end).replace(/\s+/g, ' ')})`
        return { ...span, file, text, rank: random.float() }
      })
    })
    .sort((a, b) => a.rank - b.rank)
    .map((one, at) => ({ ...one, id: at + 1 }))
    .filter(({ id }) => !skipped.includes(id))
    .slice(0, count)
}

function install(build: string, mutations: readonly Mutation[]): void {
  for (const file of new Set(mutations.map((one) => one.file))) {
    const code = withSwitches(
      readFileSync(join(build, file), 'utf8'),
      mutations.filter((one) => one.file === file),
    )
    writeFileSync(join(build, file), `import { mutate } from '../../../test/mutations/switch.js'; ${code}`)
  }
}

function run(args: readonly string[], env: NodeJS.ProcessEnv, usual?: Run): Run {
  const startMs = performance.now()
  const { status, stdout } = spawnSync(process.execPath, args, {
    cwd: projectRoot,
    env: { ...process.env, TAP_BAIL: '1', TAP_TIMEOUT: '3600', ...env },
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
    timeout: usual && Math.ceil(SLOWDOWN * usual.tookMs) + 60_000,
    killSignal: 'SIGKILL',
  })
  return { passes: status === 0, lines: stdout.split('\n').filter(Boolean), tookMs: performance.now() - startMs }
}

/** @returns the mutations that no case catches */
function tryCases(build: string, mutations: readonly Mutation[], { seed, cases }: Request): readonly Mutation[] {
  const program = join(build, 'test/mutations/run-cases.js')
  const resultsOf = ({ lines }: Run): readonly CaseResult[] => lines.map((line) => JSON.parse(line) as CaseResult)
  const usual = run([program, ...Array.from({ length: cases }, (_, at) => `${seed + at}`)], {})
  if (!usual.passes) throw new Error('the cases do not run without a mutation')
  const results = resultsOf(usual)
  for (const one of results)
    if (one.check) console.log(`case ${one.seed} breaks ${one.check} without a mutation, and is left out`)
  return mutations.filter(({ id, text }) => {
    const seeds = results.flatMap((one) => (!one.check && one.reached.includes(id) ? `${one.seed}` : []))
    const mutated = run([program, ...seeds], { MUTATION: `${id}` }, usual)
    const last = resultsOf(mutated).at(-1)
    const caught = mutated.passes ? last?.check && `case ${last.seed} breaks ${last.check}` : 'a case crashes or hangs'
    console.log(`${id} ${text}\n    ${caught ?? `not caught; ${seeds.length} cases reach it`}`)
    return !caught
  })
}

/** @returns the mutations that no unit test catches */
function tryUnitTests(build: string, mutations: readonly Mutation[]): readonly Mutation[] {
  const left = new Set(mutations)
  const REACHED = join(build, 'reached')
  const all = testFiles(projectRoot, ['unit']).map(({ source }) => source)
  for (const source of new Set([
    ...FIRST_TESTS.flatMap((folder) => all.filter((one) => one.startsWith(folder))),
    ...all,
  ])) {
    if (left.size === 0) break
    const args = [join(build, source.replace(/\.ts$/, '.js'))]
    writeFileSync(REACHED, '')
    const usual = run(args, { REACHED })
    if (!usual.passes) console.log(`${source} fails without a mutation, and is left out`)
    const reached = usual.passes ? readFileSync(REACHED, 'utf8').split('\n').map(Number) : []
    for (const one of left) {
      if (!reached.includes(one.id) || run(args, { MUTATION: `${one.id}` }, usual).passes) continue
      console.log(`${one.id} is caught by ${source}`)
      left.delete(one)
    }
  }
  return [...left]
}

const request = readRequest()
// Tests find the project's files relative to their own, so the copy stands beside build/.
const build = join(projectRoot, '.mutated')
rmSync(build, { recursive: true, force: true })
process.once('exit', () => rmSync(build, { recursive: true, force: true }))
process.env.NODE_COMPILE_CACHE = join(build, 'compiled')
cpSync(join(projectRoot, 'build'), build, { recursive: true })
const mutations = draw(build, request)
install(build, mutations)
console.log(`--seed ${request.seed} repeats this run. The ${request.cases} cases first run without a mutation.`)
const afterCases = tryCases(build, mutations, request)
console.log(`the cases catch ${mutations.length - afterCases.length} of ${mutations.length} mutations`)
if (request.runsUnit) {
  const left = tryUnitTests(build, afterCases)
  for (const { id, text } of left) console.log(`nothing catches ${id} ${text}`)
  console.log(`with the unit tests, they catch ${mutations.length - left.length}`)
}
