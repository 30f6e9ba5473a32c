// The foreground part of `swarmctl compose up`.

import { sleep } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { withFlags } from './flags.ts'
import { printLogs } from './logs.ts'
import { untilAllCompleted } from './one-shot.ts'
import type { ProjectService } from './services.ts'

/** The end of a task can be known before its last lines have arrived. */
const LAST_LINES_MS = 2_000

/** Follows the logs until Ctrl-C, or until all these services have done their work. */
export async function attach(context: Context, flags: Flags, services: readonly ProjectService[]): Promise<void> {
  const done = new AbortController()
  const signal = AbortSignal.any([context.interrupted(), done.signal])
  const following = Object.create(context, { interrupted: { value: () => signal } }) as Context
  const names = services.map(({ service }) => service.Spec.Name ?? '')
  const waiting = untilAllCompleted(context, names, signal).then(() => sleep(context.clock, LAST_LINES_MS, signal))
  const ended = [printLogs(following, withFlags(flags, { follow: true }), services, context.stderr), waiting]
  await Promise.all(ended.map((one) => one.finally(() => done.abort())))
  if (context.interrupted().aborted)
    context.stderr.write(`The project keeps running. To stop it: ${PROGRAM} compose down\n`)
}
