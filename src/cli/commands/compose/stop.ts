// `swarmctl compose stop` and `kill`.

import type { Context } from '../../command.ts'
import type { Flags } from '../../line/flags.ts'
import { stopInOrder } from '../stack/stop-in-order.ts'
import { inCluster } from './in-cluster.ts'
import { outdatedFolderWarnings } from './outdated-folders.ts'
import { deployedServices } from './services.ts'
import { stopSeconds } from './stop-seconds.ts'

export async function stop(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  await stopAndWarn(context, flags, names, stopSeconds(flags))
}

export function killServices(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  return stopAndWarn(context, flags, names, 0)
}

async function stopAndWarn(
  context: Context,
  flags: Flags,
  names: readonly string[],
  seconds: number | undefined,
): Promise<void> {
  const { stack, services: found } = await deployedServices(context, flags, names)
  const services = inCluster(context, found).map(({ service }) => service)
  for (const text of await outdatedFolderWarnings(context, flags, stack, services)) context.stderr.write(`${text}\n`)
  await stopInOrder(context, stack, services, seconds)
}
