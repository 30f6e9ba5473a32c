// `swarmctl compose restart`.

import { packedMounts } from '../../../api/stacks/project-files.ts'
import type { Context } from '../../command.ts'
import { ignoreCliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { planProject } from '../up/plan-project.ts'
import { deployProject } from '../up/up.ts'
import { upCommandText } from '../up/up-command.ts'
import { withFlags } from './flags.ts'
import { inCluster } from './in-cluster.ts'
import { replaceTasks } from './replace-tasks.ts'
import { deployedServices, type ProjectService } from './services.ts'
import { stopSeconds } from './stop-seconds.ts'
import { hasMounts, silentPlan, warnOfEdits } from './unsent-edits.ts'
import { upFlags } from './up-flags.ts'

/** Under Compose, a restarted container sees its edited files. So this deploys those edits, but no other change to the project. */
export async function restart(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const seconds = stopSeconds(flags)
  const { stack, services: found } = await deployedServices(context, flags, names)
  const services = inCluster(context, found)
  const given = withFlags(upFlags(flags), { 'resolve-image': 'changed' })
  const planned = await silentPlan(context, given, services.filter(hasMounts))
  const changesOf = ({ service }: ProjectService): readonly string[] =>
    planned?.prepared.plan.Actions.find(({ ID }) => ID === service.ID)?.Changes.map(({ Path }) => Path) ?? []
  // Secrets and configs may come from variables that this shell lacks, so only services with mounted files are deployed.
  const hasOnlyEdits = (one: ProjectService): boolean =>
    packedMounts(one.service.Spec.TaskTemplate?.ContainerSpec ?? {}).length > 0 &&
    changesOf(one).length > 0 &&
    changesOf(one).every((path) => path.includes('.Secrets'))
  const edited = services.filter(hasOnlyEdits)
  const choice = { builds: 'kept', services: edited.map(({ key }) => key), extent: 'services' } as const
  const sending = edited.length > 0 && (await planProject(context, given, choice).catch(ignoreCliError))
  if (sending) await deployProject(context, sending)
  const rest = sending ? services.filter((one) => !edited.includes(one)) : services
  if (planned ? rest.some((one) => changesOf(one).length > 0) : rest.some(hasMounts))
    context.stderr.write(
      `The services restart with the settings and files of their last up. To send changes, run \`${upCommandText(flags, [], [])}\`\n`,
    )
  if (planned) await warnOfEdits(context, planned, rest)
  await replaceTasks(context, stack, sending ? await reread(context, flags, rest) : rest, seconds)
}

/** A release may have given the services new versions. */
async function reread(
  context: Context,
  flags: Flags,
  services: readonly ProjectService[],
): Promise<readonly ProjectService[]> {
  const all = (await deployedServices(context, flags, [])).services
  return all.filter(({ key }) => services.some((one) => one.key === key))
}
