// Each command of swarmctl is an object: its flags, operands and help as data, and a `run` function. This file defines
// the type of that object, and the context that `run` receives.

import type { Duplex, Readable, Writable } from 'node:stream'
import type { Clock } from '../lib/time/clock.ts'
import type { ApiClient } from './docker/client.ts'
import type { DockerConfig } from './docker/docker-config.ts'
import type { BROKEN_PIPE } from './line/cli-error.ts'
import type { Environment, Flag, Flags, ObjectKind } from './line/flags.ts'

/** How many operands a command takes. */
export interface Operands {
  readonly min: number
  /** The most operands; undefined if there is no limit. */
  readonly max: number | undefined
}

export interface Command {
  readonly name: string
  readonly aliases?: readonly string[]
  /** The usage line after the name: "[OPTIONS] IMAGE [COMMAND] [ARG...]". */
  readonly usage: string
  readonly summary: string
  readonly examples?: string
  /** Commands for similar jobs, in the form of `examples`. */
  readonly seeAlso?: string
  readonly flags: readonly Flag[]
  readonly operands: Operands
  /** All words after the first operand are operands too, even if they look like flags (`exec web ls -l`). */
  readonly stopAtOperand?: boolean
  /** Completion offers the names of these objects as operands. */
  readonly completeOperand?: ObjectKind | readonly ObjectKind[]
  /** Completion offers these words as operands. */
  readonly operandChoices?: readonly string[]
  /** Without flags the command does nothing, so it prints its help instead. */
  readonly helpWithoutFlags?: boolean
  run(context: Context, flags: Flags, operands: readonly string[]): Promise<void>
}

export interface Context {
  readonly environment: Environment
  readonly stdin: Readable & { readonly isTTY?: boolean }
  /** Nothing changes what is written here. */
  readonly stdout: Writable & { readonly isTTY?: boolean; readonly columns?: number; readonly rows?: number }
  /** Strings go through `pasteable`, as does the message of a CliError. Write the output of other programs as a Buffer. */
  readonly stderr: Writable & { readonly isTTY?: boolean }
  /**
   * Adds the user's flags that select the cluster and the project to each command that `text` suggests. Call it for a message on `stdout`,
   * also for one that a daemon has worded, but never for data.
   */
  readonly pasteable: (text: string) => string
  readonly clock: Clock
  readonly config: DockerConfig
  /** The flags before the name of the command. */
  readonly globals: Flags
  /** "swarmctl service create", for messages that tell the user what to run. */
  readonly commandPath: string
  /** Name of the Docker context in use. */
  readonly contextName: string
  /**
   * After the first call, Ctrl-C aborts this signal instead of ending the process; a second Ctrl-C ends the process.
   */
  interrupted(): AbortSignal
  /**
   * If the reader closes the output pipe, as in `stack deploy | head -1`, a command normally finishes its work and exits with its result.
   * After this call, a closed pipe ends the command with the given code. Use it if a command streams, or waits for its output to drain.
   */
  endWithReader(exitCode: 0 | typeof BROKEN_PIPE): void
  /**
   * After this call, the command finishes its work although its terminal or ssh session is lost, and SIGTERM counts as Ctrl-C, but for the
   * exit code 143. Call it first in a command that must not end halfway.
   */
  outliveSession(): void
  /** Returns the client of the selected daemon, which the first call creates. */
  client(): Promise<ApiClient>
  /** Opens a raw connection to the daemon. Nothing has been sent on it yet. */
  dial(): Promise<Duplex>
  /** Like `client`, but if the user has selected no daemon, connects to the Docker Engine of this machine. */
  engine(): Promise<ApiClient>
}
