// Runs restic once. It dies with swarmd, gives way to services, and is stopped if its store hangs or keeps failing.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { readdir, readFile } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { finished, type Readable, type Writable } from 'node:stream'
import { withOrdinaryShare } from '../../lib/process/ordinary-share.ts'
import { realClock } from '../../lib/time/awake-clock.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { type View, viewArguments } from '../volumes/mounted-view.ts'
import { RefusedLabels } from './refused-labels.ts'
import { isHopeless, type ResticEnd, reportedError, unwrapped } from './restic-failure.ts'

export interface ResticRun {
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly cwd?: string | undefined
  /** mounts that restic alone sees */
  readonly view?: View | undefined
  /** lets `restic backup` go on after a file that it cannot read */
  readonly allowsGaps?: boolean | undefined
  /** restic sees its end only if it is complete */
  readonly input?: Readable | undefined
  /** gets the standard output, and stays open; otherwise `onLine` gets it */
  readonly output?: Writable | undefined
  readonly onLine?: ((line: string) => void) | undefined
  /** gets the bytes that restic has written so far, each second */
  readonly onWritten?: ((bytes: number) => void) | undefined
  /** Whether this line of restic's standard error shows that it has nothing useful left to do. It is then killed. */
  readonly isOver?: ((line: string) => boolean) | undefined
  /** gets each line of the standard error, of which `ResticEnd` keeps only a few */
  readonly onComplaint?: ((line: string) => void) | undefined
  /** Lets restic go on after a damaged file. restic 0.14 tries each for about a minute. */
  readonly passesDamage?: boolean | undefined
  /** how long restic may make no progress */
  readonly timeoutMs: number
}

/** Time to remove its lock after SIGINT. */
const STOP_MS = 5_000
const WATCH_EVERY_MS = 1_000
/** Less than this is only restic's own status lines and timers. */
const PROGRESS = { bytes: 64 * 1024, cpuTicks: 100 }
const MAX_COMPLAINTS = 40
const MAX_LINE_LENGTH = 1_000
/** Go collects garbage harder near the limit, which is soft: the index of a large repository can exceed it. */
const MEMORY = { GOMEMLIMIT: '256MiB' }

/** Resolves when restic has ended, also with a failure. @throws the signal's reason, or the error of `input` or `onLine` */
export async function runRestic(run: ResticRun, clock: Clock, signal: AbortSignal): Promise<ResticEnd> {
  signal.throwIfAborted()
  const { input, output, onLine = () => {} } = run
  // The end of swarmd closes the pipe. restic must then not go on, or it would store the truncated input as a snapshot.
  const launcher = ['--pdeathsig', input ? 'KILL' : 'INT']
  const polite = ['nice', '-n', '10', 'ionice', '-t', '-c', '2', '-n', '7']
  const env = { PATH: process.env.PATH, LC_ALL: 'C', TZ: 'UTC', ...MEMORY, ...run.env }
  const view = run.view ? ['unshare', ...viewArguments(run.view)] : []
  const child = spawn('setpriv', [...launcher, ...withOrdinaryShare([...polite, ...view, 'restic', ...run.args])], {
    env,
    cwd: run.cwd,
    detached: true,
  })
  const ended = new AbortController()
  const complaints: string[] = []
  let stoppedFor: ResticEnd['stoppedFor']
  let thrown: { readonly error: unknown } | undefined
  const stop = (): void => void interrupt(child, clock, ended.signal)
  const fail = (error: unknown): void => {
    thrown ??= { error }
    stop()
  }
  const giveUp = (why: ResticEnd['stoppedFor']): void => {
    stoppedFor ??= why
    stop()
  }
  const complain = (line: string): void => {
    if (stoppedFor) return // the rest only tells of the interruption
    complaints.push(...unwrapped(line).map((text) => text.slice(0, MAX_LINE_LENGTH)))
    complaints.splice(1, complaints.length - MAX_COMPLAINTS)
    run.onComplaint?.(line)
    if (run.isOver?.(line)) child.kill('SIGKILL')
    else if (isHopeless(line, run.timeoutMs, run.passesDamage)) giveUp('retries')
    else if (run.args[0] === 'backup' && !run.allowsGaps && reportedError(line) !== undefined) giveUp('unreadable')
  }
  for (const stream of child.stdio) stream?.on('error', () => {}) // the exit code tells of the failure
  const labels = new RefusedLabels(complain)
  createInterface({ input: child.stderr }).on('line', (line) => labels.take(line))
  if (output) child.stdout.pipe(output, { end: false })
  else
    createInterface({ input: child.stdout }).on('line', (line) => {
      try {
        onLine(line)
      } catch (error) {
        fail(error)
      }
    })
  if (input) {
    input.pipe(child.stdin)
    finished(input, { writable: false }, (error) => error && fail(error))
  } else child.stdin.end()
  signal.addEventListener('abort', stop, { signal: ended.signal })
  const isWaitingForUs = (): boolean =>
    output?.writableNeedDrain === true ||
    (input !== undefined && !input.readableEnded && !child.stdin.writableNeedDrain)
  void untilStalled(child, isWaitingForUs, run, clock, ended.signal).then((is) => is && giveUp('silence'))
  const code = await new Promise<number | null>((resolve, reject) =>
    child.once('error', reject).once('close', resolve),
  ).finally(() => ended.abort())
  labels.flush()
  signal.throwIfAborted()
  if (thrown) throw thrown.error
  return { code: labels.areOnlyErrors ? 0 : code, complaints, stoppedFor }
}

async function interrupt(child: ChildProcessWithoutNullStreams, clock: Clock, ended: AbortSignal): Promise<void> {
  if (child.killed || ended.aborted) return
  child.kill('SIGINT')
  child.stdout.unpipe().resume()
  await sleep(realClock(clock), STOP_MS, ended)
  if (ended.aborted || child.pid === undefined) return
  try {
    process.kill(-child.pid, 'SIGKILL')
  } catch {
    // It has just ended.
  }
  // ssh has a process group of its own, and may keep these open.
  for (const stream of child.stdio) stream?.destroy()
}

/** Resolves with true if the process has neither moved data nor computed for `timeoutMs`, and with false when it has ended. */
async function untilStalled(
  { pid }: ChildProcessWithoutNullStreams,
  isWaitingForUs: () => boolean,
  { timeoutMs, onWritten }: ResticRun,
  clock: Clock,
  ended: AbortSignal,
): Promise<boolean> {
  let last = { bytes: 0, cpuTicks: 0 }
  // Counting the looks instead of reading a clock leaves out the time in which the whole machine stood still.
  for (let idleMs = 0; idleMs < timeoutMs; idleMs += WATCH_EVERY_MS) {
    await sleep(realClock(clock), WATCH_EVERY_MS, ended)
    if (ended.aborted) return false
    const now = await workOf(pid)
    if (now) onWritten?.(now.writtenBytes)
    if (
      !now ||
      isWaitingForUs() ||
      now.bytes - last.bytes >= PROGRESS.bytes ||
      now.cpuTicks - last.cpuTicks >= PROGRESS.cpuTicks
    ) {
      last = now ?? last
      idleMs = -WATCH_EVERY_MS
    } else if (await wantsProcessor(pid)) idleMs -= WATCH_EVERY_MS
  }
  return true
}

/** On a busy machine, its low priority can keep restic from making progress. That is not the store's fault. */
async function wantsProcessor(pid: number | undefined): Promise<boolean> {
  const threads = await readdir(`/proc/${pid}/task`).catch(() => [])
  return (await Promise.all(threads.map((id) => statOf(`${pid}/task/${id}`)))).some(([state]) => state === 'R')
}

/** The fields of a process's `stat` from its state on; none if it has ended. */
async function statOf(path: string): Promise<readonly string[]> {
  const stat = await readFile(`/proc/${path}/stat`, 'utf8').catch(() => '')
  return stat === '' ? [] : stat.slice(stat.lastIndexOf(')') + 2).split(' ')
}

interface Work {
  /** read and written */
  readonly bytes: number
  readonly writtenBytes: number
  readonly cpuTicks: number
}

/** What a process has done so far; undefined if it has ended. */
async function workOf(pid: number | undefined): Promise<Work | undefined> {
  const io = await readFile(`/proc/${pid}/io`, 'utf8').catch(() => '')
  const fields = await statOf(String(pid))
  if (fields.length === 0) return undefined
  const [readBytes = 0, writtenBytes = 0] = [...io.matchAll(/^[rw]char: (\d+)/gm)].map(([, count]) => Number(count))
  return { bytes: readBytes + writtenBytes, writtenBytes, cpuTicks: Number(fields[11]) + Number(fields[12]) }
}
