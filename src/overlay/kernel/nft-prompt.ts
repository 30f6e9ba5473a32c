// Sends small changes of the rules to an `nft --interactive` that stays. A new `nft` spends most of its time on its start,
// and on waiting for the kernel when it closes its socket.

import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { statSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import type { CommandResult, LauncherOptions } from './launcher.ts'

/** nft reads its input byte by byte, so that a longer script would take longer than a new start. */
const SCRIPT_LENGTH_MAX = 8 * 1024
/** nft keeps each line in its history, so it is replaced after this much input. */
const INPUT_LENGTH_MAX = 256 * 1024
/** A whole command, without comments and without characters that a line editor interprets. */
const PLAIN_COMMAND = /^(?:add|delete|flush) [\w .,:;/@"{}[\]!=&|*-]+$/
/**
 * nft does not confirm a change, so this invalid command follows each: nft quotes it in an error. An error also makes nft
 * drop its cache of the rules, which version 1.1.0 would otherwise use when it is stale.
 */
const END = 'end_of_change'
const UNDERLINE = /^[ ^~]*$/

export class NftPrompt {
  readonly #options: LauncherOptions
  #process: NftProcess | undefined
  #busy = false
  #closed = false

  constructor(options: LauncherOptions) {
    this.#options = options
  }

  /**
   * Runs a script as one transaction. The status is -1 if it is unknown whether the kernel has the change.
   * @returns undefined if nothing has changed; the caller then runs `nft -f`, which also shows the cause of a refusal
   */
  async run(script: string): Promise<CommandResult | undefined> {
    if (this.#closed || this.#busy || script.length > SCRIPT_LENGTH_MAX) return undefined
    const commands = script.split('\n').filter((line) => line !== '')
    if (!commands.every((command) => PLAIN_COMMAND.test(command))) return undefined
    this.#busy = true
    const timer = this.#options.clock.setTimer(this.#options.timeoutMs, () => this.#process?.kill())
    try {
      const nft = await this.#ready()
      if (!nft) return undefined
      // Each line is a transaction.
      const complaint = await nft.enter(commands.join('; '))
      if (complaint?.startsWith('Error: ')) return undefined
      return { status: complaint === '' ? 0 : -1, stdout: '', stderr: complaint ?? 'nft has ended' }
    } finally {
      timer.cancel()
      this.#busy = false
      if (this.#closed) this.#process?.kill()
    }
  }

  /** Ends nft, which keeps its namespace alive. A running script may finish. */
  close(): void {
    this.#closed = true
    if (!this.#busy) this.#process?.kill()
  }

  /** Returns an nft in the namespace that has the path now: somebody may have deleted or replaced an earlier one. */
  async #ready(): Promise<NftProcess | undefined> {
    const { namespacePath } = this.#options
    const namespace = statSync(namespacePath, { throwIfNoEntry: false })?.ino
    if (this.#process?.isUsable && this.#process.namespace === namespace) return this.#process
    this.#process?.kill()
    this.#process = namespace === undefined ? undefined : NftProcess.start(namespacePath, namespace)
    if (!this.#process || (await this.#process.enter('')) !== undefined) return this.#process
    // nft can be built without a prompt
    this.#closed = true
    return undefined
  }
}

type Child = ChildProcessByStdio<Writable, null, Readable>

/** It ends with its input, and so with this process. */
class NftProcess {
  /** inode number of the network namespace */
  readonly namespace: number
  readonly #child: Child
  readonly #errors: AsyncIterator<string>
  #inputLength = 0

  static start(namespacePath: string, namespace: number): NftProcess | undefined {
    const child = spawn('nsenter', [`--net=${namespacePath}`, 'nft', '--interactive'], {
      stdio: ['pipe', 'ignore', 'pipe'],
      // so that nft neither writes root's history nor reads anybody's key bindings
      env: { PATH: process.env.PATH, HOME: '/dev/null', INPUTRC: '/dev/null', TERM: 'dumb' },
    })
    child.on('error', () => {}) // the child then has no pid
    return child.pid === undefined ? undefined : new NftProcess(child, namespace)
  }

  private constructor(child: Child, namespace: number) {
    this.#child = child
    this.namespace = namespace
    this.#errors = createInterface({ input: child.stderr })[Symbol.asyncIterator]()
    child.stdin.on('error', () => {}) // nft has ended, which `enter` sees in its output
  }

  get isUsable(): boolean {
    return !this.#child.killed && this.#child.stderr.readable && this.#inputLength < INPUT_LENGTH_MAX
  }

  /** Returns what nft says about the line; empty: it has succeeded; undefined: nft has ended. */
  async enter(line: string): Promise<string | undefined> {
    this.#inputLength += line.length
    this.#child.stdin.write(`${line}\n${END}\n`)
    const said: string[] = []
    for (let next = await this.#errors.next(); !next.done; next = await this.#errors.next()) {
      // The last message is about END itself.
      if (next.value === END) return said.slice(0, -1).join('\n')
      if (!UNDERLINE.test(next.value)) said.push(next.value)
    }
    return undefined
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }
}
