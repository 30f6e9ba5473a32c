/** A process on the lab's client that runs many workers: see crowd-program.ts. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Lab } from '../lab/lab.ts'
import type { CrowdPlan, CrowdReport } from './crowd-program.ts'

const program = fileURLToPath(new URL('crowd-program.js', import.meta.url))

export class Crowd {
  readonly #child: ChildProcess
  readonly #ended: Promise<unknown>

  constructor(lab: Lab, plan: CrowdPlan) {
    const [command = '', ...args] = lab.clientArgv([process.execPath, program, JSON.stringify(plan)])
    // Its own session, as swarmd has: the kernel may share processor time by session.
    this.#child = spawn(command, args, { detached: true, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    this.#ended = once(this.#child, 'exit')
  }

  /** Rejects when the process ends. */
  async failure(): Promise<never> {
    await this.#ended
    throw new Error('a process with simulated workers has ended')
  }

  /** Does not resolve if the process ends: see `failure`. */
  async report(): Promise<CrowdReport> {
    this.#child.send('report', () => {})
    const [report] = await once(this.#child, 'message')
    return report as CrowdReport
  }

  /** The workers fall silent and their connections stay open, as after a power loss. */
  silence(): void {
    this.#child.kill('SIGSTOP')
  }

  async close(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#ended
  }
}
