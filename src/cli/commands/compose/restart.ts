// `swarmctl compose restart`.

import { packedMounts } from '../../../api/project-files.ts'
import type { Context } from '../../command.ts'
import { ignoreCliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { planProject } from '../up/plan-project.ts'
import { deployProject } from '../up/up.ts'
import { withFlags } from './flags.ts'
import { deployedServices, type ProjectService } from './services.ts'

import { noteTimeout, replaceTasks, upFlags } from './up.ts'

/** Under Compose, a restart shows a container its edited files. So these travel, but no other change of the project does. */
export async function restart(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  noteTimeout(context, flags)
  const { stack, services } = await deployedServices(context, flags, names)
  const withFiles = services.filter(
    ({ service }) => packedMounts(service.Spec.TaskTemplate?.ContainerSpec ?? {}).length > 0,
  )
  const given = withFlags(upFlags(flags), { 'resolve-image': 'changed' })
  const choice = { builds: 'kept', services: withFiles.map(({ key }) => key), extent: 'services' } as const
  const planned = withFiles.length > 0 ? await planProject(context, given, choice).catch(ignoreCliError) : undefined
  const changed =
    planned?.prepared.plan.Actions.filter(({ Kind, Action }) => Kind === 'service' && Action !== 'none') ?? []
  const areFiles =
    changed.length > 0 && changed.every(({ Changes }) => Changes.every(({ Path }) => Path.includes('.Secrets')))
  if (planned && areFiles) await deployProject(context, planned)
  else if (withFiles.length > 0 && (!planned || changed.length > 0))
    context.stderr.write(
      `The services restart with the settings and files of their last up. To send changes, run \`${PROGRAM} compose up -d\`\n`,
    )
  const rest = services.filter(({ service }) => !areFiles || !changed.some(({ ID }) => ID === service.ID))
  await replaceTasks(context, stack, areFiles ? await reread(context, flags, rest) : rest)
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
