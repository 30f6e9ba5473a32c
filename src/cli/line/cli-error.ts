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

/** Calls `work` for each item in turn, also after a CliError. @returns the messages of these errors */
export async function collectErrors<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<string[]> {
  const errors: string[] = []
  for (const item of items) {
    try {
      await work(item)
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      errors.push(error.message)
    }
  }
  return errors
}

/** A `catch` handler that turns a CliError into undefined, for a request whose answer is optional. */
export function ignoreCliError(error: unknown): undefined {
  if (error instanceof CliError) return undefined
  throw error
}

/** Ends a command that has changed nothing yet, if there is a refusal. @throws {CliError} */
export function refuseAll(refusals: readonly string[]): void {
  if (refusals.length > 0) throw new CliError(`${refusals.join('\n\n')}\n\nNothing was changed.`)
}
