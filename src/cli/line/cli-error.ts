import { ValueError } from '../../lib/go-text/strconv.ts'

/** The exit code of a program that SIGPIPE has ended, as happens to docker when its output pipe is closed. */
export const BROKEN_PIPE = 141

/** Ends the command: `message` is printed to stderr unchanged, and the process exits with `exitCode`. */
export class CliError extends Error {
  readonly exitCode: number
  constructor(message: string, exitCode = 1) {
    super(message)
    this.exitCode = exitCode
  }
}

/** @throws {CliError} with the message of a ValueError from `read` */
export function orExplain<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof ValueError) throw new CliError(error.message)
    throw error
  }
}
