// Decides whether the command of `compose exec` or `compose run` gets the input and a terminal.

import type { Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { type Streams, streamsOf } from '../attached.ts'
import { withFlags } from './flags.ts'

/** -T, in either spelling; undefined if it is not given. */
export function noTty(flags: Flags): boolean | undefined {
  return flags.changed('no-tty', 'no-TTY') ? flags.on('no-tty') || flags.on('no-TTY') : undefined
}

/** As in Compose, `exec -t` insists on no terminal, so `exec -it` works in a script. @throws {CliError} */
export function execStreams(context: Context, flags: Flags): Streams {
  return streamsWithout(context, flags, flags.text('tty') === 'false' || noTty(flags))
}

/** @throws {CliError} */
export function runStreams(context: Context, flags: Flags): Streams {
  if (!flags.changed('tty')) return streamsWithout(context, flags, noTty(flags))
  if (noTty(flags) !== undefined) throw new CliError("--tty and --no-tty can't be used together")
  return streamsWithout(context, flags, !flags.on('tty'))
}

/** @param isOff undefined: a terminal is used if there is one */
function streamsWithout(context: Context, flags: Flags, isOff: boolean | undefined): Streams {
  const tty = isOff === undefined ? context.stdin.isTTY === true && context.stdout.isTTY === true : !isOff
  return streamsOf(context, withFlags(flags, { tty, interactive: flags.text('interactive') !== 'false' }))
}
