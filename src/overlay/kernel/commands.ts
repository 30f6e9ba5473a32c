// Runs `ip`, `bridge`, `nft` and `sysctl` in the host's network namespace or in the data plane's, without blocking the event loop.

import { spawn } from 'node:child_process'
import { USER_NAMESPACE_REFUSAL, USER_NAMESPACE_TRIAL } from '../../api/nodes/user-namespace.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type CommandResult, Launcher } from './launcher.ts'
import { inDialect, NFT_TRIAL, type NftDialect, nftDialect } from './nft-dialect.ts'
import { NftPrompt } from './nft-prompt.ts'
import type { Batch, Step } from './plan.ts'

/** The time limit for one command. Tools can hang, for example on a kernel lock while a device is being removed. */
const TIMEOUT_MS = 30_000

export interface Namespaces {
  /** Name of the data plane's namespace in /run/netns. */
  readonly dataPlane: string
  /** Path of the host's namespace; empty: this process's own. */
  readonly host: string
}

export class Commands {
  readonly #namespaces: Namespaces
  readonly #launchers: Readonly<Record<keyof Namespaces, Launcher>> | undefined
  readonly #prompt: NftPrompt | undefined
  #dialect: Promise<NftDialect> | undefined
  #namespaceTrial: Promise<CommandResult> | undefined

  /** @param clock if given, shells and an `nft` process are kept running to make commands faster; the caller must then call `close` */
  constructor(namespaces: Namespaces, clock?: Clock) {
    this.#namespaces = namespaces
    this.#launchers = clock && {
      host: new Launcher({ namespacePath: namespaces.host, timeoutMs: TIMEOUT_MS, clock }),
      dataPlane: new Launcher({ namespacePath: this.dataPlanePath, timeoutMs: TIMEOUT_MS, clock }),
    }
    this.#prompt = clock && new NftPrompt({ namespacePath: this.dataPlanePath, timeoutMs: TIMEOUT_MS, clock })
  }

  close(): void {
    this.#prompt?.close()
    this.#launchers?.host.close()
    this.#launchers?.dataPlane.close()
  }

  /** Runs an `nft` script in the data plane's namespace. */
  async script(text: string): Promise<CommandResult> {
    const dialect = await this.#nft()
    const entered = dialect.swapsNumbers ? undefined : await this.#prompt?.run(text)
    return this.#explained(
      entered ?? (await this.dataPlane(dialect.argv[0] ?? '', dialect.argv.slice(1), inDialect(dialect, text))),
    )
  }

  /** Runs an `nft` script in the host's namespace. */
  async hostScript(text: string): Promise<CommandResult> {
    const dialect = await this.#nft()
    return this.#explained(await this.host(dialect.argv[0] ?? '', dialect.argv.slice(1), inDialect(dialect, text)))
  }

  /** If a user namespace is why a script has failed, says so: nft only repeats "Operation not permitted". */
  async #explained(result: CommandResult): Promise<CommandResult> {
    if (result.status === 0) return result
    this.#namespaceTrial ??= onHost(this)(['sh'], `${USER_NAMESPACE_TRIAL}\n`)
    const isRefused = (await this.#namespaceTrial).stdout.trim() === 'refused'
    return isRefused ? { ...result, stderr: `this node ${USER_NAMESPACE_REFUSAL}` } : result
  }

  #nft(): Promise<NftDialect> {
    this.#dialect ??= run(NFT_TRIAL.command, NFT_TRIAL.args, NFT_TRIAL.input).then(({ stdout }) => nftDialect(stdout))
    return this.#dialect
  }

  get dataPlanePath(): string {
    return `/run/netns/${this.#namespaces.dataPlane}`
  }

  /** Runs a command in the host's namespace. */
  async host(command: string, args: readonly string[], input?: string): Promise<CommandResult> {
    const launched = await this.#launchers?.host.run([command, ...args], input)
    if (launched) return launched
    const { host } = this.#namespaces
    return host === '' ? run(command, args, input) : run('nsenter', [`--net=${host}`, command, ...args], input)
  }

  /** Runs a command in the data plane's namespace. */
  async dataPlane(command: string, args: readonly string[], input?: string): Promise<CommandResult> {
    const launched = await this.#launchers?.dataPlane.run([command, ...args], input)
    if (launched) return launched
    return command === 'ip' || command === 'bridge'
      ? run(command, ['-n', this.#namespaces.dataPlane, ...args], input)
      : run('nsenter', [`--net=${this.dataPlanePath}`, command, ...args], input)
  }

  /**
   * Runs the command lines of all steps, even after one has failed. Returns the tools' error
   * messages; empty: all succeeded.
   */
  async steps(steps: readonly Step[]): Promise<readonly string[]> {
    const problems: string[] = []
    for (const step of steps) {
      const results = await Promise.all(step.map((batch) => this.#batch(batch)))
      for (const result of results) if (result.status !== 0) problems.push(problemOf(result))
    }
    return problems
  }

  #batch({ tool, inHost, lines }: Batch): Promise<CommandResult> {
    const args = [...(tool === 'ip6' ? ['-6'] : []), '-force', '-batch', '-']
    const program = tool === 'bridge' ? 'bridge' : 'ip'
    const input = `${lines.join('\n')}\n`
    return inHost ? this.host(program, args, input) : this.dataPlane(program, args, input)
  }
}

/**
 * Returns the tool's output.
 * @throws {CodedError} KERNEL_REFUSED with the tool's error message
 */
export function succeed(result: CommandResult, what: string): string {
  if (result.status !== 0) throw new CodedError('KERNEL_REFUSED', `${what}: ${problemOf(result)}`)
  return result.stdout
}

const PROBLEM_LENGTH = 1000

/** Returns the tool's error message; if it printed none, the exit status. */
export function problemOf({ stderr, status }: CommandResult): string {
  const text = stderr.trim()
  return text === '' ? `status ${status}` : text.slice(0, PROBLEM_LENGTH)
}

/** Runs a program in a new process. Rejects only if the program cannot be started. */
function run(command: string, args: readonly string[], input?: string): Promise<CommandResult> {
  const child = spawn(command, args, {
    stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
    timeout: TIMEOUT_MS,
  })
  return new Promise((resolve, reject) => {
    const out: Buffer[] = []
    const err: Buffer[] = []
    child.stdout?.on('data', (chunk: Buffer) => out.push(chunk))
    child.stderr?.on('data', (chunk: Buffer) => err.push(chunk))
    child.on('error', (cause) =>
      reject(new CodedError('TOOL_MISSING', `cannot run ${command}: ${cause.message}`, { cause })),
    )
    child.on('close', (code) => {
      resolve({ status: code ?? -1, stdout: Buffer.concat(out).toString(), stderr: Buffer.concat(err).toString() })
    })
    // writing fails if the tool ends before it has read all input; the tool's own output then says why
    child.stdin?.on('error', () => {})
    child.stdin?.end(input)
  })
}

/** Runs a program with this standard input, and returns its exit status and output. Never rejects. */
export type Command = (argv: readonly string[], input?: string) => Promise<CommandResult>

const NOT_STARTED = 127

/** @param hostNamespace path of the host's network namespace; empty: this process's own */
export function hostCommand(hostNamespace: string): Command {
  return onHost(new Commands({ dataPlane: '', host: hostNamespace }))
}

/** Runs programs in the host's namespace. If a program is not installed, the result has an error status; nothing is thrown. */
export function onHost(commands: Commands): Command {
  return async ([program = '', ...args], input) => {
    try {
      return await commands.host(program, args, input)
    } catch (error) {
      return { status: NOT_STARTED, stdout: '', stderr: `${errorCode(error) ?? ''} ${errorMessage(error)}`.trim() }
    }
  }
}
