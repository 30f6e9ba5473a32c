// Logs in to a host for the first time, and finds out how to become root there. Questions to the user come one at a time.

import { Mutex } from '../../../../lib/async/mutex.ts'
import type { Context } from '../../../command.ts'
import type { Login } from '../../../docker/ssh-command.ts'
import { hiddenLine } from '../../../prompts.ts'
import { HostError, type HostShell, keepHostError } from './host-shell.ts'
import { loginText, requireLogin } from './login.ts'
import { type Elevation, SshShell } from './ssh-shell.ts'

const ANSWER_MS = 10 * 60_000

export class ShellOpener {
  readonly #context: Context
  readonly #terminal = new Mutex()
  /** The last password that the user has given. It is tried on the other hosts too. */
  #password: string | undefined

  constructor(context: Context) {
    this.#context = context
  }

  /** @throws {HostError} @throws {CliError} if `text` is no login */
  async open(text: string): Promise<HostShell> {
    const login = requireLogin(text)
    const [userId, sudo] = (await this.#firstLogin(login)).split('\n')
    if (userId === '0') return this.#shell(login, { kind: 'none' })
    if (sudo === 'free') return this.#shell(login, { kind: 'sudo' })
    if (sudo === 'missing') {
      throw new HostError('sudo', loginText(login), 'the user is not root, and the host has no sudo: log in as root')
    }
    return this.#terminal.run(() => this.#withPassword(login))
  }

  async #firstLogin(login: Login): Promise<string> {
    const script = `id -u
if ! command -v sudo >/dev/null; then echo missing; elif [ "$(id -u)" = 0 ] || sudo -k -n sh -c : 2>/dev/null; then echo free; fi`
    const shell = this.#shell(login, { kind: 'none' })
    const first = await shell.run(script).catch(keepHostError)
    if (typeof first === 'string') return first
    if (first.kind !== 'unreachable') throw first
    if (this.#context.stdin.isTTY) {
      const asking = this.#shell(login, { kind: 'none' }, true)
      await this.#terminal.run(() => asking.run(':', { timeoutMs: ANSWER_MS }))
      const second = await shell.run(script).catch(keepHostError)
      if (typeof second === 'string') return second
    }
    first.message +=
      '\n    The host must be up, and "ssh" to it must ask no question: that needs a known host key, and a key or an agent.'
    throw first
  }

  async #withPassword(login: Login): Promise<HostShell> {
    const { stdin, stderr } = this.#context
    const name = loginText(login)
    if (this.#password !== undefined) {
      const shell = this.#shell(login, { kind: 'password', password: this.#password })
      const refusal = await shell.run(':').catch(keepHostError)
      if (typeof refusal === 'string') return shell
      if (refusal.kind !== 'sudo' || !stdin.isTTY) throw refusal
    }
    if (!stdin.isTTY) stderr.write(`sudo on ${name} wants a password; reading it from standard input\n`)
    const password = stdin.readableEnded ? '' : await hiddenLine(this.#context, `Password for sudo on ${name}: `)
    if (password === '') {
      throw new HostError('sudo', name, 'sudo wants a password: type it, pass it on standard input, or log in as root')
    }
    this.#password = password
    const shell = this.#shell(login, { kind: 'password', password })
    await shell.run(':')
    return shell
  }

  #shell(login: Login, elevation: Elevation, mayAsk = false): HostShell {
    const { clock, environment } = this.#context
    return new SshShell({ login, elevation, clock, environment, mayAsk })
  }
}
