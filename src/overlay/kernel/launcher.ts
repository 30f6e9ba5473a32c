// Runs short programs through shells that are kept running in a network namespace. A direct start takes longer than most calls of `ip` and
// `nft` themselves: Node.js copies its page tables for each new process, which blocks the event loop, and `nsenter` is a second program to
// load.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { statSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { signalProcess } from '../../lib/process/signal-process.ts'
import { SystemRandom } from '../../lib/random.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import type { Clock } from '../../lib/time/clock.ts'

export interface CommandResult {
  readonly status: number
  readonly stdout: string
  readonly stderr: string
}

export interface LauncherOptions {
  /** Path of the network namespace; empty: this process's own. */
  readonly namespacePath: string
  /** The time limit for a program, after which it is killed. */
  readonly timeoutMs: number
  readonly clock: Clock
}

/** Limit of idle shells. An audit runs about this many programs at once, and an idle shell needs about 100 KiB. */
const WAITING_MAX = 4
/** A command above this length is started without a shell, which is then faster: some shells read their input byte by byte. */
const COMMAND_LENGTH_MAX = 16 * 1024
/** Exit statuses of a shell for a program that it cannot execute or find. */
const NOT_STARTED: ReadonlySet<number> = new Set([126, 127])
const STATUS_DIGITS = 3

export class Launcher {
  readonly #options: LauncherOptions
  #waiting: Shell[] = []
  #closed = false

  constructor(options: LauncherOptions) {
    this.#options = options
  }

  /**
   * Runs a program. Its arguments and input are quoted, so the shell interprets none of their characters.
   * @returns undefined if the program has not run; the caller then starts it directly, which also reports the cause
   */
  async run(argv: readonly string[], input?: string): Promise<CommandResult | undefined> {
    const words = shellText(argv)
    const command =
      input === undefined ? `${words} </dev/null` : `printf %s ${shellText([input])} 2>/dev/null | ${words}`
    if (this.#closed || command.length > COMMAND_LENGTH_MAX || command.includes('\0')) return undefined
    const shell = this.#take()
    if (!shell) return undefined
    const timer = this.#options.clock.setTimer(this.#options.timeoutMs, () => shell.kill())
    const result = await shell.run(command)
    timer.cancel()
    if (this.#closed || this.#waiting.length >= WAITING_MAX) shell.close()
    else this.#waiting.push(shell)
    return NOT_STARTED.has(result.status) ? undefined : result
  }

  /** Ends the shells, since a running shell keeps its network namespace alive. Programs that are already running may finish. */
  close(): void {
    this.#closed = true
    for (const shell of this.#waiting.splice(0)) shell.close()
  }

  /** Returns a shell in the namespace that is now at `namespacePath`. Shells in a deleted or replaced namespace are closed. */
  #take(): Shell | undefined {
    const { namespacePath } = this.#options
    const namespace = namespacePath === '' ? 0 : statSync(namespacePath, { throwIfNoEntry: false })?.ino
    for (const shell of this.#waiting) if (shell.namespace !== namespace) shell.close()
    this.#waiting = this.#waiting.filter((shell) => shell.isOpen)
    return namespace === undefined ? undefined : (this.#waiting.pop() ?? Shell.start(namespacePath, namespace))
  }
}

/** Runs one command at a time. The shell exits when its stdin closes, so it never outlives this process. */
class Shell {
  /** inode number of the network namespace */
  readonly namespace: number
  readonly #child: ChildProcessWithoutNullStreams
  readonly #pid: number
  /** Ends the output of each command. It is random, so that no output contains it. */
  readonly #mark = new SystemRandom().id()

  static start(namespacePath: string, namespace: number): Shell | undefined {
    const [program = '', ...args] = namespacePath === '' ? ['sh'] : ['nsenter', `--net=${namespacePath}`, 'sh']
    // The shell gets a process group of its own, so that `kill` reaches the running program too.
    const child = spawn(program, args, { detached: true })
    child.on('error', () => {}) // the child then has no pid
    return child.pid === undefined ? undefined : new Shell(child, child.pid, namespace)
  }

  private constructor(child: ChildProcessWithoutNullStreams, pid: number, namespace: number) {
    this.#child = child
    this.#pid = pid
    this.namespace = namespace
    child.stdin.on('error', () => {}) // the shell has ended, which `run` sees in its output
    child.stdout.setEncoding('utf8')
    child.stderr.setEncoding('utf8')
  }

  get isOpen(): boolean {
    const { stdin, stdout, stderr } = this.#child
    return stdin.writable && stdout.readable && stderr.readable
  }

  /** Runs a command line in the shell. The result's status is -1 if the shell has ended. */
  async run(command: string): Promise<CommandResult> {
    const { stdin, stdout, stderr } = this.#child
    const mark = this.#mark
    // `hash -r`: a program may have been installed or moved since the last command
    stdin.write(`hash -r; ${command}; printf %0${STATUS_DIGITS}d${mark} $?; printf ${mark} >&2\n`)
    const [out, err] = await Promise.all([readUntil(stdout, mark), readUntil(stderr, mark)])
    if (!out.isWhole) return { status: -1, stdout: out.text, stderr: err.text }
    const status = Number(out.text.slice(-STATUS_DIGITS))
    return { status, stdout: out.text.slice(0, -STATUS_DIGITS), stderr: err.text }
  }

  close(): void {
    this.#child.stdin.end()
  }

  kill(): void {
    this.close()
    signalProcess(-this.#pid, 'SIGKILL')
  }
}

/** Reads the text before `mark`, or all text if the stream ends without it. */
function readUntil(stream: Readable, mark: string): Promise<{ readonly text: string; readonly isWhole: boolean }> {
  return new Promise((resolve) => {
    let text = ''
    let tail = ''
    const finish = (): void => {
      stream.off('data', add).off('close', finish)
      const isWhole = tail === mark
      resolve({ text: isWhole ? text.slice(0, -mark.length) : text, isWhole })
    }
    const add = (chunk: string): void => {
      text += chunk
      tail = (tail + chunk).slice(-mark.length)
      if (tail === mark) finish()
    }
    stream.on('data', add).on('close', finish)
  })
}
