// `swarmctl compose up`.

import { validKey } from '../../../api/projects/compose-key.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { INTERRUPTED_EXIT_CODE } from '../../line/interruption.ts'
import { releaseFlags } from '../stack/release/release-flags.ts'
import { sendableStopSeconds, stoppedByPlan } from '../stack/stop-time.ts'
import { type ProjectChoice, planProject } from '../up/plan-project.ts'
import { buildMode } from '../up/project-builds.ts'
import { upPlanned } from '../up/up.ts'
import { attach } from './attach.ts'
import { completed } from './one-shot.ts'
import { orphansToRemove, removeOrphans } from './remove-orphans.ts'
import { replaceTasks } from './replace-tasks.ts'
import { deployedServices } from './services.ts'
import { tasksOf } from './started-reading.ts'
import { stopSeconds } from './stop-seconds.ts'
import { trialUp } from './trial-up.ts'
import { upFlags } from './up-flags.ts'

export async function up(context: Context, flags: Flags, services: readonly string[]): Promise<void> {
  const seconds = stopSeconds(flags)
  if (flags.on('force-recreate') && flags.on('no-recreate'))
    throw new CliError('--force-recreate and --no-recreate are incompatible')
  const given = upFlags(flags)
  const { timeoutMs } = releaseFlags(given)
  const choice: ProjectChoice = {
    builds: buildMode(flags),
    services,
    extent: flags.on('no-deps') ? 'services' : 'both',
    isOnlyMissing: flags.on('no-recreate'),
    scale: scaleOf(flags),
  }
  if (!flags.on('dry-run') && (await orphansToRemove(context, flags)).length > 0) {
    await trialUp(context, given, choice)
    if (context.interrupted().aborted) throw new CliError('interrupted: nothing was changed', INTERRUPTED_EXIT_CODE)
    await removeOrphans(context, flags)
  }
  const planned = await planProject(context, given, choice)
  const untouched =
    planned?.prepared.plan.Actions.filter(
      ({ Kind, Action, Tasks }) => Kind === 'service' && Action !== 'create' && !Tasks,
    ) ?? []
  const isNamed = (name: string): boolean =>
    services.some((one) => name === scopedName(planned!.project.name, validKey(planned!.project.name, one)))
  const names = untouched
    .map(({ Name }) => Name)
    .filter((name) => isNamed(name) || (services.length === 0 && flags.on('force-recreate')))
  // A completed service runs again if the user names it.
  const again = flags.on('force-recreate') ? names : await completed(context, names)
  const stopping = [...again, ...(planned ? stoppedByPlan(planned.prepared.plan) : [])]
  await sendableStopSeconds(await context.client(), seconds, stopping)
  const earlier = planned && again.length > 0 ? await tasksOf(await context.client(), planned.project.name) : []
  if (planned && !(await upPlanned(context, planned, again))) return
  const deployed = await deployedServices(context, flags, services)
  await replaceTasks(
    context,
    deployed.stack,
    deployed.services.filter(({ service }) => again.includes(service.Spec.Name ?? '')),
    { purpose: flags.on('force-recreate') ? 'recreate' : 'restart', seconds, timeoutMs, earlier },
  )
  if (!flags.on('detach') && !flags.on('wait') && !flags.on('dry-run')) await attach(context, flags, deployed.services)
}

function scaleOf(flags: Flags): ReadonlyMap<string, number> {
  const pairs = flags.list('scale').map((text) => {
    const [, name, count] = /^(.+)=(\d{1,9})$/.exec(text) ?? []
    if (name === undefined) throw new CliError(`invalid --scale option ${quote(text)}: write SERVICE=NUM`)
    return [name, Number(count)] as const
  })
  return new Map(pairs)
}
