/**
 * Runs one test file with tap's `t.spawn`, and counts its results. tap would load its coverage hooks into the file and into every Node.js
 * program that the file starts; the command line here removes them.
 */
import type { ChildProcess, SpawnOptions } from 'node:child_process'
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Test } from 'tap'
import type { Parser, Result } from 'tap-parser'

export interface Counts {
  cases: number
  passed: number
  failed: number
  skipped: number
}

export interface Outcome {
  /** `skipped`: it has skipped a case, or asserted nothing */
  readonly kind: 'passed' | 'failed' | 'skipped'
  readonly counts: Readonly<Counts>
  readonly failures: readonly string[]
  /** what it has skipped, and why */
  readonly skips: readonly string[]
  /** the end of what it has printed */
  readonly output: string
  /** the same for its standard error */
  readonly errors: string
  readonly wallMs: number
  /** with the programs whose end it has waited for, which leaves out a lab's daemons */
  readonly cpuMs: number | undefined
}

export interface FileRun {
  readonly root: string
  readonly built: string
  /** further files for the same process */
  readonly followers: readonly string[]
  readonly node: string
  readonly env: NodeJS.ProcessEnv
  /** whether tap follows each promise, so that a test with an uncaught error still removes its lab */
  readonly isTraced: boolean
  readonly limitMs: number
  readonly signal: AbortSignal
}

/** At the limit, the file itself says what it was waiting for, and cleans up. It is killed this much later. */
const GRACE_MS = 15_000
/** Programs that the file has detached may keep its output open for ever. */
const OUTPUT_MS = 5_000
const OUTPUT_BYTES_MAX = 4 * 1024 ** 2
const RESOLVE_BUILT = new URL('../../../scripts/resolve-built.mjs', import.meta.url)
const UNTRACED = new URL('./untraced-file.js', import.meta.url)
const RUN_GROUP = fileURLToPath(new URL('./run-group.js', import.meta.url))
const TIMED = '"$@" 3>&-; code=$?; LC_ALL=C; times >&3; exit $code'

export async function runFile(parent: Test, run: FileRun): Promise<Outcome> {
  const { root, built, followers, node, env, isTraced, limitMs, signal } = run
  const startMs = performance.now()
  const found: Findings = { counts: { cases: 0, passed: 0, failed: 0, skipped: 0 }, failures: [], skips: [] }
  const withoutHooks = env.NODE_OPTIONS ? [`NODE_OPTIONS=${env.NODE_OPTIONS}`] : ['-u', 'NODE_OPTIONS']
  const flags = [RESOLVE_BUILT, ...(isTraced ? [] : [UNTRACED])].map(({ href }) => `--import=${href}`)
  const output: Buffer[] = []
  // With a pipe, a program that the file has detached would keep the runner waiting.
  const errorsPath = join(mkdtempSync(join(tmpdir(), 'errors-')), 'text')
  const errorsFile = openSync(errorsPath, 'a')
  let times = ''
  let end = 'no start'
  const isGroup = followers.length > 0
  let current = built
  const countCases = (file: Parser): unknown => file.on('child', () => found.counts.cases++)
  const watchFile = (file: Parser): void => {
    current = file.name
    countCases(file)
    const before = countOf(found)
    file.once('complete', ({ plan }) => plan.skipReason || skipIfEmpty(found, file.name, before, undefined))
  }
  parent.once('subtestAdd', (file) => {
    watch(file.parser, isGroup ? '' : built, found)
    if (isGroup) file.parser.on('child', watchFile)
    else countCases(file.parser)
    file.once('preprocess', (options: SpawnOptions) => {
      Object.assign(options, { detached: true, stdio: ['ignore', 'pipe', errorsFile, 'pipe'] })
    })
    file.once('process', (child: ChildProcess) => {
      const kill = (): void => killGroup(child)
      signal.addEventListener('abort', kill)
      child.stdout?.on('data', (chunk: Buffer) => output.push(chunk))
      child.stdio[3]?.on('data', (chunk: Buffer) => {
        times += chunk.toString()
      })
      child.once('exit', (code, killedBy) => {
        end = killedBy === 'SIGALRM' ? `no end within ${limitMs / 1_000} s` : (killedBy ?? `exit code ${code}`)
        signal.removeEventListener('abort', kill)
        kill()
        const held = setTimeout(() => {
          file.parser.end()
          child.stdout?.destroy()
        }, OUTPUT_MS)
        child.once('close', () => clearTimeout(held))
      })
    })
  })
  const files = isGroup ? [RUN_GROUP, built, ...followers] : [built]
  const results = await parent.spawn('bash', ['-c', TIMED, 'bash', 'env', ...withoutHooks, node, ...flags, ...files], {
    name: built,
    cwd: root,
    env: { ...env, TAP_TIMEOUT: String(limitMs / 1_000) },
    timeout: limitMs + GRACE_MS,
    silent: true, // runs in the background, unless `buffered` is given too
  })
  closeSync(errorsFile)
  const errors = readFileSync(errorsPath).subarray(-OUTPUT_BYTES_MAX).toString()
  rmSync(dirname(errorsPath), { recursive: true })
  const { counts, failures, skips } = found
  if (failures.length === 0 && (end !== 'exit code 0' || !results?.ok)) {
    failures.push(`not ok ${current}: it ended with ${end}\n`)
    counts.failed++
  }
  skipIfEmpty(found, built, 0, results?.plan.skipReason)
  return {
    kind: failures.length > 0 ? 'failed' : skips.length > 0 ? 'skipped' : 'passed',
    counts,
    failures: failures.map((failure) => withSourcePlaces(root, failure)),
    skips,
    output: Buffer.concat(output).subarray(-OUTPUT_BYTES_MAX).toString(),
    errors,
    wallMs: Math.round(performance.now() - startMs),
    cpuMs: times === '' ? undefined : sumOfTimes(times),
  }
}

interface Findings {
  readonly counts: Counts
  readonly failures: string[]
  readonly skips: string[]
}

function countOf({ counts, failures, skips }: Findings): number {
  return failures.length + skips.length + counts.passed
}

function skipIfEmpty(found: Findings, built: string, countBefore: number, reason: string | undefined): void {
  if (countOf(found) > countBefore) return
  found.skips.push(`${built}: ${reason || 'it asserts nothing'}`)
  found.counts.skipped++
}

/** Counts the assertions of a parser and its subtests. */
function watch(parser: Parser, name: string, found: Findings): void {
  const within = (part: string): string => (name ? `${name} > ${part}` : part)
  const groups = new Map<string, Parser>() // the result line of a subtest only sums up its assertions
  parser.on('child', (child: Parser) => {
    groups.set(child.name, child)
    watch(child, within(child.name), found)
  })
  parser.on('assert', (result: Result) => {
    const group = groups.get(result.name)
    groups.delete(result.name)
    if (result.skip || result.todo) {
      found.counts.skipped++
      found.skips.push(`${within(result.name)}${typeof result.skip === 'string' ? `: ${result.skip}` : ''}`)
    } else if (!group && result.ok) found.counts.passed++
    else if (!result.ok && (!group || group.ok || group.count === 0)) {
      found.counts.failed++
      const { diff, source: _source, at, ...rest } = result.diag ?? {}
      const where = at?.fileName ? ` (${at.fileName}:${at.lineNumber}:${at.columnNumber})` : ''
      found.failures.push(`not ok ${within(result.name)}${where}\n${diff ?? `${JSON.stringify(rest, null, 2)}\n`}`)
    }
  })
}

function killGroup({ pid }: ChildProcess): void {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL')
  } catch {
    // no process of the group is left
  }
}

/** The shell's `times` prints four times like `1m2.345s`. */
function sumOfTimes(text: string): number {
  const seconds = [...text.matchAll(/(\d+)m([\d.]+)s/g)].map(([, minutes, rest]) => Number(minutes) * 60 + Number(rest))
  return Math.round(seconds.reduce((sum, part) => sum + part, 0) * 1_000)
}

/** Names places in the sources instead of those in build/. With --enable-source-maps, each test would read hundreds of maps at its start. */
function withSourcePlaces(root: string, text: string): string {
  return text.replace(/build\/([\w./-]+)\.js:(\d+):(\d+)/g, (place, path: string, line: string, column: string) => {
    const file = join(root, `build/${path}.js.map`)
    if (!existsSync(file)) return place
    const found = new SourceMap(JSON.parse(readFileSync(file, 'utf8'))).findOrigin(Number(line), Number(column))
    return 'lineNumber' in found ? `${path}.ts:${found.lineNumber}:${found.columnNumber}` : place
  })
}
