// An operator who reads `swarmctl status`, and always runs the first command that a message offers.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { type LabHost, swarmctlLauncher } from '../../../lab/lab-host.ts'
import { productNode } from '../../../lab/product-node.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'

const WAIT_MS = 240_000
/** Messages that lead through more commands than this go in a circle. */
const MAX_DEPTH = 4

/** A command in backquotes, or on a line of its own. */
const OFFER = /`(swarmctl [^`]+)`|^ *(?:\$ )?(swarmctl .+)$/m
/** These change nothing, so their output has the next step. */
const QUESTION = /^swarmctl (why|swarm join-token) /
/** A command that prints this does not end until the operator does something in a second terminal. */
const STUCK = /^The restore waits, because /

export interface MessageReaderOptions {
  readonly manager: LabHost
  /** starts the machine on which `swarm join` is to run */
  readonly newServer: () => Promise<LabHost>
  /** gets each command and its output */
  readonly log: (text: string) => void
}

export class MessageReader {
  /** the commands that have changed something, in the order of their ends */
  readonly done: string[] = []
  readonly #options: MessageReaderOptions

  constructor(options: MessageReaderOptions) {
    this.#options = options
  }

  async status(): Promise<string> {
    const { stdout, stderr } = await this.#options.manager.swarmctl(['status', '--all'])
    return stdout + stderr
  }

  /** Waits until a paragraph of `status` has this heading, and follows it. @throws if the messages lead nowhere */
  async followStatus(heading: RegExp): Promise<void> {
    const paragraph = await waitFor(
      `status has ${heading}`,
      async () => {
        const text = await this.status()
        const found = text.split('\n\n').find((one) => heading.test(one.split('\n', 1).join()))
        if (!found) throw new Error(text)
        return found
      },
      WAIT_MS,
    )
    this.#options.log(`$ swarmctl status\n${paragraph}`)
    await this.follow(paragraph)
  }

  /** Runs the first command of the message. If that only answers or is refused, its output is the next message. */
  async follow(message: string, depth = 1): Promise<void> {
    const [, quoted, command = quoted] = OFFER.exec(message) ?? []
    if (command === undefined) throw new Error(`this message offers no command:\n${message}`)
    if (depth > MAX_DEPTH) throw new Error(`the messages go in a circle:\n${message}`)
    const { isDone, output } = await this.#run(command, depth)
    if (isDone && !QUESTION.test(command)) this.done.push(command)
    else await this.follow(output, depth + 1)
  }

  async #run(command: string, depth: number): Promise<{ readonly isDone: boolean; readonly output: string }> {
    const { manager, newServer, log } = this.#options
    const host = command.startsWith('swarmctl swarm join ') ? await newServer() : manager
    const script = `exec 2>&1; swarmctl() { exec '${productNode}' '${swarmctlLauncher}' "$@"; }; ${command}`
    log(`$ ${command}`)
    const shell = spawn('bash', ['--norc', '-c', script], {
      env: host.clientEnv('swarmd'),
      stdio: ['ignore', 'pipe', 'inherit'],
      timeout: WAIT_MS,
    })
    const closed = once(shell, 'close')
    const lines: string[] = []
    try {
      for await (const line of createInterface({ input: shell.stdout })) {
        log(line)
        lines.push(line)
        if (STUCK.test(line)) await this.follow(line, depth + 1)
      }
      await closed
    } finally {
      shell.kill()
    }
    return { isDone: shell.exitCode === 0, output: lines.join('\n') }
  }
}
