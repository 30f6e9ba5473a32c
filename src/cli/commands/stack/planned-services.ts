// Builds the final spec of each service in a plan: adds the values kept from the current spec, and the ids of secrets and configs.

import type { SecretJson } from '../../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { PlannedAction, StackPlan } from '../../../api/stacks/stack-plan.ts'
import { withKept, withReferences } from '../../../planner/plan-stack.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { anyOf } from '../../line/flags.ts'
import { type LastWarnings, printOrDefer } from '../last-warnings.ts'
import { authOf, type DesiredStack } from './desired-stack.ts'
import type { Removal } from './stack-objects.ts'

export interface PlannedService {
  readonly action: PlannedAction
  readonly spec: ServiceSpec
  /** the header X-Registry-Auth, or '' */
  readonly auth: string
  readonly containerName?: string | undefined
}

export interface ServiceOptions {
  readonly last?: LastWarnings
  readonly sendAuth: boolean
  /** The warning for each service, by service name. It is printed after the service is created or updated. */
  readonly warnings: ReadonlyMap<string, string>
  /** The plan's warnings that the user has already seen. They are not printed again when the daemon repeats them for a service. */
  readonly told?: ReadonlySet<string>
}

/** @param created the objects that were created for this plan */
export async function plannedServices(
  context: Context,
  desired: DesiredStack,
  plan: StackPlan,
  created: readonly Removal[],
  sendAuth: boolean,
): Promise<readonly PlannedService[]> {
  const client = await context.client()
  const secretNames = desired.services.flatMap(({ Secrets }) => Secrets.map(({ SecretName = '' }) => SecretName))
  const configNames = desired.services.flatMap(({ Configs }) => Configs.map(({ ConfigName = '' }) => ConfigName))
  const objects = {
    secret: await objectsByName(client, 'secret', plan, created, secretNames),
    config: await objectsByName(client, 'config', plan, created, configNames),
  }
  const wantedByName = new Map(desired.services.map((wanted) => [wanted.Spec.Name, wanted]))
  const services: PlannedService[] = []
  for (const action of plan.Actions) {
    if (action.Kind !== 'service' || action.Action === 'remove') continue
    const wanted = wantedByName.get(action.Name)
    if (!wanted) throw new Error(`the plan has a service ${action.Name} that nobody wants`)
    const reference = (kind: 'secret' | 'config', name = ''): Found => {
      const found = objects[kind].get(name)
      if (!found) throw new CliError(`service ${action.Name}: ${kind} not found: ${name}`)
      return found
    }
    const spec = withReferences(withKept(wanted.Spec, action.Kept), {
      secrets: wanted.Secrets.map((each) => {
        const { name, id } = reference('secret', each.SecretName)
        return { ...each, SecretName: name, SecretID: id }
      }),
      configs: wanted.Configs.map((each) => {
        const { name, id } = reference('config', each.ConfigName)
        return { ...each, ConfigName: name, ConfigID: id }
      }),
    })
    const auth = sendAuth ? await authOf(context, wanted) : ''
    services.push({ action, spec, auth, containerName: wanted.ContainerName })
  }
  return services
}

/** The line that Docker prints when it creates or updates a service. `id` is undefined for a service that is created. */
export function serviceLine(name: string, id: string | undefined): string {
  return id === undefined ? `Creating service ${name}\n` : `Updating service ${name} (id: ${id})\n`
}

/** Docker prints its line for an unchanged service too. */
export function plannedLine({ isProject }: DesiredStack, { Name, ID, Action }: PlannedAction): string {
  return isProject && Action === 'none' ? '' : serviceLine(Name, ID)
}

/** Prints the daemon's warnings about a service, and swarmctl's own. */
export function warnOfService(
  context: Context,
  name: string,
  texts: readonly string[] | null | undefined,
  { warnings, told, last }: Omit<ServiceOptions, 'sendAuth'>,
): void {
  const own = warnings.get(name)
  const news = (texts ?? []).filter((text) => !told?.has(`service ${name}: ${text}`))
  printOrDefer(context, name, [...news, ...(own === undefined ? [] : [own])], last)
}

interface Found {
  readonly name: string
  readonly id: string
}

/**
 * Maps the names of secrets or configs in the Compose files to the objects in the cluster: "st_key" may map to "st_key.2". The ids of the
 * stack's own objects come from the plan or from `created`, because another deployment may have reused a name for other contents. Only
 * external objects are looked up by name.
 */
async function objectsByName(
  client: ApiClient,
  kind: 'secret' | 'config',
  { Actions }: StackPlan,
  created: readonly Removal[],
  used: readonly string[],
): Promise<ReadonlyMap<string, Found>> {
  const found = new Map<string, Found>()
  for (const { Kind, Base, Name: name, ID } of Actions) {
    if (Kind !== kind || Base === undefined) continue
    const id = ID ?? created.findLast((object) => object.kind === kind && object.name === name)?.id
    if (id !== undefined) found.set(Base, { name, id })
  }
  const external = new Set(used.filter((name) => !found.has(name)))
  if (external.size === 0) return found
  const filters = { name: anyOf([...external]) }
  for (const { ID: id, Spec } of await client.json<SecretJson[]>('GET', `/${kind}s`, { filters })) {
    const { Name: name = '' } = Spec
    if (external.has(name)) found.set(name, { name, id })
  }
  return found
}
