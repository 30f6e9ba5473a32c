// Finds the deployed services of a project by their names in its Compose file.

import { isStandInName } from '../../../api/hooks/step-job.ts'
import { validKey } from '../../../api/projects/compose-key.ts'
import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { didYouMean } from '../../../lib/text/suggest.ts'
import type { Context } from '../../command.ts'
import { loadCompose } from '../../compose/load.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { type FoundProject, findProject, projectName } from '../up/find-project.ts'

export interface ProjectService {
  /** without the stack's name */
  readonly key: string
  readonly service: ServiceJson
}

/** With the services of all profiles. */
export function wholeModel({ files, settings }: FoundProject): ComposeModel {
  return loadCompose(files, { ...settings, profiles: ['*'] }).model
}

/**
 * @param names empty: all. A service of the file that is not deployed is left out.
 * @throws {CliError} for a name that the project does not have
 */
export async function deployedServices(
  context: Context,
  flags: Flags,
  names: readonly string[],
): Promise<{ readonly stack: string; readonly services: readonly ProjectService[] }> {
  const stack = await projectName(context, flags)
  const all = (await stackServices(await context.client(), stack))
    .filter(({ Spec }) => !isStandInName(Spec.Name ?? ''))
    .map((service) => ({ key: (service.Spec.Name ?? '').slice(stack.length + 1), service }))
    .sort((a, b) => compareText(a.key, b.key))
  const absent = names.filter((name) => !all.some(({ key }) => key === validKey(stack, name)))
  const known = absent.length > 0 ? wholeModel(await findProject(context, flags)).services : undefined
  const unknown = absent.find((name) => !known?.has(name))
  if (unknown !== undefined)
    throw new CliError(`no such service: ${unknown}${didYouMean(unknown, known?.keys() ?? [])}`)
  const keys = names.map((name) => validKey(stack, name))
  return { stack, services: all.filter(({ key }) => keys.length === 0 || keys.includes(key)) }
}
