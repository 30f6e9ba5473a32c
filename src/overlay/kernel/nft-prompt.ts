// Sends small rule changes to a long-running `nft --interactive`. A new `nft` process spends most of its time starting, and waiting for the
// kernel when it closes its socket.

import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { statSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import type { CommandResult, LauncherOptions } from './launcher.ts'

/** A script above this length goes to a new `nft` process, which is then faster: the interactive nft reads its input byte by byte. */
const SCRIPT_LENGTH_MAX = 8 * 1024
/** nft keeps each line in its history, so the process is replaced after this much input. */
const INPUT_LENGTH_MAX = 256 * 1024
/** Matches a complete nft command that has no comments, and no characters that a line editor interprets. */
const PLAIN_COMMAND = /^(?:add|delete|flush) [\w .,:;/@"{}[\]!=&|*-]+$/
/**
 * nft does not confirm a change. So this invalid command follows each change, and nft's error message about it marks the end. The error
 * also makes nft drop its cached rules, which version 1.1.0 would otherwise use even when they are stale.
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
   * Runs a script as one transaction. The result has status -1 if it is unknown whether the kernel applied the script.
   * @returns undefined if the script was not applied. The caller then runs it with `nft -f`, which also reports why a script is refused.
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
      // nft runs each line as one transaction, so the commands are joined.
      const complaint = await nft.enter(commands.join('; '))
      if (complaint?.startsWith('Error: ')) return undefined
      return { status: complaint === '' ? 0 : -1, stdout: '', stderr: complaint ?? 'nft has ended' }
    } finally {
      timer.cancel()
      this.#busy = false
      if (this.#closed) this.#process?.kill()
    }
  }

  /** Ends the nft process, since it keeps its network namespace alive. A script that is already running may finish. */
  close(): void {
    this.#closed = true
    if (!this.#busy) this.#process?.kill()
  }

  /** Returns an nft process in the namespace that is now at `namespacePath`. One in a deleted or replaced namespace is killed. */
  async #ready(): Promise<NftProcess | undefined> {
    const { namespacePath } = this.#options
    const namespace = statSync(namespacePath, { throwIfNoEntry: false })?.ino
    if (this.#process?.isUsable && this.#process.namespace === namespace) return this.#process
    this.#process?.kill()
    this.#process = namespace === undefined ? undefined : NftProcess.start(namespacePath, namespace)
    if (!this.#process || (await this.#process.enter('')) !== undefined) return this.#process
    // this nft may have been built without interactive mode, so stop using it
    this.#closed = true
    return undefined
  }
}

type Child = ChildProcessByStdio<Writable, null, Readable>

/** An `nft --interactive` process. It exits when its stdin closes, so it never outlives this process. */
class NftProcess {
  /** inode number of the network namespace */
  readonly namespace: number
  readonly #child: Child
  readonly #errors: AsyncIterator<string>
  #inputLength = 0

  static start(namespacePath: string, namespace: number): NftProcess | undefined {
    const child = spawn('nsenter', [`--net=${namespacePath}`, 'nft', '--interactive'], {
      stdio: ['pipe', 'ignore', 'pipe'],
      // This environment keeps nft from writing root's command history, and from reading anybody's key bindings.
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

  /** Enters a line and returns nft's error output; empty: success; undefined: nft has exited. */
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
