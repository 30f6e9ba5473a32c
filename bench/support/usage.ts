/** Reads what processes have used: processor time, memory and wake-ups. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { childrenOf } from '../../lab/processes.ts'
import { run } from '../../lab/run.ts'

/** Processor times in /proc are in ticks of 10 ms: USER_HZ is 100 on every Linux that runs containers. */
const MS_PER_TICK = 10

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

/**
 * Finds the host's processes with a command line that matches `program`. Processes in containers do not count, because
 * their pid namespace differs from that of the host's first process.
 */
export function pidsOf(initPid: number, program: RegExp): readonly number[] {
  const namespace = readlinkSync(`/proc/${initPid}/ns/pid`)
  const matches = (pid: number): boolean =>
    readlinkSync(`/proc/${pid}/ns/pid`) === namespace && program.test(readFileSync(`/proc/${pid}/cmdline`, 'utf8'))
  return readdirSync('/proc')
    .map(Number)
    .filter((pid) => pid > 0 && unlessEnded(() => matches(pid), false))
}

/** The pid by which a process knows itself: a host of the lab has pids of its own. */
export function ownPid(pid: number): number {
  return Number(/^NSpid:.*\s(\d+)$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])
}

/** The processes and their running children, such as the monitors and shells of swarmd-net. */
export function withChildren(pids: readonly number[]): readonly number[] {
  return [...new Set([...pids, ...pids.flatMap(childrenOf).map(({ pid }) => pid)])]
}

/**
 * Resident memory of several processes. Pages of files, such as the program itself, count only once, because processes
 * that run the same program share them.
 */
export function residentMiB(pids: readonly number[]): number {
  return privateMiB(pids) + fileMiB(pids)
}

/** The resident pages of files, of the process that has the most. */
export function fileMiB(pids: readonly number[]): number {
  return Math.max(...pids.map((pid) => statusField(`/proc/${pid}`, 'RssFile'))) / 1024
}

/** Resident memory without the pages of files, which the kernel can drop and read again. */
export function privateMiB(pids: readonly number[]): number {
  return sum(pids.flatMap((pid) => ['RssAnon', 'RssShmem'].map((name) => statusField(`/proc/${pid}`, name)))) / 1024
}

/** Processor time of the processes and of their children that have ended. */
export function cpuMs(pids: readonly number[]): number {
  const ticks = pids.flatMap((pid) => {
    const stat = unlessEnded(() => readFileSync(`/proc/${pid}/stat`, 'utf8'), '')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return fields.slice(11, 15).map(Number)
  })
  return sum(ticks) * MS_PER_TICK
}

export interface TimedRun {
  readonly stdout: string
  readonly elapsedMs: number
  /** the user and system time of the program and its children */
  readonly processorMs: number
  readonly stderr: string
}

/** @throws if the program fails */
export async function timedRun(argv: readonly string[], env: NodeJS.ProcessEnv): Promise<TimedRun> {
  const script = 'TIMEFORMAT="%3R %3U %3S"; time "$@"'
  const { code, stdout, stderr } = await run(['bash', '-c', script, 'bash', ...argv], { env: { ...env, LC_ALL: 'C' } })
  const times = /(\d+\.\d+) (\S+) (\S+)\n$/.exec(stderr)
  if (code !== 0 || !times) throw new Error(`${argv.join(' ')} failed: ${stderr}`)
  const [elapsedMs = 0, ...usedMs] = times.slice(1).map((seconds) => Number(seconds) * 1000)
  return { stdout, elapsedMs, processorMs: sum(usedMs), stderr: stderr.slice(0, times.index) }
}

/** Runs a program, and returns the user and system time of it and its children. @throws if it fails or warns */
export async function processorMs(argv: readonly string[], env: NodeJS.ProcessEnv): Promise<number> {
  const result = await timedRun(argv, env)
  if (result.stderr.trim() !== '') throw new Error(`${argv.join(' ')} has warned: ${result.stderr}`)
  return result.processorMs
}

/** How often the threads of the processes have gone to sleep, and so how often they were woken. */
export function wakeUps(pids: readonly number[]): number {
  const threads = pids.flatMap((pid) =>
    unlessEnded(() => readdirSync(`/proc/${pid}/task`), []).map((id) => `/proc/${pid}/task/${id}`),
  )
  return sum(threads.map((thread) => statusField(thread, 'voluntary_ctxt_switches')))
}

function statusField(folder: string, name: string): number {
  const status = unlessEnded(() => readFileSync(`${folder}/status`, 'utf8'), '')
  return Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0)
}

/** A process may end at any moment, and its files in /proc with it. */
function unlessEnded<T>(read: () => T, otherwise: T): T {
  try {
    return read()
  } catch {
    return otherwise
  }
}
