// Ends a copy in order at SIGINT, SIGTERM or SIGHUP, so that it can remove its draft and say what it has left.

import type { Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import { INTERRUPTED_EXIT_CODE } from '../../line/interruption.ts'

/** The exit code that shells report for a program that SIGHUP has ended. */
const HUNG_UP_EXIT_CODE = 129

/**
 * @param copy must fail soon after its signal aborts, whose reason is a CliError
 * @throws {CliError} that of `copy`; after a signal, with that signal's exit code
 */
export async function untilInterrupted(context: Context, copy: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const stop = new AbortController()
  const stopWith = (exitCode: number) => (): void => stop.abort(new CliError('the copy was interrupted', exitCode))
  const hangUp = stopWith(HUNG_UP_EXIT_CODE)
  context.outliveSession()
  context.interrupted().addEventListener('abort', stopWith(INTERRUPTED_EXIT_CODE))
  process.on('SIGHUP', hangUp)
  try {
    await copy(stop.signal)
  } catch (error) {
    if (!stop.signal.aborted || !(error instanceof CliError)) throw error
    throw new CliError(error.message, (stop.signal.reason as CliError).exitCode)
  } finally {
    process.off('SIGHUP', hangUp)
  }
}
