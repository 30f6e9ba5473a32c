// `swarmctl compose down`.

import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import { readCopy } from '../../docker/stack-copy.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { helperServices } from '../stack/helper-services.ts'
import { removeProject } from '../stack/remove.ts'
import { removeAndWait, removeLeftObjects } from '../stack/remove-part.ts'
import { liftingGuard } from '../up/lift-guard.ts'
import { doomedVolumes } from './doomed-volumes.ts'
import { wantsOrphansRemoved } from './remove-orphans.ts'
import { removeVolumes, requireVolumeRights } from './remove-volumes.ts'
import { orphanKeys, servicesToEnd } from './services.ts'
import { stopSeconds } from './stop-seconds.ts'
import { warnOfUnconfirmed } from './warn-of-unconfirmed.ts'

export async function down(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  context.outliveSession()
  const seconds = stopSeconds(flags)
  const hasVolumes = flags.on('volumes') || flags.on('volume')
  if (hasVolumes) await requireVolumeRights(context)
  const selection = await servicesToEnd(context, flags, names, 'profiles', hasVolumes)
  const isDoomed = hasVolumes ? await doomedVolumes(context, flags, selection, names) : undefined
  const { stack, all, project } = selection
  const hasOrphans = wantsOrphansRemoved(flags, selection)
  const own = [...selection.keys, ...(hasOrphans ? orphanKeys(selection) : [])].map((key) => scopedName(stack, key))
  const helpers = own.flatMap((name) => helperServices(name, all))
  const services = all.filter((one) => own.includes(one.Spec.Name ?? '') || helpers.includes(one))
  const remove = async (): Promise<void> => {
    if (names.length > 0 && services.length === 0) context.stderr.write(`Nothing found of ${names.join(', ')}\n`)
    else if (names.length > 0) await removeAndWait(context, stack, services, seconds)
    else if (!project || hasOrphans || services.length === all.length) await removeProject(context, stack, seconds)
    else {
      await removeAndWait(context, stack, services, seconds)
      await removeLeftObjects(context, stack, services)
      const left = orphanKeys(selection).map((key) => scopedName(stack, key))
      context.stderr.write(
        `Leaving ${left.join(', ')}, which the files do not have: --remove-orphans removes them too\n`,
      )
    }
    // The removal waits for no node that is down. After Ctrl-C, it has named the rest itself.
    if (!context.interrupted().aborted) await warnOfUnconfirmed(context, stack, services)
    if (isDoomed) await removeVolumes(context, isDoomed)
    const copy = isDoomed && names.length === 0 && (await readCopy(await context.client(), stack))
    if (copy)
      context.stderr.write(
        `${stack} is still a copy of ${copy.Source}, and keeps the data of its folders. To delete all its data, run \`${PROGRAM} down --volumes\`\n`,
      )
  }
  const isForced = flags.on('lift-guard')
  await (names.length > 0 && !isForced ? remove() : liftingGuard(context, stack, isForced, remove))
}
