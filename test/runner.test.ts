// The runner of test/runner/ on small projects: what it starts beside what, what it reports, and which changes void a pass.

import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { LOG_BYTES_MAX } from '../lab/kept-logs.ts'
import { projectRoot } from '../lab/layout.ts'
import { run } from '../lab/run.ts'
import { GATE } from './runner/gate-files.ts'
import { inputHasher, VARIABLES } from './runner/inputs.ts'
import { jobsFor } from './runner/jobs.ts'
import { parsePart } from './runner/part.ts'
import { pool } from './runner/pool.ts'
import { FAST, quickFiles } from './runner/quick-files.ts'
import type { RunOptions } from './runner/run-suites.ts'
import { builtPath, inOrder, LAB, shortName, type TestFile, testFiles } from './runner/test-files.ts'

const printing = (tap: string): string => `console.log(${JSON.stringify(tap)})`
const PATIENT = { timeout: 600_000 }
const PASSES = printing('ok 1\n1..1')
const IMPORTS_SOAK = "import { IS_SOAK } from '../support/soak.ts'"

function write(root: string, files: Readonly<Record<string, string>>): string {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  return root
}

/** Each text is both the source and the compiled file. */
function project(t: Test, tests: Readonly<Record<string, string>>): string {
  const files = Object.entries(tests).flatMap(([name, text]) => {
    const source = `test/${name}.test.ts`
    return [source, builtPath(source)].map((path) => [path, text] as const)
  })
  return write(t.testdir(), { 'package.json': '{}', ...Object.fromEntries(files) })
}

/** On a machine that has all but git. The last line has the counts. */
async function output(
  options: Pick<RunOptions, 'root' | 'suites' | 'demandsAll'> & Partial<Pick<RunOptions, 'names' | 'part'>>,
): Promise<string> {
  const script = `
    import { runSuites } from '${new URL('runner/run-suites.js', import.meta.url)}'
    const { passed, failed, skipped } = await runSuites({
      names: [], ...${JSON.stringify(options)}, jobs: 2, signal: new AbortController().signal,
      lackOf: (need) => (need === 'git' ? 'git is not installed' : undefined),
      startLab: async () => ({ dir: 'the-lab', down: async () => {} }),
    })
    console.log(passed, 'passed', failed, 'failed', skipped, 'skipped')`
  const { stdout, stderr } = await run([process.execPath, '--input-type=module', '-e', script], {
    cwd: options.root,
    timeoutMs: PATIENT.timeout,
  })
  return stdout + stderr
}

t.test(
  'the soak repeats the files that have failed, skipped themselves or changed, and no others',
  PATIENT,
  async (t) => {
    const root = project(t, {
      'soak/passes': PASSES,
      'soak/changes': `// sharedLab(t)
      const { SOAK, SWARMCTL_E2E_LAB, NODE_OPTIONS } = process.env
      if (SOAK !== '1' || SWARMCTL_E2E_LAB !== 'the-lab' || /tapjs/.test(NODE_OPTIONS)) process.exit(1)
      ${PASSES}`,
      'soak/fails': printing('not ok 1\n1..1'),
      'soak/crashes': `${PASSES}; process.exitCode = 3`,
      'soak/stops-early': printing('1..2\nok 1'),
      'soak/skips': printing('1..0 # there is no engine'),
      'soak/skips-each': printing('ok 1 - a case # SKIP no Traefik\n1..1'),
      'soak/skips-one': printing('ok 1\nok 2 - a case # SKIP no Traefik\n1..2'),
      'soak/asserts-nothing': printing('# Subtest: a\n    1..0\nok 1 - a\n1..1'),
    })
    const soak = () => output({ root, suites: ['soak'], demandsAll: true })
    const first = await soak()
    t.match(first, /^ok {3}build\/test\/soak\/passes\.test\.js \d+ ms, [1-9]\d* ms of processor time$/m)
    t.match(first, 'crashes.test.js: it ended with exit code 3')
    t.match(first, /it has skipped itself\n\S+skips\.test\.js: there is no engine/)
    t.match(first, /\n5 passed 7 failed 4 skipped\n$/)

    write(root, { 'build/test/soak/changes.test.js': PASSES })
    const second = await soak()
    t.same(second.match(/(?<=^ok +)\S+/gm), ['build/test/soak/changes.test.js'])
    t.match(second, '# soak: 2 of 9 files have passed')
    t.match(second, /\n4 passed 7 failed 4 skipped\n$/)
  },
)

t.test('a pass after a failure on the same programs is reported as such, also by later runs', PATIENT, async (t) => {
  const root = project(t, {
    'soak/flaky': `const fs = require('node:fs'); if (!fs.existsSync('mark')) process.exitCode = 1
      fs.writeFileSync('mark', ''); ${PASSES}`,
  })
  const soak = () => output({ root, suites: ['soak'], demandsAll: true })
  const history = 'test/soak/flaky.test.ts, after 1 failure (.build/failures/soak/flaky/)'
  t.match(await soak(), `not passed: ${history}`)
  t.match(await soak(), /flaky\.test\.js runs again, after 1 failure on these programs\nok /)
  t.match(await soak(), `passed only when repeated: ${history}`)
})

t.test('the soak fails if a build changes its programs during the run', PATIENT, async (t) => {
  const root = project(t, { 'soak/builds': `require('node:fs').appendFileSync(__filename, ';'); ${PASSES}` })
  const text = await output({ root, suites: ['soak'], demandsAll: true })
  t.match(text, /changed during the run: soak\/builds\n.*0 of 1 files have passed.*\n1 passed 1 failed/s)
})

t.test('a long suite runs one file for each core, and no suite more than the memory holds', async (t) => {
  const machine = { cores: 2, memoryBytes: 16 * 1024 ** 3, hasLabs: true }
  t.same(
    [jobsFor(['soak'], machine), jobsFor(['release-check'], machine), jobsFor(['unit', 'e2e'], machine)],
    [2, 2, 4],
  )
  t.equal(jobsFor(['soak'], { ...machine, cores: 8, memoryBytes: 3 * 1024 ** 3 }), 3)
})

t.test('only a failed file keeps its output, the load, and the logs of each of its labs', PATIENT, async (t) => {
  const withLabs = (name: string, end: string) => `// sharedLab(t)
    import('${new URL('../lab/kept-logs.js', import.meta.url)}').then(({ keepLogs, noteLab }) => {
      noteLab('${name}-left'); keepLogs('${name}-removed'); ${end} })`
  const root = project(t, {
    'e2e/fails': withLabs('fails', `console.error('a crash'); ${printing('# a hint\nnot ok 1\n1..1')}`),
    'e2e/passes': withLabs('passes', PASSES),
  })
  write(root, {
    'fails-removed/n1/swarmd.log': `${'x'.repeat(LOG_BYTES_MAX)}the end`,
    'fails-left/n2/engine.log': 'left',
    'passes-removed/n1/swarmd.log': '',
    'the-lab/n3/swarmd.log': 'shared',
  })
  t.match(await output({ root, suites: ['e2e'], demandsAll: true }), 'and the load: .build/failures/e2e/fails/\n')
  t.same(readdirSync(join(root, '.build/failures/e2e')), ['fails'])
  const kept = (path: string) => readFileSync(join(root, '.build/failures/e2e/fails', path), 'utf8')
  t.equal(kept('output.tap'), '# a hint\nnot ok 1\n1..1\n')
  t.equal(kept('errors.log'), 'a crash\n')
  t.match(kept('load.tsv'), /^time\tload.*\n\S+Z\t[\d.]+\t.*e2e\/fails/)
  const long = kept('1-fails-removed/n1/swarmd.log')
  t.same([long.length, long.slice(-8)], [LOG_BYTES_MAX, 'xthe end'])
  t.same([kept('2-fails-left/n2/engine.log'), kept('3-the-lab/n3/swarmd.log')], ['left', 'shared'])
})

t.test('a name of another suite is answered with its command', PATIENT, async (t) => {
  const root = project(t, { 'soak/other': PASSES })
  const text = await output({ root, suites: ['gate'], demandsAll: true, names: ['other'] })
  t.match(text, '"make soak FILE=soak/other" runs test/soak/other.test.ts')
})

t.test('a name without a file is refused, also beside a good one', PATIENT, async (t) => {
  const root = project(t, { plain: PASSES })
  const text = await output({ root, suites: ['unit'], demandsAll: true, names: ['plain', 'typo'] })
  t.equal(text, 'unit: there is no test file for "typo"\n0 passed 1 failed 0 skipped\n')
})

t.test('an uncaught error fails a unit test that has passed its assertions', PATIENT, async (t) => {
  const late = `import('${import.meta.resolve('tap')}').then(({ default: t }) =>
    t.test('a case', async (t) => {
      t.pass()
      Promise.reject(new Error('nobody awaits this'))
    }))`
  const said = await output({ root: project(t, { late }), suites: ['unit'], demandsAll: true })
  t.match(said, /^FAIL build\/test\/late\.test\.js /m)
  t.match(said, 'nobody awaits this')
})

t.test('unit files of a folder share a process, and each has its own folder, variables and end', PATIENT, async (t) => {
  const file = (body: string): string => `import t from 'tap'\n${body}`
  const root = project(t, {
    'api/a': file(`globalThis.open = 1; process.env.LEFT = '1'; process.chdir('/')
      t.teardown(() => globalThis.open--); t.test('first', async (t) => t.pass())`),
    'api/b': file(`t.test('second', async (t) => {
      t.same([globalThis.open, process.env.LEFT, process.cwd() === '/'], [0, undefined, false]); t.fail('wrong') })`),
    'api/c': file(''),
    'api/d': `// Needs: ip\n${file('t.equal(globalThis.open, undefined)')}`,
    'lib/a': file('t.pass()'),
    'lib/b': file(`t.test('late', async () => { await null; process.exit(3) })`),
  })
  write(root, { 'package.json': '{ "type": "module" }' })
  symlinkSync(join(projectRoot, 'build/node_modules'), join(root, 'build/node_modules'))
  const said = await output({ root, suites: ['unit'], demandsAll: true })
  t.match(said, /^FAIL build\/test\/api\/a\.test\.js and 2 more /m)
  t.match(said, 'not ok build/test/api/b.test.js > second > wrong')
  t.match(said, 'build/test/api/c.test.js: it asserts nothing')
  t.match(said, /^not ok build\/test\/lib\/b\.test\.js/m)
  t.match(said, /\n4 passed [2-9] failed 1 skipped\n$/)
})

t.test('two files really run at the same time', PATIENT, async (t) => {
  const meeting = (own: string, other: string) => `const fs = require('node:fs'); fs.writeFileSync('${own}', '')
    const looking = setInterval(() => fs.existsSync('${other}') && (clearInterval(looking), ${PASSES}), 10)
    setTimeout(() => process.exit(1), 120_000).unref()`
  const root = project(t, { a: meeting('a', 'b'), b: meeting('b', 'a') })
  t.match(await output({ root, suites: ['unit'], demandsAll: true }), /\n2 passed 0 failed/)
})

t.test(
  'a file that cannot run is named before and after the others, and fails only if all is demanded',
  PATIENT,
  async (t) => {
    const root = project(t, { plain: PASSES, release: `// Needs: sh, git\n${printing('not ok 1\n1..1')}` })
    const leftOut = '\n# left out: 1 of 2 files, because git is not installed\nrelease\n'
    const lenient = await output({ root, suites: ['unit'], demandsAll: false })
    t.equal(lenient.replace(/^ok .*/m, 'ok'), `${leftOut}ok\n${leftOut}1 passed 0 failed 1 skipped\n`)
    t.match(await output({ root, suites: ['unit'], demandsAll: true }), /\n1 passed 1 failed 0 skipped\n$/)
  },
)

t.test('each suite has its files, and the soak starts with the simulated ones and then the longest', async (t) => {
  const root = project(t, {
    'api/plain': '',
    'api/seeds': IMPORTS_SOAK,
    'e2e/plain': "import '../support/network.ts'\nenterOwnNetwork()",
    'e2e/further': IMPORTS_SOAK,
    'soak/alone': '// It measures.\n// Runs alone: it fills the disk.\n',
    'soak/sim-cases': '',
    'soak/long': '',
    'release-check/packages': IMPORTS_SOAK,
  })
  write(root, { 'test/support/network.ts': '// Needs: namespaces, ip\n' })
  const names = (files: readonly TestFile[]) => files.map(({ source }) => source.slice(5, -8)).join(' ')
  t.equal(names(testFiles(root, ['unit', 'e2e'])), 'api/plain api/seeds e2e/further e2e/plain')
  t.equal(names(testFiles(root, ['release-check'])), 'release-check/packages')
  t.same(
    testFiles(root, ['e2e']).map(({ needs }) => needs),
    [[LAB], ['namespaces', 'ip']],
  )
  const timeMs = ({ source }: TestFile) => (/long|alone/.test(source) ? 600_000 : undefined)
  t.equal(
    names(inOrder(testFiles(root, ['soak']), true, timeMs)),
    'soak/sim-cases api/seeds soak/long e2e/further soak/alone',
  )
})

t.test('the gate runs only its files of both long suites, and their passes count for those', PATIENT, async (t) => {
  const root = project(t, { 'soak/volumes/ledger': PASSES, 'soak/other': PASSES, 'release-check/packages': PASSES })
  const passing = async (suite: 'gate' | 'soak') =>
    (await output({ root, suites: [suite], demandsAll: true })).match(/(?<=^ok +build\/test\/)[^.]+/gm)?.toSorted()
  t.same(await passing('gate'), ['release-check/packages', 'soak/volumes/ledger'])
  t.same(await passing('soak'), ['soak/other'])
  t.same(
    testFiles(projectRoot, ['gate']).map(shortName),
    Object.values(GATE).flat().toSorted(),
    'each file of its list exists',
  )
})

t.test('the parts of a suite have each file once', PATIENT, async (t) => {
  const root = project(t, { a: PASSES, b: PASSES, c: PASSES })
  const passing = async (part: string) =>
    (await output({ root, suites: ['unit'], demandsAll: true, part: parsePart(part) }))
      .match(/(?<=^ok +build\/test\/)\w/gm)
      ?.toSorted()
  t.same([await passing('1/2'), await passing('2/2')], [['a', 'c'], ['b']])
  t.same(['3/2', '0/2', '2', '1/100', '1/2 '].filter(parsePart), [])
})

t.test('make test starts unit files between the labs, and ends with unit files', async (t) => {
  const order = ['e2e/a', 'sim/long', 'e2e/b', 'e2e/c', 'api/a', 'api/b', 'api/c']
  const files = testFiles(project(t, Object.fromEntries(order.map((name) => [name, '']))), ['unit', 'e2e'])
  t.same(inOrder(files, false, () => undefined).map(shortName), order)
})

t.test('without recorded times, the longest lab starts first', async (t) => {
  const files = testFiles(project(t, { 'e2e/api': '', 'e2e/volumes': '' }), ['e2e'])
  t.same(inOrder(files, false, () => undefined).map(shortName), ['e2e/volumes', 'e2e/api'])
})

t.test('make quick takes the fast files, the changed ones, and a few that import a changed file', async (t) => {
  const imports = "import { rule } from '../../src/rule.ts'"
  const users = Object.fromEntries([...'abcdefghijk'].map((letter) => [`cli/${letter}`, imports]))
  const slow = { 'e2e/lab': imports, 'sim/run': imports }
  const root = project(t, { 'api/fast': '', 'cli/other': '', 'worker/edited': '', ...slow, ...users })
  const chosen = (...changed: string[]) => {
    const { files, leftOut } = quickFiles(root, changed)
    return [files.map(({ source }) => source.replace(/.*\/|\..*/g, '')).join(' '), leftOut]
  }
  t.same(chosen(), ['fast', 0])
  t.same(chosen('src/rule.ts', 'test/worker/edited.test.ts'), ['fast edited a b c d e f g h i', 2])
  t.same(
    FAST.filter((path) => !existsSync(join(projectRoot, path))),
    [],
    'the fast files exist',
  )
})

t.test('the pool fills its places, lends a lab to one file at a time, and leaves a file alone that asks', async (t) => {
  const files = 'shared1 shared-fails shared3 shared4 own1 shared5 shared6 alone own2 own3'.split(' ').map(
    (source): TestFile => ({
      source,
      folder: 'soak',
      needs: [],
      sharesLab: source.startsWith('shared'),
      runsAlone: source === 'alone',
      sharesProcess: false,
    }),
  )
  const running = new Set<string>()
  const labs = new Map<string, 'idle' | 'lent' | 'spoilt' | 'down'>()
  const beside = new Map<string, readonly string[]>()
  await pool(files, {
    jobs: 4,
    signal: new AbortController().signal,
    startLab: async () => {
      const dir = `lab${labs.size}`
      labs.set(dir, 'idle')
      return { dir, down: async () => void labs.set(dir, 'down') }
    },
    run: async ({ source, sharesLab }, turn) => {
      running.add(source)
      const dir = sharesLab ? (await turn.lab()).dir : undefined
      if (dir) t.equal(labs.get(dir), 'idle', `the lab of ${source}`)
      if (dir) labs.set(dir, 'lent')
      await setImmediate()
      beside.set(source, [...running])
      running.delete(source)
      if (dir) labs.set(dir, source === 'shared-fails' ? 'spoilt' : 'idle')
      return source !== 'shared-fails'
    },
  })
  t.equal(beside.size, files.length)
  t.same(beside.values().next().value, ['shared1', 'shared-fails', 'shared3', 'own1'])
  t.equal(Math.max(...[...beside.values()].map((names) => names.length)), 4)
  t.same(
    [...beside.values()].filter((names) => names.includes('alone')),
    [['alone']],
  )
  t.same([...labs.values()], ['down', 'down', 'down', 'down'])
})

t.test('only a change of what a file runs voids its pass', async (t) => {
  const program = (commit: string, code: string) => `#!node\nconst SWARMCTL_BUILD = "${commit}";\n${code}`
  const files = {
    'dist/swarmd.mjs': program('a', 'code'),
    'docs/guides/a.md': '',
    'lab/host-init.sh': '',
    'test/soak/helper.sh': '',
    'build/src/api/rule.js': "export const help = 'see docs/guides/a.md'",
    'build/src/cli/main.js': '',
    'build/test/support/writers.js':
      "// see docs/guides/a.md\nrun(['test/soak/helper.sh'], new URL('load.js', import.meta.url))",
    'build/test/support/load.js': '',
  }
  const root = project(t, {
    'soak/hosts': "import '../support/writers.js'",
    'soak/sim-cases': "import { help } from '../../src/api/rule.js'",
  })
  const tests = testFiles(write(root, files), ['soak'])
  const voidedBy = (path: string, text?: string): string => {
    const before = tests.map(inputHasher(root))
    write(root, { [path]: text ?? `${readFileSync(join(root, path), 'utf8')}\nmore()` })
    const after = tests.map(inputHasher(root))
    return tests.flatMap(({ source }, at) => (before[at] === after[at] ? [] : source.slice(10, -8))).join()
  }
  t.equal(voidedBy('dist/swarmd.mjs', program('b', 'code')), '', 'another commit')
  t.notSame(tests.map(inputHasher(root, { SEED: '7' })), tests.map(inputHasher(root, {})), 'another seed')
  const expected = {
    'docs/guides/a.md': '',
    'build/src/cli/main.js': '',
    'build/src/api/rule.js': 'sim-cases',
    'build/test/soak/sim-cases.test.js': 'sim-cases',
    'dist/swarmd.mjs': 'hosts',
    'lab/host-init.sh': 'hosts',
    'test/soak/helper.sh': 'hosts',
    'build/test/support/writers.js': 'hosts',
    'build/test/support/load.js': 'hosts',
  }
  t.same(Object.fromEntries(Object.keys(expected).map((path) => [path, voidedBy(path)])), expected)
})

t.test('a pass does not count for the gate if a variable has changed what the file does', async (t) => {
  const harmless = ['PATH', 'TERM', 'SWARMCTL_E2E_NAME', 'SWARMCTL_E2E_LAB', 'SCREENS', 'PICTURES', 'FIGURES']
  const ofContainers = ['PORT', 'BROKEN', 'HOSTNAME']
  const read = testFiles(projectRoot, ['soak', 'release-check'])
    .filter(({ folder }) => folder !== 'unit')
    .flatMap(
      ({ source }) =>
        readFileSync(join(projectRoot, source), 'utf8').match(/process\.env\.\w+|\{.*\} = process\.env/g) ?? [],
    )
    .flatMap((text) => text.match(/\b[A-Z][A-Z0-9_]+\b/g) ?? [])
  t.ok(read.includes('ONLY'))
  t.same(
    [...new Set(read)].filter((name) => ![...VARIABLES, ...harmless, ...ofContainers].includes(name)),
    [],
  )
})
