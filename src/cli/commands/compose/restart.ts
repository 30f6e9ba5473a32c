// `swarmctl compose restart`.

import { LATER_LABELS } from '../../../api/stacks/depends-on.ts'
import { packedMounts } from '../../../api/stacks/project-files.ts'
import type { Context } from '../../command.ts'
import { serviceNames } from '../../compose/service-names.ts'
import { ignoreCliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { sendableStopSeconds } from '../stack/stop-time.ts'
import { givenProject } from '../up/find-project.ts'
import { planProject } from '../up/plan-project.ts'
import { deployProject } from '../up/up.ts'
import { cutSteps, refuseHalfDoneData } from './cut-steps.ts'
import { withFlags } from './flags.ts'
import { inCluster } from './in-cluster.ts'
import { namesOf, replaceTasks } from './replace-tasks.ts'
import { deployedServices, type ProjectService } from './services.ts'
import { tasksOf } from './started-reading.ts'
import { stopSeconds } from './stop-seconds.ts'
import { hasMounts, silentPlan, warnOfEdits } from './unsent-edits.ts'
import { upFlags } from './up-flags.ts'

/** Under Compose, a restarted container sees its edited files. So this deploys those edits, but no other change to the project. */
export async function restart(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const seconds = stopSeconds(flags)
  const meant = await withDependents(context, flags, names)
  const { stack, services: found, all } = await deployedServices(context, flags, meant)
  const services = inCluster(context, found)
  const client = await context.client()
  const earlier = await tasksOf(client, stack)
  // A restart starts a stopped database. That is safe after a killed step only if the step runs again first.
  const chosen = services.map(({ service }) => service)
  const others = all.filter((service) => !chosen.includes(service))
  refuseHalfDoneData(cutSteps(others, earlier), chosen)
  await sendableStopSeconds(client, seconds, namesOf(services))
  const given = withFlags(upFlags(flags), { 'resolve-image': 'changed' })
  const planned = await silentPlan(context, given, services.filter(hasMounts))
  const changesOf = ({ service }: ProjectService): readonly string[] =>
    (planned?.prepared.plan.Actions.find(({ ID }) => ID === service.ID)?.Changes ?? [])
      .filter(({ Path, Before }) => Before !== undefined || !LATER_LABELS.some((label) => Path.includes(label)))
      .map(({ Path }) => Path)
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
      `The services restart with the settings and files of their last up. To send changes, run \`${PROGRAM} compose up -d\`\n`,
    )
  if (planned) await warnOfEdits(context, planned, rest)
  const replacement = { purpose: 'restart', seconds, timeoutMs: 0, earlier } as const
  await replaceTasks(context, stack, rest, replacement)
}

/** Only the files tell which dependents restart too. One of an inactive profile does not. */
async function withDependents(context: Context, flags: Flags, names: readonly string[]): Promise<readonly string[]> {
  if (names.length === 0 || flags.on('no-deps')) return names
  const { project } = await givenProject(context, flags)
  if (!project) return names
  const { active, restartsWith } = serviceNames(project.files, project.settings)
  const all = new Set(names)
  for (const name of all) for (const other of active) if (restartsWith(other, name)) all.add(other)
  return [...all]
}
