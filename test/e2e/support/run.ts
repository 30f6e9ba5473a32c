/**
 * Runs the end-to-end tests, four files at a time, because a file leaves its core idle about a third of the time. Three rows begin with the
 * files that share a lab, and have one lab each. The fourth runs the files that start their own hosts or engines, and the others join it.
 *   run.js [NAME...]    only the files whose path contains a NAME
 */
import { spawn } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, relative } from 'node:path'
import { contained } from '../../../lab/contained.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { machineNode, productNode } from '../../../lab/product-node.ts'
import { bringUpSharedLab, FILE_TIMEOUT_MS, LAB_NAME, SHARED_LAB_VARIABLE, takeDownTestLabs } from './shared-lab.ts'

interface Counts {
  readonly cases: number
  readonly passed: number
  readonly failed: number
  readonly skipped: number
  readonly times?: readonly (readonly [file: string, tookMs: number])[]
}

const ONE_FAILURE: Counts = { cases: 0, passed: 0, failed: 1, skipped: 0 }

/** These files start first, in this order, so that none of them runs alone at the end. */
const LONGEST: readonly string[] = [
  'https',
  'volumes',
  'versions',
  'faults',
  'swarm-security',
  'mesh',
  'docker-cli',
  'overlay-dns',
  'containers',
  'page',
  'roles',
  'overlay-rules',
  'worker-docker-executor',
  'overlay-process',
]

/** This file has its own lab, and runs all programs on the machine's Node.js, as a user of the npm package does. */
const ON_MACHINE_NODE = 'observability'

/** for scripts/test.mjs, which adds up its runs */
const countsFile = process.env.SWARMCTL_TEST_COUNTS
/** Labs start one after another, because they build the same images. */
let lastLab: Promise<unknown> = Promise.resolve()

// An engine starts its own program again for each container. With this setting, that short run ends before Go collects garbage.
process.env.GOGC ??= '400'
// Node.js reads these certificates at each start, and no test downloads anything.
delete process.env.NODE_EXTRA_CA_CERTS

process.exitCode = await contained(() => main(process.argv.slice(2)), takeDownTestLabs)

async function main(words: readonly string[]): Promise<number> {
  const folder = join(import.meta.dirname, '..')
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.test.js'))
    .map((file) => relative(projectRoot, join(folder, file)))
    .filter((file) => words.length === 0 || words.some((word) => file.includes(word)))
    .toSorted()
    .toSorted((a, b) => rankOf(a) - rankOf(b))
  if (files.length === 0) {
    console.log(`there is no end-to-end test for ${words.join(' ')}`)
    return 1
  }
  const own = files.filter((file) => !sharesLab(file))
  const shared = files.filter(sharesLab)
  const labFirst = async (name: string) => [...(await runInLab(name, shared)), ...(await runAll(own))]
  const counts = await Promise.all([
    labFirst(LAB_NAME),
    labFirst(`${LAB_NAME}2`),
    // The third lab would only wait for the other two to start.
    runAll(own.splice(0, 1)).then(async (first) => [...first, ...(await labFirst(`${LAB_NAME}3`))]),
    runAll(own),
  ])
  const total = sum(counts.flat())
  if (countsFile) writeFileSync(countsFile, JSON.stringify(total))
  return total.failed === 0 ? 0 : 1
}

function rankOf(file: string): number {
  const rank = LONGEST.indexOf(basename(file, '.test.js'))
  return rank < 0 ? LONGEST.length : rank
}

function sharesLab(file: string): boolean {
  return /\b(sharedCluster|sharedLab|freshCluster|bareLab)\(/.test(readFileSync(join(projectRoot, file), 'utf8'))
}

/** Runs files from the list until it is empty. */
async function runAll(files: string[], env: NodeJS.ProcessEnv = {}): Promise<readonly Counts[]> {
  const ended: Counts[] = []
  for (let file = files.shift(); file; file = files.shift()) ended.push(await runFile(file, env))
  return ended
}

async function runInLab(name: string, files: string[]): Promise<readonly Counts[]> {
  // A row takes its first file before it starts a lab, so that no lab starts in vain.
  const first = files.shift()
  if (first === undefined) return []
  try {
    const coming = lastLab.then(() => bringUpSharedLab(console.log, name))
    lastLab = coming.catch(() => {})
    const lab = await coming
    const env = { [SHARED_LAB_VARIABLE]: lab.dir }
    const ended = [await runFile(first, env), ...(await runAll(files, env))]
    await lab.down()
    return ended
  } catch (error) {
    console.log(
      `\nnot ok the lab of the end-to-end tests did not start or end\n${error instanceof Error ? error.message : error}`,
    )
    return [ONE_FAILURE]
  }
}

function runFile(file: string, env: NodeJS.ProcessEnv): Promise<Counts> {
  const argv = ['scripts/tap-files.mjs', `--timeout=${FILE_TIMEOUT_MS / 1_000}`, file]
  const counts = join(tmpdir(), `counts-${basename(file)}`)
  const node = file.includes(ON_MACHINE_NODE) ? machineNode : productNode
  return new Promise((resolve, reject) => {
    const runner = spawn(node, argv, {
      cwd: projectRoot,
      stdio: 'inherit',
      env: { ...process.env, ...env, SWARMCTL_NODE: node, SWARMCTL_TEST_COUNTS: counts },
    })
    runner.once('error', reject)
    runner.once('exit', () => {
      if (existsSync(counts)) resolve(JSON.parse(readFileSync(counts, 'utf8')) as Counts)
      else resolve(ONE_FAILURE)
    })
  })
}

function sum(all: readonly Counts[]): Counts {
  return {
    cases: all.reduce((total, { cases }) => total + cases, 0),
    passed: all.reduce((total, { passed }) => total + passed, 0),
    failed: all.reduce((total, { failed }) => total + failed, 0),
    skipped: all.reduce((total, { skipped }) => total + skipped, 0),
    times: all.flatMap(({ times = [] }) => times),
  }
}
