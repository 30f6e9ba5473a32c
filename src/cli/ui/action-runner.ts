// Executes the web page's actions. Each runs as a swarmctl process, so it behaves like the same command in a terminal.

import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { LIMITS } from '../../api/limits.ts'
import { argumentsOf, type PageAction } from '../../api/page/actions.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment } from '../line/flags.ts'
import type { PageSocket } from './page-socket.ts'
import { COMPOSE_FILE, requireSelfContained } from './self-contained.ts'

export interface ActionRunnerOptions {
  /** swarmctl with its global flags */
  readonly program: readonly string[]
  readonly environment: Environment
  /** a folder that only the user can read */
  readonly folder: string
}

type FileAction = Extract<PageAction, { readonly file: string }>

/** The exit code that a shell reports for a command that Ctrl-C has ended. */
const INTERRUPTED = 130

export class ActionRunner {
  readonly #options: ActionRunnerOptions
  /** the contents of the newest plan files, by a digest of the page's action; a `deploy` action applies the plan that was stored for it */
  readonly #plans = new Map<string, Buffer>()
  #running = 0

  constructor(options: ActionRunnerOptions) {
    // COMPOSE_PROFILES is removed, because it would select services of a file without the user seeing it.
    const { COMPOSE_PROFILES: _profiles, ...environment } = options.environment
    this.#options = { ...options, environment }
  }

  /** @returns the command's exit code */
  async run(action: PageAction, socket: PageSocket): Promise<number> {
    if (this.#running >= LIMITS.pageActions)
      throw new CliError(`${LIMITS.pageActions} actions run already: wait until one has ended`)
    const folder = mkdtempSync(join(this.#options.folder, 'act-'))
    this.#running++
    try {
      return await ('file' in action ? this.#withFile(action, folder, socket) : this.#command(action, folder, socket))
    } finally {
      this.#running--
      rmSync(folder, { recursive: true, force: true })
    }
  }

  async #withFile(action: FileAction, folder: string, socket: PageSocket): Promise<number> {
    const key = createHash('sha256')
      .update(JSON.stringify([argumentsOf({ ...action, kind: 'plan' }), action.file]))
      .digest('hex')
    const planFile = join(folder, 'plan.json')
    requireSelfContained(action.file, { stack: action.stack, environment: this.#options.environment })
    writeFileSync(join(folder, COMPOSE_FILE), action.file)
    if (action.kind === 'deploy') {
      const plan = this.#plans.get(key)
      if (!plan) throw new CliError('there is no plan for this file: make the plan first')
      writeFileSync(planFile, plan)
      return await this.#command(action, folder, socket)
    }
    this.#plans.delete(key)
    const exitCode = await this.#command(action, folder, socket)
    if (exitCode !== INTERRUPTED && existsSync(planFile)) this.#plans.set(key, readFileSync(planFile))
    for (const old of [...this.#plans.keys()].slice(0, -LIMITS.pageActions)) this.#plans.delete(old)
    return exitCode
  }

  async #command(action: PageAction, cwd: string, socket: PageSocket): Promise<number> {
    const [program = '', ...words] = [...this.#options.program, ...argumentsOf(action)]
    const child = spawn(program, words, { cwd, env: this.#options.environment, stdio: ['ignore', 'pipe', 'pipe'] })
    socket.closed.addEventListener('abort', () => child.kill('SIGINT'))
    const relay = async (output: Readable): Promise<void> => {
      for await (const chunk of output) await socket.send(chunk as Buffer)
    }
    await Promise.all([once(child, 'close'), relay(child.stdout), relay(child.stderr)])
    return child.exitCode ?? INTERRUPTED
  }
}
