// `swarmctl compose kill`.

import type { Context } from '../../command.ts'
import type { Flags } from '../../line/flags.ts'
import { sendSignal } from './kill-signal.ts'
import { killServices } from './stop.ts'

/** Under Compose, a killed container stays down. So SIGKILL stops the service, which would otherwise get a new task. */
export async function kill(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const signal = flags.maybe('signal') ?? 'KILL'
  if (/^((SIG)?KILL|9)$/i.test(signal)) await killServices(context, flags, names)
  else await sendSignal(context, flags, names, signal)
}
