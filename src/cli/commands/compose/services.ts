// The one rule that selects the deployed services on which a command of `swarmctl compose` acts.

import { isStandInName } from '../../../api/hooks/step-job.ts'
import { validKey } from '../../../api/projects/compose-key.ts'
import { isRunService, ownerOfRunService } from '../../../api/projects/run-service.ts'
import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { didYouMean } from '../../../lib/text/suggest.ts'
import type { Context } from '../../command.ts'
import { loadCompose } from '../../compose/load.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { serviceNames } from '../../compose/service-names.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { requireVisible } from '../stack/require-visible.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { type FoundProject, type GivenProject, givenProject, nearProject, projectName } from '../up/find-project.ts'

export interface ProjectService {
  /** without the stack's name */
  readonly key: string
  readonly service: ServiceJson
}

/**
 * What a command takes if the user names no service: the files' services with an `active` profile or none, those of all their `profiles`,
 * or the whole deployed `project`. If the user has given a project's name and no file, each takes the whole project.
 */
export type Scope = 'active' | 'profiles' | 'project'

export interface Selection {
  readonly stack: string
  /** the selected services that are deployed */
  readonly services: readonly ProjectService[]
  /** the keys of all selected services. One that is not deployed may still have containers of `compose run`. */
  readonly keys: readonly string[]
  /** all that the stack has, with the jobs of one-off commands and steps */
  readonly all: readonly ServiceJson[]
  /** undefined if the user has given only the project's name, or the selection needs no file */
  readonly project: FoundProject | undefined
}

/** With the services of all profiles. */
export function wholeModel({ files, settings }: FoundProject): ComposeModel {
  return loadCompose(files, { ...settings, profiles: ['*'], skipsEnvFiles: true }).model
}

/**
 * @param names empty: those of `scope`. A name selects its service whichever file or profile has it.
 * @throws {CliError} for a name that the project does not have, and for a project that the user may not see
 */
export async function deployedServices(
  context: Context,
  flags: Flags,
  names: readonly string[],
  scope: Scope = 'active',
): Promise<Selection> {
  const needsFiles = names.length === 0 && scope !== 'project'
  const given = needsFiles
    ? await givenProject(context, flags)
    : { name: await projectName(context, flags), project: undefined }
  const selection = await select(context, given, names, scope)
  const absent = absentNames(selection, names)
  if (absent.length > 0) requireKnown(absent, await nearProject(context, flags))
  return selection
}

/**
 * Like `deployedServices`, for a command that a clean-up script repeats. Without a file, a name that is not deployed is no error, because
 * its service may be removed already.
 */
export async function servicesToEnd(
  context: Context,
  flags: Flags,
  names: readonly string[],
  scope: Scope = 'active',
  deletesVolumes = false,
): Promise<Selection> {
  const selection = await select(context, await givenProject(context, flags, deletesVolumes), names, scope)
  const absent = absentNames(selection, names)
  if (selection.project && absent.length > 0) requireKnown(absent, selection.project)
  return selection
}

async function select(
  context: Context,
  { name: stack, project }: GivenProject,
  names: readonly string[],
  scope: Scope,
): Promise<Selection> {
  const client = await context.client()
  const all = await stackServices(client, stack)
  if (all.length === 0) await requireVisible(client, stack)
  const meant =
    names.length > 0 ? names : project && scope !== 'project' ? namesOf(project, scope) : deployedKeys(stack, all)
  const keys = [...new Set(meant.map((name) => validKey(stack, name)))].sort(compareText)
  const services = keys.flatMap((key) => {
    const service = all.find(({ Spec }) => Spec.Name === `${stack}_${key}`)
    return service ? { key, service } : []
  })
  return { stack, services, keys, all, project }
}

/** The keys of the deployed services that no profile of the given files has. */
export function orphanKeys({ stack, all, project }: Pick<Selection, 'stack' | 'all' | 'project'>): readonly string[] {
  const known = project && namesOf(project, 'profiles').map((name) => validKey(stack, name))
  return deployedKeys(stack, all).filter((key) => known && !known.includes(key))
}

function namesOf({ files, settings }: FoundProject, scope: Exclude<Scope, 'project'>): readonly string[] {
  const { active, all } = serviceNames(files, settings)
  return scope === 'active' ? active : all
}

function deployedKeys(stack: string, all: readonly ServiceJson[]): readonly string[] {
  const names = all
    .filter(({ Spec }) => !isStandInName(Spec.Name ?? ''))
    .map(({ Spec }) => (isRunService(Spec) ? ownerOfRunService(Spec.Name ?? '') : (Spec.Name ?? '')))
  return [...new Set(names.map((name) => name.slice(stack.length + 1)))].sort(compareText)
}

function absentNames({ stack, all }: Selection, names: readonly string[]): readonly string[] {
  const deployed = deployedKeys(stack, all)
  return names.filter((name) => !deployed.includes(validKey(stack, name)))
}

function requireKnown(names: readonly string[], project: FoundProject | undefined): void {
  const known = project ? namesOf(project, 'profiles') : []
  const unknown = names.find((name) => !known.includes(name))
  if (unknown !== undefined) throw new CliError(`no such service: ${unknown}${didYouMean(unknown, known)}`)
}
