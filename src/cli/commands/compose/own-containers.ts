// Selects a project's containers among those of a node without a leader.

import { validKey } from '../../../api/projects/compose-key.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import type { Flags } from '../../line/flags.ts'
import type { EngineRequest } from '../engine-commands.ts'
import { projectName } from '../up/find-project.ts'

/** @param names empty: all services */
export async function isOfServices(
  context: Context,
  flags: Flags,
  names: readonly string[],
): Promise<EngineRequest['isMeant']> {
  const project = await projectName(context, flags)
  const services = names.map((name) => scopedName(project, validKey(project, name)))
  const index = flags.int('index')
  return ({ stack, service, task }) =>
    (names.length === 0 ? stack === project : services.includes(service)) &&
    (!index || task.Name === `${service}.${index}`)
}
