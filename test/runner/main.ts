/**
 * Runs test files on this machine. scripts/test.mjs starts it after the build, and prints the counts.
 *   main.js [--everything] [--counts=FILE] [--name=NAME]... SUITE...    JOBS=N sets how many files run at a time, and PART=1/3 takes a third
 *   main.js --quick [--changed=PATH]... unit                           runs the files of `make quick`
 *   main.js --left                                                     lists what has not passed of the long suites
 *   main.js --check                                                    only checks JOBS and PART
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir, totalmem } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { contained } from '../../lab/contained.ts'
import { fromConda, fromDebian } from '../../lab/image-sources.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { labProblems } from '../../lab/preflight.ts'
import { bringUpSharedLab, LAB_NAME, takeDownTestLabs } from '../e2e/support/shared-lab.ts'
import { openFailures, readPastFailures } from '../sim/past-failures.ts'
import { jobsFor } from './jobs.ts'
import { parsePart } from './part.ts'
import { quickFiles } from './quick-files.ts'
import { runSuites, sayRecord } from './run-suites.ts'
import { LAB, longSuite, SUITES } from './test-files.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    everything: { type: 'boolean', default: false },
    check: { type: 'boolean', default: false },
    left: { type: 'boolean', default: false },
    quick: { type: 'boolean', default: false },
    changed: { type: 'string', multiple: true, default: [] },
    counts: { type: 'string' },
    name: { type: 'string', multiple: true, default: [] },
  },
})
if (values.left) {
  const left = sayRecord(projectRoot, 'soak') + sayRecord(projectRoot, 'release-check')
  sayRecord(projectRoot, 'gate')
  sayOpenFailures()
  process.exit(left === 0 ? 0 : 1)
}
if (process.env.JOBS && !/^[1-9]\d?$/.test(process.env.JOBS)) {
  console.log(`JOBS must be a number from 1 to 99, not "${process.env.JOBS}"`)
  process.exit(1)
}
const part = process.env.PART ? parsePart(process.env.PART) : undefined
if (process.env.PART && !part) {
  console.log(`PART must be like 2/3, for the second of three parts, with 99 at most, not "${process.env.PART}"`)
  process.exit(1)
}
if (values.check) process.exit(0)

const suites = SUITES.filter((suite) => positionals.includes(suite))
const problems = await labProblems(defaultLabDir(`${LAB_NAME}check`))
const hasLabs = problems.length === 0 && suites.some((suite) => suite !== 'unit')
const lacks = new Map<string, string | undefined>()
// An engine starts its own program again for each container. With this setting, that short run ends before Go collects garbage.
process.env.GOGC ??= '400'

if (problems.length === 0) process.exit(await contained(main, hasLabs ? takeDownTestLabs : async () => {}))
const scratch = mkdtempSync(join(tmpdir(), 'swc-'))
process.once('exit', () => rmSync(scratch, { recursive: true, force: true }))
process.env.TMPDIR = scratch
process.exit(await main())

async function main(): Promise<number> {
  // Hundreds of processes load the same programs, and would each compile them again.
  process.env.NODE_COMPILE_CACHE = join(tmpdir(), 'compiled')
  const stop = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stop.abort())
  const memoryBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)
  const counts = await runSuites({
    root: projectRoot,
    suites,
    names: values.quick ? quickNames() : values.name,
    part,
    demandsAll: values.everything || !suites.includes('unit'),
    jobs: Number(process.env.JOBS) || jobsFor(suites, { cores: availableParallelism(), memoryBytes, hasLabs }),
    signal: stop.signal,
    lackOf: (need) => {
      if (!lacks.has(need)) lacks.set(need, lackOf(need))
      return lacks.get(need)
    },
    startLab: (name) => bringUpSharedLab(console.log, name),
  })
  if (longSuite(suites) && values.name.length === 0) sayOpenFailures()
  if (values.counts) writeFileSync(values.counts, JSON.stringify(counts))
  return counts.failed === 0 ? 0 : 1
}

function quickNames(): readonly string[] {
  const { files, leftOut } = quickFiles(projectRoot, values.changed)
  if (leftOut > 0) console.log(`${leftOut} more files import what has changed.`)
  console.log('Most tests reach a file only through others, and do not run now: make unit runs them all.')
  return files.map(({ source }) => source)
}

function sayOpenFailures(): void {
  const open = openFailures(readPastFailures())
  console.log([`\n# open failures of the simulators: ${open.length}`, ...open].join('\n'))
}

/** A need is a lab, `namespaces`, or the name of a program. */
function lackOf(need: string): string | undefined {
  if (need === LAB) return problems.length === 0 ? undefined : `no lab can run: ${problems.join('; ')}`
  if (need === 'namespaces') {
    const trial = ['--map-root-user', '--net', '--mount', '--pid', '--fork', '--mount-proc', 'true']
    return spawnSync('unshare', trial).status === 0 ? undefined : 'this machine allows no user namespaces'
  }
  return (fromConda(need) ?? fromDebian(need)) ? undefined : `${need} is not installed`
}
