/** Runs the files of some suites, and prints a line for each, the details of failures, and what was left out. */
import { join } from 'node:path'
import { Writable } from 'node:stream'
import t from 'tap'
import { LOGS_VARIABLE } from '../../lab/kept-logs.ts'
import { machineNode, productNode } from '../../lab/product-node.ts'
import { errorMessage } from '../../src/lib/errors.ts'
import { FILE_TIMEOUT_MS, LAB_NAME, SHARED_LAB_VARIABLE } from '../e2e/support/shared-lab.ts'
import { Evidence, evidencePath } from './evidence.ts'
import { grouped } from './file-groups.ts'
import { inputHasher } from './inputs.ts'
import { SAMPLE_MS, type Sample, sampleLoad } from './load.ts'
import { filesOfPart, type Part } from './part.ts'
import { type LentLab, pool } from './pool.ts'
import { failuresOf, hasPassed, readResults, recordResult } from './record.ts'
import { type Counts, type Outcome, runFile } from './run-file.ts'
import {
  builtPath,
  hasName,
  inOrder,
  longSuite,
  SUITES,
  type Suite,
  shortName,
  type TestFile,
  testFiles,
} from './test-files.ts'

export interface RunOptions {
  readonly root: string
  readonly suites: readonly Suite[]
  /** only the files whose path contains one of them */
  readonly names: readonly string[]
  /** only this share of them */
  readonly part?: Part | undefined
  /** a file that is left out is a failure; in the long suites, so is one that skips a case */
  readonly demandsAll: boolean
  readonly jobs: number
  readonly signal: AbortSignal
  /** why this machine does not meet a file's need; undefined if it does */
  readonly lackOf: (need: string) => string | undefined
  readonly startLab: (name: string) => Promise<LentLab>
}

const UNIT_LIMIT_MS = 900_000
/** The emulated machine needs most of an hour of one core, which it shares with other files. */
const LONG_LIMIT_MS = 7_200_000
const SLOWEST = 15
/** This file has its own lab, and runs all programs on the machine's Node.js, as a user of the npm package does. */
const ON_MACHINE_NODE = 'test/e2e/observability.test.ts'

// The import of tap has started a test with a time limit and a report, which this program is not.
t.setTimeout(0)
t.pipe(new Writable({ write: (_chunk, _encoding, done) => done() }))

export async function runSuites(options: RunOptions): Promise<Counts> {
  const { root, suites, names, part, demandsAll, jobs, signal } = options
  const sum: Counts = { cases: 0, passed: 0, failed: 0, skipped: 0 }
  const named = testFiles(root, suites, names)
  const unknown = names.filter((name) => !named.some(({ source }) => hasName(source, name)))
  if (named.length === 0 || unknown.length > 0) {
    console.log(`${suites.join(' and ')}: there is no test file for "${unknown.join(' ')}"`)
    for (const file of testFiles(root, SUITES, unknown))
      console.log(`"make ${file.folder} FILE=${shortName(file)}" runs ${file.source}`)
    return { ...sum, failed: 1 }
  }
  const chosen = part ? filesOfPart(named, part) : named
  if (part) console.log(`part ${part.number} of ${part.count} has ${chosen.length} of ${named.length} files`)
  const long = longSuite(suites)
  const record = recordPath(root, long)
  const results = readResults(record)
  // The hashes are taken first, so that a build during the run cannot give an old pass to new programs.
  const hashOf = inputHasher(root)
  const hashes = new Map(long ? chosen.map((file) => [file, hashOf(file)]) : [])
  const due = chosen.filter((file) => !hasPassed(results[file.source], hashes.get(file)))
  if (due.length < chosen.length)
    console.log(`${chosen.length - due.length} of ${chosen.length} files have passed before`)

  const lacks = new Map(due.map((file) => [file, file.needs.flatMap((need) => options.lackOf(need) ?? [])[0]]))
  const possible = due.filter((file) => lacks.get(file) === undefined)
  sayLeftOut(lacks)
  sum[demandsAll ? 'failed' : 'skipped'] += due.length - possible.length

  t.jobs = jobs + 1 // with one job, tap would not run a file in the background
  const outcomes = new Map<TestFile, Outcome>()
  let labs = 0
  let started = 0
  const running = new Set<TestFile>()
  const load: Sample[] = []
  const sample = (): number => load.push(sampleLoad([...running].map(shortName)))
  const sampling = setInterval(sample, SAMPLE_MS)
  await pool(
    inOrder(
      long || names.length > 0 ? possible : grouped(possible),
      long === 'soak',
      (file) => results[file.source]?.wallMs,
    ),
    {
      jobs,
      signal,
      startLab: () => options.startLab(`${LAB_NAME}s${++labs}`),
      run: async (file, turn) => {
        const built = builtPath(file.source)
        const node = file.source === ON_MACHINE_NODE ? machineNode : productNode
        const hash = hashes.get(file)
        const failures = failuresOf(results[file.source], hash)
        if (failures > 0) console.log(`# ${built} runs again, after ${failed(failures)} on these programs`)
        const evidence = new Evidence(root, file)
        // Files that make a lab of their own may take its name from here.
        const env = environment(file, long, { SWARMCTL_NODE: node, SWARMCTL_E2E_NAME: `${LAB_NAME}f${++started}` })
        env[LOGS_VARIABLE] = evidence.pending
        try {
          if (file.sharesLab) env[SHARED_LAB_VARIABLE] = (await turn.lab()).dir
        } catch (error) {
          console.log(`FAIL ${built}\n\nnot ok its lab did not start\n${errorMessage(error)}`)
          recordResult(record, file.source, { hash, hasFailed: true, wallMs: 0, shareMs: 0 })
          sum.failed++
          return false
        }
        const limitMs = long ? LONG_LIMIT_MS : file.folder === 'unit' ? UNIT_LIMIT_MS : FILE_TIMEOUT_MS
        running.add(file)
        const firstSample = sample() - 1
        const followers = (file.followers ?? []).map(({ source }) => builtPath(source))
        const isTraced = file.folder !== 'unit'
        const outcome = await runFile(t, { root, built, followers, node, env, isTraced, limitMs, signal })
        if (outcome.kind === 'failed' && !signal.aborted) {
          sample()
          const sharedLabDir = file.sharesLab ? env[SHARED_LAB_VARIABLE] : undefined
          evidence.keep({ ...outcome, load: load.slice(firstSample), sharedLabDir })
        } else evidence.discard()
        running.delete(file)
        process.stderr.write(outcome.errors)
        if (signal.aborted) return false
        outcomes.set(file, outcome)
        for (const key of ['cases', 'passed', 'failed', 'skipped'] as const) sum[key] += outcome.counts[key]
        if (outcome.kind === 'skipped' && long) sum.failed++
        const result = { hash, hasFailed: outcome.kind === 'failed', wallMs: outcome.wallMs, shareMs: turn.shareMs() }
        if (outcome.kind !== 'skipped') recordResult(record, file.source, result)
        sayOutcome(built + andMore(file), outcome, long !== undefined)
        if (outcome.kind === 'failed')
          console.log(`# its output, its labs' logs and the load: ${evidencePath(file)}/\n`)
        return outcome.kind !== 'failed'
      },
    },
  )
  clearInterval(sampling)
  if (signal.aborted) sum.failed ||= 1

  saySlowest(outcomes)
  const skips = [...outcomes.values()].flatMap((outcome) => outcome.skips)
  if (skips.length > 0) console.log(`\n# skipped by their files\n${skips.join('\n')}`)
  sayLeftOut(lacks)
  const hashNow = inputHasher(root)
  const changed = [...hashes].filter(([file, hash]) => hashNow(file) !== hash).map(([file]) => shortName(file))
  if (changed.length > 0) {
    console.log(`\nnot ok the programs of these files have changed during the run: ${changed.join(' ')}`)
    sum.failed++
  }
  if (long && names.length === 0 && !part) sayRecord(root, long, hashNow)
  return sum
}

/** Says how far a long suite has come, and how long that has taken. @returns the number of files that have not passed */
export function sayRecord(root: string, suite: Suite, hashOf = inputHasher(root)): number {
  const all = testFiles(root, [suite])
  const results = readResults(recordPath(root, suite))
  const left = all.filter((file) => !hasPassed(results[file.source], hashOf(file)))
  const minutes = (key: 'wallMs' | 'shareMs'): string => {
    const passed = all.filter((file) => !left.includes(file))
    return (passed.reduce((sum, file) => sum + (results[file.source]?.[key] ?? 0), 0) / 60_000).toFixed(1)
  }
  console.log(
    `\n# ${suite}: ${all.length - left.length} of ${all.length} files have passed on these programs, ` +
      `in ${minutes('shareMs')} minutes (${minutes('wallMs')} if their times are added)`,
  )
  for (const file of all) {
    const failures = failuresOf(results[file.source], hashOf(file))
    const history = failures > 0 ? `, after ${failed(failures)} (${evidencePath(file)}/)` : ''
    if (left.includes(file)) console.log(`not passed: ${file.source}${history}`)
    else if (failures > 0) console.log(`passed only when repeated: ${file.source}${history}`)
  }
  return left.length
}

function andMore({ followers = [] }: TestFile): string {
  return followers.length > 0 ? ` and ${followers.length} more` : ''
}

function failed(count: number): string {
  return count === 1 ? '1 failure' : `${count} failures`
}

/** The long suites share one record, because the gate runs files of the other two. */
function recordPath(root: string, long: Suite | undefined): string {
  return join(root, '.build/passed', long ? 'long.json' : 'test.json')
}

function environment(file: TestFile, long: Suite | undefined, own: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const env = { ...process.env, ...own, ...(long && { SOAK: '1' }) }
  // Node.js reads these certificates at each start, which takes longer than many tests. Only the long suites download something.
  return longSuite([file.folder]) ? env : { ...env, NODE_EXTRA_CA_CERTS: undefined }
}

function sayOutcome(built: string, outcome: Outcome, skipFails: boolean): void {
  const { kind, counts, wallMs, cpuMs, failures, skips } = outcome
  const word = { passed: 'ok  ', failed: 'FAIL', skipped: skipFails ? 'FAIL' : counts.passed > 0 ? 'ok  ' : 'skip' }[
    kind
  ]
  console.log(`${word} ${built} ${wallMs} ms${cpuMs === undefined ? '' : `, ${cpuMs} ms of processor time`}`)
  for (const failure of failures) console.log(`\n${failure}`)
  if (kind === 'skipped' && skipFails) console.log(`\nnot ok it has skipped itself\n${skips.join('\n')}\n`)
}

function sayLeftOut(lacks: ReadonlyMap<TestFile, string | undefined>): void {
  for (const lack of new Set(lacks.values())) {
    if (lack === undefined) continue
    const files = [...lacks.keys()].filter((file) => lacks.get(file) === lack)
    const names = files.map(shortName)
    console.log(`\n# left out: ${files.length} of ${lacks.size} files, because ${lack}\n${names.join(' ')}`)
  }
}

function saySlowest(outcomes: ReadonlyMap<TestFile, Outcome>): void {
  if (outcomes.size <= SLOWEST) return
  console.log(`\n# the slowest files of ${Math.round(process.uptime())} s`)
  for (const [file, { wallMs }] of [...outcomes].toSorted(([, a], [, b]) => b.wallMs - a.wallMs).slice(0, SLOWEST))
    console.log(`${String(Math.round(wallMs / 1_000)).padStart(4)} s ${file.source}${andMore(file)}`)
}
