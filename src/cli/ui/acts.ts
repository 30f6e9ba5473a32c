// Executes the page's acts. Each one is a process of swarmctl, so it does what the same command does in a terminal.

import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { LIMITS } from '../../api/limits.ts'
import { type Act, argumentsOf } from '../../api/page/acts.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment } from '../line/flag.ts'
import type { PageSocket } from './page-socket.ts'
import { COMPOSE_FILE, requireSelfContained } from './self-contained.ts'

export interface ActsOptions {
  /** swarmctl with its global flags */
  readonly program: readonly string[]
  readonly environment: Environment
  /** only the user can read it */
  readonly folder: string
}

type FileAct = Extract<Act, { readonly file: string }>

/** as a shell reports a command that Ctrl-C has ended */
const INTERRUPTED = 130

export class Acts {
  readonly #options: ActsOptions
  /** the newest plans, by the digest of their acts */
  readonly #plans = new Map<string, Buffer>()
  #running = 0

  constructor(options: ActsOptions) {
    // It would select services of a file without the user seeing it.
    const { COMPOSE_PROFILES: _profiles, ...environment } = options.environment
    this.#options = { ...options, environment }
  }

  /** @returns the command's exit code */
  async run(act: Act, socket: PageSocket): Promise<number> {
    if (this.#running >= LIMITS.pageActs)
      throw new CliError(`${LIMITS.pageActs} acts run already: wait until one has ended`)
    const folder = mkdtempSync(join(this.#options.folder, 'act-'))
    this.#running++
    try {
      return await ('file' in act ? this.#withFile(act, folder, socket) : this.#command(act, folder, socket))
    } finally {
      this.#running--
      rmSync(folder, { recursive: true, force: true })
    }
  }

  async #withFile(act: FileAct, folder: string, socket: PageSocket): Promise<number> {
    const key = createHash('sha256')
      .update(JSON.stringify([argumentsOf({ ...act, kind: 'plan' }), act.file]))
      .digest('hex')
    const planFile = join(folder, 'plan.json')
    requireSelfContained(act.file, { stack: act.stack, environment: this.#options.environment })
    writeFileSync(join(folder, COMPOSE_FILE), act.file)
    if (act.kind === 'deploy') {
      const plan = this.#plans.get(key)
      if (!plan) throw new CliError('there is no plan for this file: make the plan first')
      writeFileSync(planFile, plan)
      return await this.#command(act, folder, socket)
    }
    this.#plans.delete(key)
    const exitCode = await this.#command(act, folder, socket)
    if (exitCode !== INTERRUPTED && existsSync(planFile)) this.#plans.set(key, readFileSync(planFile))
    for (const old of [...this.#plans.keys()].slice(0, -LIMITS.pageActs)) this.#plans.delete(old)
    return exitCode
  }

  async #command(act: Act, cwd: string, socket: PageSocket): Promise<number> {
    const [program = '', ...words] = [...this.#options.program, ...argumentsOf(act)]
    const child = spawn(program, words, { cwd, env: this.#options.environment, stdio: ['ignore', 'pipe', 'pipe'] })
    socket.closed.addEventListener('abort', () => child.kill('SIGINT'))
    const relay = async (output: Readable): Promise<void> => {
      for await (const chunk of output) await socket.send(chunk as Buffer)
    }
    await Promise.all([once(child, 'close'), relay(child.stdout), relay(child.stderr)])
    return child.exitCode ?? INTERRUPTED
  }
}
