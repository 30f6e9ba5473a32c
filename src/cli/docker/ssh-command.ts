// Builds every command line of ssh, and lets all connections of this process to a host share one login. Firewalls count logins:
// `ufw limit ssh` refuses the sixth within 30 s, and goes on refusing as long as they keep coming.

import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { Duplex } from 'node:stream'
import { IS_WINDOWS } from '../../lib/files/local-path.ts'
import type { CommandConnection } from '../../lib/net/command-connection.ts'
import { SystemClock } from '../../lib/time/clock.ts'

/** An empty user or port leaves the choice to ssh's configuration. */
export interface Login {
  readonly user: string
  readonly host: string
  readonly port: string
}

/** The last two undo what a user may have configured for interactive logins. */
const OPTIONS = ['ServerAliveInterval=10', 'ServerAliveCountMax=6', 'ClearAllForwardings=yes', 'RemoteCommand=none']
export const UNSHARED: readonly string[] = ['ControlPath=none']
/** An idle login ends by itself after this time, because a killed process cannot end it. */
const IDLE_SECONDS = 300
/** After two failed logins, this pause keeps further ones below ufw's limit. */
const RETRY_MS = 8_000
const FREE_FAILURES = 2
const LOCAL_CALL_MS = 10_000

/** @param options values of `-o`; ssh takes the first value of each */
export function sshWords({ user, host, port }: Login, options: readonly string[], command: string): readonly string[] {
  return [
    ...(user === '' ? [] : ['-l', user]),
    ...(port === '' ? [] : ['-p', port]),
    ...[...options, ...OPTIONS].flatMap((option) => ['-o', option]),
    '-T',
    '--',
    host,
    command,
  ]
}

/** A setting of the user's configuration for this login, by its name in lower case; '' if it has none. */
export function sshSetting(login: Login, name: string): string {
  const { stdout } = callLocally(['-G', ...sshWords(login, [], ':')])
  const line = (stdout ?? '').split(/\r?\n/).find((each) => each.startsWith(`${name} `))
  return line?.slice(name.length + 1) ?? ''
}

function callLocally(words: readonly string[]): { readonly stdout: string | null } {
  return spawnSync('ssh', words, {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'ignore'],
    timeout: LOCAL_CALL_MS,
    windowsHide: true,
  })
}

/** The login that all connections to one host share. ssh opens it with the first connection, and again after it has ended. */
export class SharedLogin {
  /** The logins belong to the process, because its exit ends them. */
  static readonly #all = new Map<string, SharedLogin | undefined>()
  readonly #login: Login
  readonly #socket: string
  readonly #clock = new SystemClock()
  #isSharedByUser: boolean | undefined
  #failures = 0
  #last: { readonly error: Error; readonly atMs: number } | undefined

  private constructor(login: Login, folder: string) {
    this.#login = login
    this.#socket = join(folder, 'ssh')
  }

  static #closeAll(): void {
    for (const login of SharedLogin.#all.values()) {
      login?.close()
      if (login) rmSync(dirname(login.#socket), { recursive: true, force: true })
    }
  }

  /** undefined on Windows, whose ssh cannot share logins, and if /tmp cannot be written to. */
  static of(login: Login): SharedLogin | undefined {
    const key = JSON.stringify([login.user, login.host, login.port])
    if (SharedLogin.#all.size === 0) process.once('exit', () => SharedLogin.#closeAll())
    if (!SharedLogin.#all.has(key)) {
      const folder = IS_WINDOWS ? undefined : privateFolder()
      SharedLogin.#all.set(key, folder === undefined ? undefined : new SharedLogin(login, folder))
    }
    return SharedLogin.#all.get(key)
  }

  get options(): readonly string[] {
    return ['ControlMaster=auto', `ControlPath=${this.#socket}`, `ControlPersist=${IDLE_SECONDS}`]
  }

  /** Whether the user's configuration shares logins to this host itself. */
  get isSharedByUser(): boolean {
    this.#isSharedByUser ??= !['', 'none'].includes(sshSetting(this.#login, 'controlpath'))
    return this.#isSharedByUser
  }

  /** How long the next connection has to wait, because logins have failed. */
  get pauseMs(): number {
    if (existsSync(this.#socket)) this.#failures = 0
    if (!this.#last || this.#failures < FREE_FAILURES) return 0
    return Math.max(0, this.#last.atMs + RETRY_MS - this.#clock.nowMs())
  }

  /** Call this when ssh has failed. The failure counts only if the shared login is not open. */
  failed(error: Error): void {
    if (existsSync(this.#socket)) return
    this.#failures++
    this.#last = { error, atMs: this.#clock.nowMs() }
  }

  /** Opens a connection. During a pause, the connection fails with the last error. */
  connect(open: (options: readonly string[]) => CommandConnection): Duplex {
    if (this.pauseMs === 0) return open(this.options).once('error', (error) => this.failed(error))
    const error = this.#last?.error
    return new Duplex({ construct: (done) => done(error), read: () => {}, write: () => {} })
  }

  /** Ends the login. The next connection makes a new one, in which the user's new groups count. */
  close(): void {
    if (existsSync(this.#socket)) callLocally(['-O', 'exit', '-S', this.#socket, '--', this.#login.host])
  }
}

/** Not in TMPDIR, which may be too long for the path of a socket. */
function privateFolder(): string | undefined {
  try {
    return mkdtempSync('/tmp/swarmctl-')
  } catch {
    return undefined
  }
}
