// Runs scripts on a host through the system's ssh, so that the user's configuration, jump hosts and host keys apply.
//
// The remote command line is always the same, and reads the script from standard input. So no script or password shows in a list of
// processes, and the login shell may be of any kind. A mark separates the script's output from what the login prints before it.

import { spawn } from 'node:child_process'
import type { Duplex } from 'node:stream'
import { CodedError, errorCode } from '../../../../lib/errors.ts'
import { CommandConnection } from '../../../../lib/net/command-connection.ts'
import { type Clock, sleep } from '../../../../lib/time/clock.ts'
import { limitText } from '../../../../lib/time/no-progress.ts'
import { SWARMD_SOCKET } from '../../../docker/address.ts'
import { ApiClient } from '../../../docker/client.ts'
import { type Login, SharedLogin, sshWords, UNSHARED } from '../../../docker/ssh-command.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { Environment } from '../../../line/flags.ts'
import { HostError, type HostShell, type RunOptions } from './host-shell.ts'
import { daemonAddress, loginText } from './login.ts'

/** How a login becomes root. With `none`, scripts run as the user who logs in. */
export type Elevation =
  | { readonly kind: 'none' }
  | { readonly kind: 'sudo' }
  | { readonly kind: 'password'; readonly password: string }

export interface SshOptions {
  readonly login: Login
  readonly elevation: Elevation
  readonly clock: Clock
  readonly environment: Environment
  /** Whether ssh may ask on the terminal, for example about a new host key. */
  readonly mayAsk?: boolean
}

/** The host's own swarmctl. The socket is named, because root may have another context there. */
export const HOST_SWARMCTL: string = `swarmctl -H unix://${SWARMD_SOCKET}`

const MARK = 'swarmctl-script'
/** Skips the lines before the mark, because sudo leaves the password unread if it needs none. */
const READER = `sh -c 'word=; until [ "$word" = ${MARK} ]; do read -r word script || exit 1; done; echo ${MARK}; eval "$(echo "$script" | base64 -d)"'`
const COMMANDS: Readonly<Record<Elevation['kind'], string>> = {
  none: READER,
  sudo: `sudo -n ${READER}`,
  password: `sudo -S -p '' ${READER}`,
}
const PREAMBLE = `set -eu
umask 022
cd /
export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin
`
/** The exit code of ssh for its own errors. */
const SSH_FAILED = 255
const DEFAULT_TIMEOUT_MS = 120_000
const MAX_OUTPUT_CHARACTERS = 16 * 1024 * 1024
const MAX_COMPLAINT_CHARACTERS = 4096
const SHOWN_LINES = 12

interface Outcome {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

export class SshShell implements HostShell {
  readonly login: string
  readonly #options: SshOptions
  /** Never the user's own shared login, which may be older than the user's groups, or hang after a reboot. */
  readonly #shared: SharedLogin | undefined

  constructor(options: SshOptions) {
    this.login = loginText(options.login)
    this.#options = options
    // An interactive login is not shared, because that would hide that later non-interactive logins fail.
    this.#shared = options.mayAsk ? undefined : SharedLogin.of(options.login)
  }

  async run(script: string, { input = [], timeoutMs = DEFAULT_TIMEOUT_MS }: RunOptions = {}): Promise<string> {
    const pauseMs = this.#shared?.pauseMs ?? 0
    if (pauseMs > 0) await sleep(this.#options.clock, pauseMs)
    const { code, stdout, stderr } = await this.#ssh([this.#request(script), ...input], timeoutMs)
    const markAt = stdout.indexOf(`${MARK}\n`)
    if (code === 0 && markAt >= 0) return stdout.slice(markAt + MARK.length + 1)
    if (code === SSH_FAILED || code === null) {
      const what = markAt < 0 ? 'ssh cannot log in' : 'the ssh connection broke'
      const error = new HostError('unreachable', this.login, `${what}${lastLines(stderr)}`)
      this.#shared?.failed(new CodedError('COMMAND_FAILED', error.message))
      throw error
    }
    if (markAt >= 0) throw new HostError('failed', this.login, `a command failed with code ${code}${lastLines(stderr)}`)
    if (this.#options.elevation.kind !== 'none') {
      throw new HostError('sudo', this.login, `sudo failed; log in as root or as a user of sudo${lastLines(stderr)}`)
    }
    throw new HostError('failed', this.login, `the login does not run sh${lastLines(`${stdout}\n${stderr}`)}`)
  }

  client(): ApiClient {
    const { clock } = this.#options
    const open = (): CommandConnection => {
      const advice = 'make sure that the host is up and that swarmd runs there'
      const connection = new CommandConnection('ssh', this.#arguments(), advice, `ssh ${this.login}`)
      connection.write(this.#request(`exec ${HOST_SWARMCTL} system dial-stdio`))
      return connection
    }
    const connect = (): Duplex => this.#shared?.connect(open) ?? open()
    const address = { host: daemonAddress(this.login), tls: undefined, contextName: 'default', connect }
    return new ApiClient(address, { apiVersion: undefined, note: () => {}, clock })
  }

  logOut(): void {
    this.#shared?.close()
  }

  #request(script: string): Buffer {
    const { elevation } = this.#options
    const password = elevation.kind === 'password' ? `${elevation.password}\n` : ''
    return Buffer.from(`${password}${MARK} ${Buffer.from(PREAMBLE + script).toString('base64')}\n`)
  }

  #arguments(): readonly string[] {
    const { login, elevation, mayAsk } = this.#options
    const options = ['ConnectTimeout=20', ...(mayAsk ? [] : ['BatchMode=yes']), ...(this.#shared?.options ?? UNSHARED)]
    return sshWords(login, options, COMMANDS[elevation.kind])
  }

  #ssh(input: readonly Uint8Array[], timeoutMs: number): Promise<Outcome> {
    const { clock, environment } = this.#options
    return new Promise((resolve, reject) => {
      const child = spawn('ssh', this.#arguments(), { env: environment, windowsHide: !this.#options.mayAsk })
      const timer = clock.setTimer(timeoutMs, () => {
        child.kill()
        // A ProxyCommand may hold the pipes open.
        for (const pipe of [child.stdin, child.stdout, child.stderr]) pipe.destroy()
        reject(new HostError('timeout', this.login, `a command has not ended within ${limitText(timeoutMs)}`))
      })
      let [stdout, stderr] = ['', '']
      child.stdout.setEncoding('utf8').on('data', (text: string) => {
        if (stdout.length < MAX_OUTPUT_CHARACTERS) stdout += text
      })
      child.stderr.setEncoding('utf8').on('data', (text: string) => {
        stderr = `${stderr}${text}`.slice(-MAX_COMPLAINT_CHARACTERS)
      })
      child.on('error', (error) => {
        timer.cancel()
        const why = errorCode(error) === 'ENOENT' ? "it is not in PATH: install OpenSSH's client" : error.message
        reject(new CliError(`cannot start ssh: ${why}`))
      })
      child.on('close', (code) => {
        timer.cancel()
        resolve({ code, stdout, stderr })
      })
      // If ssh ends before it has read its input, its exit code says why.
      child.stdin.on('error', () => {})
      for (const chunk of input) child.stdin.write(chunk)
      child.stdin.end()
    })
  }
}

/** The end of a program's messages, without the control characters with which a host could command the terminal. */
function lastLines(text: string): string {
  const lines = text.split(/[\r\n]+/).map((line) => line.replace(/\p{Cc}/gu, ' ').trim())
  const shown = lines.filter((line) => line !== '').slice(-SHOWN_LINES)
  return shown.length === 0 ? '' : `:\n${shown.map((line) => `    ${line}`).join('\n')}`
}
