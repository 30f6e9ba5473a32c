// Runs the given steps and suites, and prints the sum of all in the last line, which CI reads: "N passed, N failed".
//   node scripts/test.mjs [--everything] [--quick] [install] [build] [check] [unit] [e2e] [gate | soak | release-check] [-- NAME...]
// NAMEs choose test files. With --everything, a file that cannot run on this machine is a failure.
// With --quick, check looks only at the files that differ from the branch main, and unit runs the fast tests and some of those files' own.
// Install, build and check count as one failure if they fail. Nothing runs after a failed installation or build.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const SUITES = ['unit', 'e2e', 'soak', 'release-check', 'gate']
const LINTED = ['src', 'test', 'lab', 'bench']

const argv = process.argv.slice(2)
const dashes = argv.includes('--') ? argv.indexOf('--') : argv.length
const words = argv.slice(0, dashes)
const names = argv.slice(dashes + 1)
const flags = words.filter((word) => word === '--everything' || word === '--quick')
const suites = words.filter((word) => SUITES.includes(word))

const root = fileURLToPath(new URL('..', import.meta.url))
const bin = (name) => join(root, 'node_modules/.bin', name)
const changed = flags.includes('--quick') ? changedFiles() : undefined
const sum = { cases: 0, passed: 0, failed: 0, skipped: 0 }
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

/** Each says whether the run can go on. */
const steps = {
  install: async () => {
    const rights = spawnSync('scripts/deps.sh', ['--rights'], { cwd: root, encoding: 'utf8' })
    if (rights.status === 0) {
      // No signal is passed on to it, so that apt is not stopped halfway.
      const child = spawn('scripts/deps.sh', ['--no-npm', '--tests'], { cwd: root, stdio: 'inherit' })
      installing = once(child, 'exit').then(([code]) => code)
    } else {
      console.log(`No lab can run here:\n${rights.stdout.trimEnd()}`)
      if (flags.includes('--everything')) return failed()
      console.log('So no Debian package is installed, and the tests that need a lab or a missing program are left out.')
    }
    return (await run('scripts/deps.sh', ['--node-only'])) === 0 || failed()
  },
  build: async () => (await run(process.execPath, ['scripts/build.mjs'])) === 0 || failed(),
  check: async () => {
    const sources = changed?.filter((path) => path.endsWith('.ts') && LINTED.includes(path.split('/')[0]))
    const checks = [
      ['biome', ['check', '--error-on-warnings', '--no-errors-on-unmatched'], changed ?? ['.']],
      ['oxlint', ['--type-aware', '--deny-warnings'], sources ?? LINTED.filter(hasSources)],
    ]
    for (const [program, args, paths] of checks)
      if (paths.length > 0 && (await run(bin(program), [...args, ...paths])) !== 0) sum.failed++
    await checkLua()
    return true
  },
}

let goesOn = true
for (const word of words.filter((word) => !flags.includes(word) && !suites.includes(word))) {
  if (!(word in steps)) throw new Error(`"${word}" is not one of: ${[...Object.keys(steps), ...SUITES].join(' ')}`)
  if (interrupted || !goesOn) break
  announce(word)
  goesOn = await steps[word]()
}
if ((await installing) !== 0) {
  console.log('\nscripts/deps.sh has failed: see its lines above')
  goesOn = failed()
}
if (goesOn && !interrupted && suites.length > 0) await runSuites()
if (interrupted) {
  console.log('\nThe run was interrupted, which counts as a failure. Files without a line above have not run.')
  sum.failed ||= 1
}
console.log(`\n${sum.cases} test cases with ${sum.passed + sum.failed} assertions, ${sum.skipped} skipped`)
console.log(`${sum.passed} passed, ${sum.failed} failed`)
process.exitCode = sum.failed === 0 ? 0 : 1

/** luacheck comes from Debian, so a machine without root may lack it. */
async function checkLua() {
  const all = () => (existsSync(join(root, 'src')) ? readdirSync(join(root, 'src'), { recursive: true }) : [])
  const scripts = (changed ?? all().map((path) => join('src', path))).filter((path) => path.endsWith('.lua'))
  if (scripts.length === 0) return
  await installing
  if (spawnSync('luacheck', ['--version']).error && !flags.includes('--everything'))
    console.log('The Lua scripts are not checked, because this machine has no luacheck: apt-get install lua-check')
  else if ((await run('luacheck', ['--quiet', ...scripts])) !== 0) sum.failed++
}

async function runSuites() {
  announce(suites.join(' and '))
  const scratch = mkdtempSync(join(tmpdir(), 'swc-'))
  const file = join(scratch, 'counts')
  const args = [...flags, `--counts=${file}`, ...names.map((name) => `--name=${name}`), ...suites]
  for (const path of changed ?? []) args.push(`--changed=${path}`)
  const code = await run(process.execPath, ['build/test/runner/main.js', ...args])
  const counts = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}
  rmSync(scratch, { recursive: true })
  if (code !== 0) counts.failed ||= 1
  for (const key of Object.keys(counts)) sum[key] += counts[key]
}

/** Since the branch has left main, with what is not committed. Undefined outside a checkout of git, where check then looks at all files. */
function changedFiles() {
  const git = (...args) => {
    const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' })
    return status === 0 ? stdout : undefined
  }
  // The remote branch comes first, so that commits on main itself count until they are pushed.
  const branch = ['origin/main', 'main'].find((name) => git('merge-base', 'HEAD', name)) ?? 'HEAD'
  const base = git('merge-base', 'HEAD', branch)?.trim() ?? 'HEAD'
  const lists = [
    git('diff', '-z', '--name-only', '--relative', base, '--'),
    git('ls-files', '-z', '--others', '--exclude-standard'),
  ]
  if (lists.includes(undefined)) return undefined
  const paths = lists.flatMap((list) => list.split('\0')).filter((path) => path !== '' && existsSync(join(root, path)))
  console.log(`${paths.length} files differ from ${branch}`)
  return paths
}

function announce(step) {
  console.log(`\n# ${step}, after ${Math.round(process.uptime())} s`)
}

function failed() {
  sum.failed++
  return false
}

function run(program, args) {
  return new Promise((resolve) => {
    const child = spawn(program, args, { cwd: root, stdio: 'inherit' })
    stop = (signal) => child.kill(signal)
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
