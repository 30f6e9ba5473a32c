// Runs the given steps in order and prints the sum of all in the last line: "N passed, N failed".
//   node scripts/test.mjs [install] [build] [check] [unit] [e2e] [soak] [soak-left] [-- NAME...]    NAMEs choose end-to-end and soak files
// Install, build and check count as one failure if they fail. Nothing runs after a failed installation or build.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { notPassed, recordPath } from './soak-record.mjs'
import { NO_COUNTS, summary } from './test-counts.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const bin = (name) => join(root, 'node_modules/.bin', name)
const scratch = mkdtempSync(join(tmpdir(), 'swc-'))
const sum = { ...NO_COUNTS }
/** pairs of a test file and its milliseconds */
const times = []
const SLOWEST = 15
/** the exit code of the installation of Debian's packages, which takes one core while build and check take the other */
let installing = Promise.resolve(0)
let interrupted = false
let stop = () => {}
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.on(signal, () => {
    interrupted = true
    stop(signal)
  })
}

const steps = {
  install: async () => {
    // No signal is passed on to it, so that apt is not stopped halfway.
    const child = spawn('scripts/deps.sh', ['--no-npm', '--tests'], { cwd: root, stdio: 'inherit' })
    installing = once(child, 'exit').then(([code]) => code)
    if ((await run('scripts/deps.sh', ['--node-only'])) === 0) return true
    sum.failed++
    return false
  },
  build: async () => {
    if ((await run(process.execPath, ['scripts/build.mjs'])) === 0) return true
    sum.failed++
    return false
  },
  check: async () => {
    const checks = [
      [bin('biome'), 'check', '--error-on-warnings', '.'],
      [bin('oxlint'), '--type-aware', '--deny-warnings', ...['src', 'test', 'lab', 'bench'].filter(hasSources)],
    ]
    for (const [program, ...args] of checks) if ((await run(program, args)) !== 0) sum.failed++
    return true
  },
  unit: () => unit(testFiles(isUnit)),
  e2e,
  soak,
  'soak-left': () => {
    // The list is no result of tests, so no sum follows it.
    const left = listLeft(recordPath(root))
    rmSync(scratch, { recursive: true, force: true })
    process.exit(left === 0 ? 0 : 1)
  },
}

const argv = process.argv.slice(2)
const dashes = argv.indexOf('--')
const words = dashes < 0 ? argv : argv.slice(0, dashes)
const names = dashes < 0 ? [] : argv.slice(dashes + 1)
for (const word of words) {
  if (interrupted) break
  if (!(word in steps)) throw new Error(`"${word}" is not a step: ${Object.keys(steps).join(' ')}`)
  if (!['install', 'build', 'check'].includes(word) && ((await installing) !== 0 || interrupted)) break
  console.log(`\n# ${word}, after ${Math.round(process.uptime())} s`)
  if (!(await steps[word](names))) break
}
if ((await installing) !== 0) {
  console.log('\nscripts/deps.sh has failed: see its lines above')
  sum.failed++
}
if (times.length > SLOWEST) {
  console.log(`\n# the slowest files of ${Math.round(process.uptime())} s`)
  for (const [file, ms] of times.toSorted((a, b) => b[1] - a[1]).slice(0, SLOWEST))
    console.log(`${String(Math.round(ms / 1_000)).padStart(4)} s ${file}`)
}
if (interrupted) sum.failed ||= 1
rmSync(scratch, { recursive: true, force: true })
console.log(summary(sum))
process.exitCode = sum.failed === 0 ? 0 : 1

function isUnit(file) {
  return !/^(e2e|soak)\//.test(file)
}

function hasSoakPart(file) {
  return readFileSync(join(root, file), 'utf8').includes('/support/soak.js')
}

function soakFiles() {
  return testFiles(() => true).filter((file) => file.startsWith('build/test/soak/') || hasSoakPart(file))
}

/** Leaves out what has passed on these sources. */
async function soak(names) {
  const record = recordPath(root)
  process.env.SWARMCTL_TEST_PASSED = record
  const isChosen = (file) => names.length === 0 || names.some((name) => file.includes(name))
  const chosen = soakFiles().filter(isChosen)
  if (chosen.length === 0) {
    console.log(`there is no soak test for ${names.join(' ')}; "make soak-left" lists those that have not passed`)
    sum.failed++
    return false
  }
  const left = notPassed(record, chosen)
  const [long, endToEnd] = ['soak', 'e2e'].map((folder) =>
    left.filter((file) => file.startsWith(`build/test/${folder}/`)),
  )
  await tap(long, ['--jobs=1', '--timeout=3600'])
  process.env.SOAK = '1'
  if (!interrupted) await unit(left.filter((file) => isUnit(relative('build/test', file))))
  if (!interrupted && endToEnd.length > 0) await e2e(endToEnd)
  listLeft(record)
  return true
}

function listLeft(record) {
  const all = soakFiles()
  const left = notPassed(record, all)
  console.log(`\n# ${left.length} of ${all.length} soak files have not passed on ${basename(record)}`)
  for (const file of left) console.log(file)
  return left.length
}

async function unit(all) {
  // The simulators take longest, so they start first and none runs alone at the end.
  const isSimulator = (file) => file.startsWith('build/test/sim/')
  const files = all.toSorted((a, b) => isSimulator(b) - isSimulator(a))
  // Node.js reads these certificates at each start, which takes longer than many tests. Unit tests download nothing.
  const within = [...ownProcesses(), 'env', '-u', 'NODE_EXTRA_CA_CERTS']
  const { productNode } = await import('../build/lab/product-node.js')
  return tap(files, [], within, productNode)
}

/** The runner starts the labs that the end-to-end tests share, and runs tap itself. */
function e2e(names) {
  return counted(process.execPath, ['build/test/e2e/support/run.js', ...names])
}

/** Compiled test files below build/test. */
function testFiles(wanted) {
  const tests = join(root, 'build/test')
  if (!existsSync(tests)) return []
  return readdirSync(tests, { recursive: true })
    .filter((file) => file.endsWith('.test.js') && wanted(file))
    .map((file) => relative(root, join(tests, file)))
    .toSorted()
}

function tap(files, flags, within = [], node = process.execPath) {
  if (files.length === 0) return true
  const [program, ...args] = [...within, node, 'scripts/tap-files.mjs', ...flags, ...files]
  return counted(program, args)
}

/** If possible, a pid namespace, in which all processes of a test end with it. */
function ownProcesses() {
  const namespace = ['--pid', '--fork', '--kill-child', '--mount-proc']
  if (process.getuid?.() !== 0 || spawnSync('unshare', [...namespace, 'true']).status !== 0) return []
  return ['unshare', ...namespace, 'bash', '-c', '"$@" & wait $!', 'bash'] // bash reaps orphaned processes, which the runner does not
}

/** Runs a command that uses scripts/tap-files.mjs, which writes its counts to a file. */
async function counted(program, args) {
  const file = join(scratch, `counts-${process.hrtime.bigint()}`)
  // Hundreds of processes load the same programs, and would each compile them again.
  const code = await run(program, args, { SWARMCTL_TEST_COUNTS: file, NODE_COMPILE_CACHE: join(scratch, 'compiled') })
  const counts = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : { ...NO_COUNTS }
  if (code !== 0 && counts.failed === 0) counts.failed = 1
  for (const key of Object.keys(sum)) sum[key] += counts[key]
  times.push(...(counts.times ?? []))
  return true
}

function run(program, args, env = {}) {
  return new Promise((resolve) => {
    const child = spawn(program, args, {
      cwd: root,
      stdio: 'inherit',
      env: { ...process.env, TMPDIR: scratch, ...env },
    })
    // unshare reacts to no other signal
    stop = (signal) => child.kill(program === 'unshare' ? 'SIGKILL' : signal)
    child.once('error', (error) => {
      console.log(`${program}: ${error.message}`)
      resolve(1)
    })
    child.once('exit', (code) => resolve(code ?? 1))
  })
}

function hasSources(folder) {
  const path = join(root, folder)
  return existsSync(path) && readdirSync(path, { recursive: true }).some((file) => file.endsWith('.ts'))
}
