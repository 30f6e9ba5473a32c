// `--remove-orphans` of `swarmctl compose`.

import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import type { Flags } from '../../line/flags.ts'
import { removeAndWait } from '../stack/remove-part.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { findProject, projectName } from '../up/find-project.ts'
import { orphanKeys, type Selection } from './services.ts'
import { stopSeconds } from './stop-seconds.ts'

/** The flag wins over the variable, also with the value `false`. */
export function wantsOrphansRemoved(flags: Flags, { project }: Pick<Selection, 'project'>): boolean {
  return flags.changed('remove-orphans') ? flags.on('remove-orphans') : project?.isOn('COMPOSE_REMOVE_ORPHANS') === true
}

/** The services that no profile of the files has; none unless the user wants them removed. */
export async function orphansToRemove(context: Context, flags: Flags): Promise<readonly ServiceJson[]> {
  const project = await findProject(context, flags)
  if (!wantsOrphansRemoved(flags, { project })) return []
  const { name: stack } = project
  const all = await stackServices(await context.client(), stack)
  const names = orphanKeys({ stack, all, project }).map((key) => scopedName(stack, key))
  return all.filter(({ Spec }) => names.includes(Spec.Name ?? ''))
}

/** As in Compose, orphans end first, so that a renamed service never runs twice. */
export async function removeOrphans(context: Context, flags: Flags): Promise<void> {
  const orphans = await orphansToRemove(context, flags)
  if (orphans.length === 0) return
  context.stdout.write('Removing the orphans first, and waiting until they have stopped\n')
  await removeAndWait(context, await projectName(context, flags), orphans, stopSeconds(flags))
}
