// `swarmctl compose kill`.

import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import type { Flags } from '../../line/flags.ts'
import { oneOffJobs } from '../stack/helper-services.ts'
import { killOneOffs } from './kill-one-offs.ts'
import { sendSignal } from './kill-signal.ts'
import { wantsOrphansRemoved } from './remove-orphans.ts'
import { servicesToEnd } from './services.ts'
import { killServices } from './stop.ts'

/** Under Compose, a killed container stays down. So SIGKILL stops the service, which would otherwise get a new task. */
export async function kill(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const signal = flags.maybe('signal') ?? 'KILL'
  const own = await servicesToEnd(context, flags, names)
  const selection = wantsOrphansRemoved(flags, own) ? await servicesToEnd(context, flags, names, 'project') : own
  if (!/^((SIG)?KILL|9)$/i.test(signal)) return await sendSignal(context, flags, selection, signal)
  const keys = selection.services.map(({ key }) => key)
  const jobs = selection.keys.flatMap((key) => oneOffJobs(scopedName(selection.stack, key), selection.all))
  if (keys.length + jobs.length === 0) return void context.stderr.write('no container to kill\n')
  const kills = [
    jobs.length > 0 && killOneOffs(context, selection, jobs),
    keys.length > 0 && killServices(context, flags, keys),
  ].filter((kill) => kill !== false)
  await Promise.allSettled(kills)
  await Promise.all(kills)
}
