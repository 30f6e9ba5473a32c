// `--remove-orphans` of `swarmctl compose`.

import { validKey } from '../../../api/projects/compose-key.ts'
import type { Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { removeEach, stackServices } from '../stack/stack-objects.ts'
import { findProject } from '../up/find-project.ts'
import { orphans } from '../up/selection.ts'
import { wholeModel } from './services.ts'

/** As in Compose, orphans are removed first, so that a renamed service never runs twice. Services of other profiles stay. */
export async function removeOrphans(context: Context, flags: Flags): Promise<void> {
  const project = await findProject(context, flags)
  if (!flags.on('remove-orphans') && !project.isOn('COMPOSE_REMOVE_ORPHANS')) return
  const { name: stack } = project
  const client = await context.client()
  const model = wholeModel(project)
  const services = new Map([...model.services].map(([key, one]) => [validKey(stack, key), one]))
  const current = await stackServices(client, stack)
  const names = orphans(
    stack,
    { ...model, services },
    current.map(({ Spec }) => Spec),
  )
  if (
    !(await removeEach(
      context,
      client,
      names.map((name) => ({ kind: 'service', id: name, name })),
    ))
  )
    throw new CliError('failed to remove some services')
}
