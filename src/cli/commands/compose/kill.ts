// `swarmctl compose kill`.

import type { Context } from '../../command.ts'
import type { Flags } from '../../line/flags.ts'
import { killOneOffs } from './kill-one-offs.ts'
import { sendSignal } from './kill-signal.ts'
import { wantsOrphansRemoved } from './remove-orphans.ts'
import { deployedServices } from './services.ts'
import { killServices } from './stop.ts'

/** Under Compose, a killed container stays down. So SIGKILL stops the service, which would otherwise get a new task. */
export async function kill(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const signal = flags.maybe('signal') ?? 'KILL'
  const own = await deployedServices(context, flags, names)
  const selection = wantsOrphansRemoved(flags, own) ? await deployedServices(context, flags, names, 'project') : own
  if (!/^((SIG)?KILL|9)$/i.test(signal)) return await sendSignal(context, flags, selection, signal)
  const keys = selection.services.map(({ key }) => key)
  const kills = [killOneOffs(context, selection), ...(keys.length > 0 ? [killServices(context, flags, keys)] : [])]
  await Promise.allSettled(kills)
  await Promise.all(kills)
}
