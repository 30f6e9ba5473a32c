// What the commands of `swarmctl cluster` can do on a host. ssh-shell.ts implements it.

import { shellText } from '../../../../lib/text/shell-text.ts'
import type { ApiClient } from '../../../docker/client.ts'
import { CliError } from '../../../line/cli-error.ts'

export interface RunOptions {
  /** The script's standard input. Files and secrets go here. */
  readonly input?: readonly Uint8Array[]
  /** default: two minutes */
  readonly timeoutMs?: number
}

export interface HostShell {
  /** the ssh login, such as `root@n1` */
  readonly login: string
  /**
   * Runs a POSIX shell script as root, with `set -eu`. Calls share one login. It is made again when needed, as after a reboot.
   * @returns the script's standard output, without what the login has printed
   * @throws {HostError}
   */
  run(script: string, options?: RunOptions): Promise<string>
  /** Returns a new client of this host's swarmd, with the rights of root. */
  client(): ApiClient
  /** Ends the shared login, with all its connections. */
  logOut(): void
}

/**
 * - `unreachable`: the login has failed, or the connection has broken
 * - `sudo`: the login works, but cannot become root
 * - `failed`: the script has ended with an error
 * - `timeout`: the script may still run
 * - `other-machine`: the login leads to a machine that is not the wanted node
 */
export type HostErrorKind = 'unreachable' | 'sudo' | 'failed' | 'timeout' | 'other-machine'

export class HostError extends CliError {
  readonly kind: HostErrorKind
  constructor(kind: HostErrorKind, login: string, message: string) {
    super(`${login}: ${message}`)
    this.kind = kind
  }
}

const UPLOAD_MS = 30 * 60_000

/** A `catch` handler that returns a HostError as a value. */
export function keepHostError(error: unknown): HostError {
  if (error instanceof HostError) return error
  throw error
}

export function shellWord(text: string): string {
  return shellText([text])
}

/** Writes a file on the host, and creates its folder. The file appears only if all its bytes have arrived. @throws {HostError} */
export async function upload(shell: HostShell, path: string, input: readonly Uint8Array[]): Promise<void> {
  const sizeBytes = input.reduce((sum, { length }) => sum + length, 0)
  const script = `file=${shellWord(path)}
mkdir -p "\${file%/*}"
trap 'rm -f "$file.$$"' EXIT
cat >"$file.$$"
[ "$(wc -c <"$file.$$")" = ${sizeBytes} ] || { echo "the upload of $file was cut off" >&2; exit 1; }
mv -f "$file.$$" "$file"`
  await shell.run(script, { input, timeoutMs: UPLOAD_MS })
}
