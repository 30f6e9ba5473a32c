// Executes the web page's actions. Each runs as a swarmctl process, so it behaves like the same command in a terminal.
// A command that changes something runs to its end without its dialog, because only the command knows when it has sent the change.

import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { LIMITS } from '../../api/limits.ts'
import { argumentsOf, onlyReads, type PageAction } from '../../api/page/actions.ts'
import type { StreamEnd } from '../../api/page/protocol.ts'
import { errorMessage } from '../../lib/errors.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment } from '../line/flags.ts'
import { INTERRUPTED_EXIT_CODE } from '../line/interruption.ts'
import type { PageSocket } from './page-socket.ts'
import { COMPOSE_FILE, requireSelfContained } from './self-contained.ts'
import { UnseenFailures } from './unseen-failures.ts'

export interface ActionRunnerOptions {
  /** swarmctl with its global flags */
  readonly program: readonly string[]
  readonly environment: Environment
  /** a folder that only the user can read */
  readonly folder: string
  /** gets the failures that no dialog has shown */
  readonly print?: (text: string) => void
}

type FileAction = Extract<PageAction, { readonly file: string }>

interface Run {
  readonly socket: PageSocket
  /** sends Ctrl-C to the command */
  readonly interruption: AbortController
  /** Whether the cluster has the change. A command writes to standard output only then, except for a deployment. */
  isWaiting: boolean
  lastOutput: Buffer
}

/** A command gives the cause of its failure last. */
const LAST_OUTPUT_BYTES = 4_096

export class ActionRunner {
  readonly failures: UnseenFailures
  readonly #options: ActionRunnerOptions
  /** the contents of the newest plan files, by a digest of the page's action; a `deploy` action applies the plan that was stored for it */
  readonly #plans = new Map<string, Buffer>()
  /** the oldest first */
  readonly #runs = new Set<Run>()

  constructor(options: ActionRunnerOptions) {
    // These would select services or files without the user seeing it.
    const {
      COMPOSE_PROFILES: _profiles,
      COMPOSE_FILE: _file,
      COMPOSE_ENV_FILES: _env,
      ...environment
    } = options.environment
    this.#options = { ...options, environment }
    this.failures = new UnseenFailures(options.print ?? (() => {}))
  }

  /** Runs the action, and ends the socket with its result. */
  async serve(action: PageAction, socket: PageSocket, clock: Clock): Promise<void> {
    const run: Run = { socket, interruption: new AbortController(), isWaiting: false, lastOutput: Buffer.alloc(0) }
    if (onlyReads(action)) socket.closed.addEventListener('abort', () => run.interruption.abort())
    const end = await this.#run(action, run).then(
      (exitCode): StreamEnd => ({ exitCode }),
      (error: unknown): StreamEnd => ({ exitCode: 1, error: errorMessage(error) }),
    )
    const isInterrupted = run.interruption.signal.aborted
    if (onlyReads(action) || (end.exitCode === 0 && !isInterrupted)) return socket.end(end)
    if (await socket.deliver(end)) return
    const output = end.error ?? run.lastOutput.toString()
    this.failures.add({ action, endedAt: formatTime(clock.wallMs()), isInterrupted, output })
  }

  interruptAll(): void {
    for (const { interruption } of this.#runs) interruption.abort()
  }

  /** @returns the command's exit code */
  async #run(action: PageAction, run: Run): Promise<number> {
    this.#makeRoom()
    const folder = mkdtempSync(join(this.#options.folder, 'act-'))
    this.#runs.add(run)
    try {
      // Without a file here, `compose start` would read one of the folders above, where other users can write.
      writeFileSync(join(folder, COMPOSE_FILE), 'file' in action ? action.file : 'services: {}\n')
      return await ('file' in action ? this.#withFile(action, folder, run) : this.#command(action, folder, run))
    } finally {
      this.#runs.delete(run)
      rmSync(folder, { recursive: true, force: true })
    }
  }

  /** A command may wait for ever, as for a task that fits on no node. Without its dialog, it must not keep the user from the remedy. */
  #makeRoom(): void {
    if (this.#runs.size < LIMITS.pageActions) return
    const oldest = [...this.#runs].find(({ socket, isWaiting }) => socket.closed.aborted && isWaiting)
    if (!oldest) throw new CliError(`${LIMITS.pageActions} actions run already: wait until one has ended`)
    oldest.interruption.abort()
    this.#runs.delete(oldest)
  }

  async #withFile(action: FileAction, folder: string, run: Run): Promise<number> {
    const key = createHash('sha256')
      .update(JSON.stringify([argumentsOf({ ...action, kind: 'plan' }), action.file]))
      .digest('hex')
    const planFile = join(folder, 'plan.json')
    requireSelfContained(action.file, { stack: action.stack, environment: this.#options.environment })
    if (action.kind === 'deploy') {
      const plan = this.#plans.get(key)
      if (!plan) throw new CliError('there is no plan for this file: make the plan first')
      writeFileSync(planFile, plan)
      return await this.#command(action, folder, run)
    }
    this.#plans.delete(key)
    const exitCode = await this.#command(action, folder, run)
    if (exitCode !== INTERRUPTED_EXIT_CODE && existsSync(planFile)) this.#plans.set(key, readFileSync(planFile))
    for (const old of [...this.#plans.keys()].slice(0, -LIMITS.pageActions)) this.#plans.delete(old)
    return exitCode
  }

  async #command(action: PageAction, cwd: string, run: Run): Promise<number> {
    const [program = '', ...words] = [...this.#options.program, ...argumentsOf(action)]
    const child = spawn(program, words, { cwd, env: this.#options.environment, stdio: ['ignore', 'pipe', 'pipe'] })
    run.interruption.signal.addEventListener('abort', () => child.kill('SIGINT'))
    const relay = async (output: Readable): Promise<void> => {
      for await (const chunk of output) {
        run.isWaiting ||= output === child.stdout && action.kind !== 'deploy'
        run.lastOutput = Buffer.concat([run.lastOutput, chunk as Buffer]).subarray(-LAST_OUTPUT_BYTES)
        await run.socket.send(chunk as Buffer)
      }
    }
    await Promise.all([once(child, 'close'), relay(child.stdout), relay(child.stderr)])
    return child.exitCode ?? INTERRUPTED_EXIT_CODE
  }
}
