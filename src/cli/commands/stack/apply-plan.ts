// Applies a plan with one request for each object, as Docker's client does. `swarm import` uses this, and so does `stack deploy` if the
// daemon is a Docker Engine or the cluster has no releases.

import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import type { PlannedAction, StackPlan } from '../../../api/stacks/stack-plan.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CreatedObjects, isRefusal, naming } from './created-objects.ts'
import type { DesiredStack } from './desired-stack.ts'
import {
  type PlannedService,
  plannedLine,
  plannedServices,
  type ServiceOptions,
  warnOfService,
} from './planned-services.ts'
import { plannedFilters, type Removal, removeEach, tryToRemove } from './stack-objects.ts'
import type { Deployed } from './wait.ts'

export interface ApplyPlanOptions extends ServiceOptions {
  /** If a step is refused, the objects that earlier steps have created are removed. */
  readonly undoesOnRefusal?: boolean
}

/**
 * Applies all steps except the removal of unused networks, secrets and configs, which `removeSurplus` does later.
 * @returns the services to wait for
 */
export async function applyPlan(
  context: Context,
  client: ApiClient,
  desired: DesiredStack,
  plan: StackPlan,
  options: ApplyPlanOptions,
): Promise<readonly Deployed[]> {
  const surplus = plan.Actions.filter(({ Kind, Action }) => Kind === 'service' && Action === 'remove')
  await removeEach(context, client, surplus.map(removal).toSorted(byName))
  const before = await client.json<ServiceJson[]>('GET', '/services', { filters: plannedFilters(plan.Stack) })
  const created = new CreatedObjects(context, client)
  const deployed: Deployed[] = []
  let isChanged = false
  try {
    await created.create(desired, plan)
    for (const service of await plannedServices(context, desired, plan, created.all, options.sendAuth)) {
      const { Name: name, Action } = service.action
      context.stdout.write(plannedLine(desired, service.action))
      const id = await send(context, client, service, options)
      if (Action === 'create') created.add({ kind: 'service', id, name })
      isChanged ||= Action === 'update'
      deployed.push({ id, name, before: before.find(({ ID }) => ID === id)?.Spec })
    }
  } catch (error) {
    if (options.undoesOnRefusal && isRefusal(error))
      await created.remove(({ kind }) =>
        kind === 'service' && isChanged ? 'an updated service may need it' : undefined,
      )
    throw error
  }
  return deployed
}

/**
 * Removes networks, secrets and configs that the stack no longer needs. If an object is still in use, it is reported
 * here, and the next deployment removes it.
 */
export async function removeSurplus(context: Context, client: ApiClient, { Actions }: StackPlan): Promise<void> {
  for (const action of Actions) {
    if (action.Action !== 'remove' || action.Kind === 'service') continue
    const error = await tryToRemove(client, removal(action))
    if (error === undefined) context.stdout.write(`Removing ${action.Kind} ${action.Name}\n`)
    else context.stderr.write(`Keeping ${action.Kind} ${action.Name} for now: ${error}\n`)
  }
}

const removal = ({ Kind, ID = '', Name }: PlannedAction): Removal => ({ kind: Kind, id: ID, name: Name })
const byName = (a: Removal, b: Removal): number => compareText(a.name, b.name)

/** Creates or updates the service. @returns its id */
async function send(
  context: Context,
  client: ApiClient,
  { action: { Name: name, ID: id, Version = 0 }, spec: body, auth }: PlannedService,
  options: ServiceOptions,
): Promise<string> {
  type Answer = { readonly ID?: string; readonly Warnings?: readonly string[] | null } | null
  const headers = auth === '' ? {} : { 'X-Registry-Auth': auth }
  const answer = await naming(
    `failed to ${id === undefined ? 'create' : 'update'} service ${name}`,
    id === undefined
      ? client.json<Answer>('POST', '/services/create', { body, headers })
      : client.json<Answer>('POST', `/services/${id}/update`, { query: { version: String(Version) }, body, headers }),
  )
  warnOfService(context, name, answer?.Warnings, options)
  return id ?? answer?.ID ?? name
}
