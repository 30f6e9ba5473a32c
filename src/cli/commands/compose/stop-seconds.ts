// The flag `--timeout` of the commands that stop containers.

import { MAX_STOP_SECONDS } from '../../../api/projects/stop-timeout.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'

/** The time that replaces the tasks' grace period, if the user has given one. @throws {CliError} */
export function stopSeconds(flags: Flags): number | undefined {
  const seconds = flags.changed('timeout') ? flags.int('timeout') : undefined
  if (seconds !== undefined && (seconds < 0 || seconds > MAX_STOP_SECONDS))
    throw new CliError(`--timeout must be a number of seconds from 0 to ${MAX_STOP_SECONDS}`)
  return seconds
}
