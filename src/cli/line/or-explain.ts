// Converts a parser's ValueError into a CliError, which ends the command.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { CliError } from './cli-error.ts'

/** @throws {CliError} with the message of a ValueError from `read` */
export function orExplain<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof ValueError) throw new CliError(error.message)
    throw error
  }
}
