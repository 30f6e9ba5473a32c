/** Many workers in processes on the lab's client: see crowd-program.ts. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Lab } from '../../lab/lab.ts'
import { sum } from '../support/usage.ts'
import type { CrowdPlan, CrowdReport } from './crowd-program.ts'

const OWN_PROGRAM = fileURLToPath(new URL('crowd-program.js', import.meta.url))
const WORKERS_PER_PROCESS = 1_000
/** The garbage of a thousand workers would otherwise outlive V8's young generation. */
const FLAGS = ['--max-old-space-size=4096', '--max-semi-space-size=64']

/**
 * Real workers do not take a manager's processor. A leader with a fifth of a core would lose its leadership. Many kernels share the
 * processors among sessions first, and `nice` counts only within one.
 */
const BEHIND_MANAGERS = ['setsid', 'sh', '-c', 'echo 10 2>&- >/proc/self/autogroup; exec nice -n 10 "$@"', 'sh']

/** The programs leave out msgpackr's addon, whose texts keep their whole message in memory. */
const AS_BUNDLED = { MSGPACKR_NATIVE_ACCELERATION_DISABLED: 'true' }

interface CrowdOptions extends CrowdPlan {
  /** For a small crowd in a test: with a low priority on a busy machine, it cannot even connect in time. */
  readonly hasNormalPriority?: boolean
}

export class Crowd {
  readonly #children: ChildProcess[] = []
  readonly #ends: readonly Promise<unknown>[]

  constructor(lab: Lab, plan: CrowdOptions, env: Readonly<Record<string, string>> = {}, program: string = OWN_PROGRAM) {
    for (let done = 0; done < plan.workers; done += WORKERS_PER_PROCESS) {
      const part = { ...plan, first: plan.first + done, workers: Math.min(WORKERS_PER_PROCESS, plan.workers - done) }
      const [command = '', ...args] = lab.clientArgv([
        ...(plan.hasNormalPriority ? ['setsid'] : BEHIND_MANAGERS),
        process.execPath,
        ...FLAGS,
        program,
        JSON.stringify(part),
      ])
      this.#children.push(
        spawn(command, args, {
          env: { ...process.env, ...AS_BUNDLED, ...env },
          stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
        }),
      )
    }
    this.#ends = this.#children.map((child) => once(child, 'exit'))
  }

  get pids(): readonly number[] {
    return this.#children.flatMap(({ pid }) => pid ?? [])
  }

  /** Rejects when a process ends. */
  async failure(): Promise<never> {
    await Promise.race(this.#ends)
    throw new Error('a process with simulated workers has ended')
  }

  /** Does not resolve if a process ends: see `failure`. */
  async report(): Promise<CrowdReport> {
    const reports = await Promise.all(
      this.#children.map(async (child) => {
        child.send('report', () => {})
        const [report] = await once(child, 'message')
        return report as CrowdReport
      }),
    )
    return {
      sessions: reports.flatMap(({ sessions }) => sessions),
      completeSets: sum(reports.map(({ completeSets }) => completeSets)),
      runningContainers: sum(reports.map(({ runningContainers }) => runningContainers)),
      heartbeatMs: Math.max(...reports.map(({ heartbeatMs }) => heartbeatMs)),
    }
  }

  /** The workers fall silent and their connections stay open, as after a power loss. */
  silence(): void {
    for (const child of this.#children) child.kill('SIGSTOP')
  }

  resume(): void {
    for (const child of this.#children) child.kill('SIGCONT')
  }

  async close(): Promise<void> {
    for (const child of this.#children) child.kill('SIGKILL')
    await Promise.all(this.#ends)
  }
}
