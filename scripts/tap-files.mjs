// Runs test files as separate programs that print TAP. Prints one line for each file, the details of failures, and "N passed, N failed"
// as the last line. If scripts/test.mjs runs it, the numbers go to the file in SWARMCTL_TEST_COUNTS, because it adds up several runs.
// Each file that passes is appended to the file in SWARMCTL_TEST_PASSED at once, so that an interrupted run can continue.
// `tap run` is not used: every Node.js program that a test starts would load its hooks and take three times as long to start.
//   tap-files.mjs [--jobs=N] [--timeout=SECONDS] FILE...
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { Parser } from 'tap-parser'
import { NO_COUNTS, summary } from './test-counts.mjs'

const KILL_MS = 5_000
/** One more than there are cores, because tests also wait for timers and disks. */
const JOBS = Math.min(availableParallelism() + 1, 8)

const { values, positionals: files } = parseArgs({
  allowPositionals: true,
  options: { jobs: { type: 'string', default: String(JOBS) }, timeout: { type: 'string', default: '900' } },
})
const timeoutMs = Number(values.timeout) * 1_000
// A test that runs tests itself must not add their files to the record.
const { SWARMCTL_TEST_PASSED: passedFile, ...environment } = process.env
const sum = { ...NO_COUNTS }
const times = []
const running = new Set()
let stopped = false
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.on(signal, () => {
    stopped = true
    for (const child of running) child.kill(signal)
  })
}

const waiting = [...files]
await Promise.all(
  Array.from({ length: Number(values.jobs) }, async () => {
    for (let file = waiting.shift(); file && !stopped; file = waiting.shift()) await runFile(file)
  }),
)
if (stopped) sum.failed ||= 1
const counts = process.env.SWARMCTL_TEST_COUNTS
if (counts) writeFileSync(counts, JSON.stringify({ ...sum, times }))
else console.log(summary(sum))
process.exit(sum.failed === 0 ? 0 : 1)

async function runFile(file) {
  const startMs = performance.now()
  const failures = []
  const parser = new Parser()
  watch(parser, file, failures)
  parser.on('child', () => sum.cases++)
  const child = spawn(process.execPath, [file], {
    env: { ...environment, TAP_TIMEOUT: values.timeout },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  running.add(child)
  let late = false
  const end = setTimeout(() => {
    late = true
    child.kill('SIGTERM') // on SIGTERM, tap prints what the test was waiting for
    setTimeout(() => child.kill('SIGKILL'), KILL_MS).unref()
  }, timeoutMs + KILL_MS)
  child.stdout.pipe(parser, { end: false })
  const ended = once(parser, 'complete')
  const closed = once(child, 'close')
  const [code, signal] = await once(child, 'exit')
  clearTimeout(end)
  running.delete(child)
  // The pipe may still contain the last lines, but children of the test may keep it open for ever.
  const held = setTimeout(() => child.stdout.destroy(), KILL_MS)
  await closed
  clearTimeout(held)
  parser.end()
  const [results] = await ended
  if (failures.length === 0 && (late || code !== 0 || !results.ok)) {
    const reason = late ? `no end within ${values.timeout} s` : `it ended with ${signal ?? `exit code ${code}`}`
    failures.push(`not ok ${file}: ${reason}\n`)
    sum.failed++
  }
  if (failures.length === 0 && results.plan.skipAll) {
    sum.skipped++
    console.log(`skip ${file}: ${results.plan.skipReason}`)
    return
  }
  const tookMs = Math.round(performance.now() - startMs)
  times.push([file, tookMs])
  if (passedFile && failures.length === 0 && !stopped) appendFileSync(passedFile, `${file}\n`)
  console.log(`${failures.length === 0 ? 'ok  ' : 'FAIL'} ${file} ${tookMs} ms`)
  for (const failure of failures) console.log(`\n${withSourcePlaces(failure)}`)
}

/** Names places in the sources instead of those in build/. With --enable-source-maps, each test would read hundreds of maps at its start. */
function withSourcePlaces(text) {
  return text.replace(/build\/([\w./-]+)\.js:(\d+):(\d+)/g, (place, path, line, column) => {
    const file = `build/${path}.js.map`
    if (!existsSync(file)) return place
    const found = new SourceMap(JSON.parse(readFileSync(file, 'utf8'))).findOrigin(Number(line), Number(column))
    return found.lineNumber ? `${path}.ts:${found.lineNumber}:${found.columnNumber}` : place
  })
}

/** Counts the assertions of a parser and its subtests. */
function watch(parser, name, failures) {
  const groups = new Map() // names of subtests: their own result line only sums up their assertions
  parser.on('child', (child) => {
    groups.set(child.name, child)
    watch(child, `${name} > ${child.name}`, failures)
  })
  parser.on('assert', (a) => {
    const group = groups.get(a.name)
    groups.delete(a.name)
    if (a.skip || a.todo) sum.skipped++
    else if (!group && a.ok) sum.passed++
    else if (!a.ok && (!group || group.ok || group.count === 0)) {
      sum.failed++
      const { diff, source, at, ...rest } = a.diag ?? {}
      const where = at ? ` (${at.fileName}:${at.lineNumber}:${at.columnNumber})` : ''
      failures.push(`not ok ${name} > ${a.name}${where}\n${diff ?? `${JSON.stringify(rest, null, 2)}\n`}`)
    }
  })
}
