// Measures the tests: negates conditions of some folders, and says which generated case or unit test fails then. A case or a test file
// catches a mutation if it passes without it, and fails with that one alone.

import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'
import { errorMessage } from '../../src/lib/errors.ts'
import { testFiles } from '../runner/test-files.ts'
import { caughtBy } from './caught-by.ts'
import { draw, install, type Mutation } from './draw.ts'
import { type NearTest, nearestTests } from './nearest-tests.ts'
import { type Request, readRequest, USAGE } from './request.ts'
import { hangMs, type Run, type RunOptions, run } from './run.ts'
import type { CaseResult } from './run-cases.ts'

interface Plan {
  readonly request: Request
  readonly mutations: readonly Mutation[]
  readonly tests: readonly NearTest[]
}

function readPlan(): Plan {
  try {
    const request = readRequest(projectRoot, process.argv.slice(2))
    const mutations = draw(projectRoot, request)
    const named = testFiles(projectRoot, ['unit'], request.testNames).map(({ source }) =>
      source.replace(/\.ts$/, '.js'),
    )
    const tests = nearestTests(join(projectRoot, 'build'), named, [...new Set(mutations.map(({ file }) => file))])
    if (request.testNames.length > 0 && tests.length === 0)
      throw new Error('--test names no unit test that imports a mutated file')
    return { request, mutations, tests }
  } catch (error) {
    console.error(`${errorMessage(error)}\n${USAGE}`)
    return process.exit(2)
  }
}

/** @returns the mutations that no case catches */
async function tryCases(build: string, mutations: readonly Mutation[], { seed, cases }: Request): Promise<Mutation[]> {
  const program = 'test/mutations/run-cases.js'
  const resultsOf = ({ lines }: Run): readonly CaseResult[] => lines.map((line) => JSON.parse(line) as CaseResult)
  console.log(`The ${cases} cases first run without a mutation.`)
  const usual = await run(build, [program, ...Array.from({ length: cases }, (_, at) => `${seed + at}`)])
  if (!usual.passes) throw new Error('the cases do not run without a mutation')
  const results = resultsOf(usual)
  for (const one of results)
    if (one.check) console.log(`case ${one.seed} breaks ${one.check} without a mutation, and is left out`)
  const left: Mutation[] = []
  for (const mutation of mutations) {
    const { id, text } = mutation
    const seeds = results.flatMap((one) => (!one.check && one.reached.includes(id) ? `${one.seed}` : []))
    const mutated = await run(build, [program, ...seeds], { negated: [id], silenceMs: hangMs(usual) })
    const last = resultsOf(mutated).at(-1)
    const caught = mutated.passes ? last?.check && `case ${last.seed} breaks ${last.check}` : 'a case crashes or hangs'
    console.log(`${id} ${text}\n    ${caught ?? `not caught; ${seeds.length} cases reach it`}`)
    if (!caught) left.push(mutation)
  }
  console.log(`the cases catch ${mutations.length - left.length} of ${mutations.length} mutations`)
  return left
}

/** @returns the mutations that no unit test catches */
async function tryUnitTests(build: string, mutations: readonly Mutation[], tests: Plan['tests']): Promise<Mutation[]> {
  const left = new Set(mutations)
  const reachedBy = new Map<number, string>()
  console.log(`${tests.length} unit test files import the mutated code.`)
  for (const { file, imports } of tests) {
    const source = file.replace(/\.js$/, '.ts')
    const runFile = async (options?: RunOptions): Promise<Run> => {
      const result = await run(build, [file], options)
      for (const id of result.reached) if (result.passes && !reachedBy.has(id)) reachedBy.set(id, source)
      return result
    }
    const imported = [...left].filter((one) => imports.includes(one.file))
    const caught = await caughtBy(
      runFile,
      imported.map(({ id }) => id),
    )
    if (!caught) console.log(`${source} fails without a mutation, and is left out`)
    for (const one of imported.filter(({ id }) => caught?.includes(id))) {
      console.log(`${one.id} ${one.text}\n    caught by ${source}`)
      left.delete(one)
    }
  }
  for (const { id, text } of left)
    console.log(`nothing catches ${id} ${text}\n    ${reachedBy.get(id) ?? 'no test'} reaches it`)
  return [...left]
}

const { request, mutations, tests } = readPlan()
// Tests find the project's files relative to their own, so the copy stands beside build/.
const build = join(projectRoot, '.mutated')
rmSync(build, { recursive: true, force: true })
process.once('exit', () => rmSync(build, { recursive: true, force: true }))
process.env.NODE_COMPILE_CACHE = join(build, 'compiled')
cpSync(join(projectRoot, 'build'), build, { recursive: true })
install(build, mutations)
console.log(`--seed ${request.seed} repeats this run.`)
const afterCases = request.cases > 0 ? await tryCases(build, mutations, request) : mutations
if (request.runsUnit) {
  const left = await tryUnitTests(build, afterCases, tests)
  const catchers = request.cases > 0 ? 'the cases and the unit tests' : 'the unit tests'
  console.log(`${catchers} catch ${mutations.length - left.length} of ${mutations.length} mutations`)
}
