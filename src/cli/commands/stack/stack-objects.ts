// Finds the objects of a stack by the label that names their stack, and removes such objects.

import type { NetworkJson, SecretJson, ServiceJson } from '../../../api/responses/docker-json.ts'
import { ANY_STACK, STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, DaemonError } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Filters } from '../../line/flags.ts'

/** @throws {CliError} if the name has only blanks and quotes */
export function checkStackName(name: string): void {
  if (/^[\s"']*$/u.test(name)) throw new CliError(`invalid stack name: ${quote(name)}`)
}

export function stackFilters(stack: string, filters: Filters = {}): Filters {
  return { ...filters, label: { ...filters.label, [`${STACK_LABEL}=${stack}`]: true } }
}

/** Like `stackFilters`, but also accepts ANY_STACK, which stands for all objects of the cluster and adds no filter. */
export const plannedFilters = (stack: string, filters: Filters = {}): Filters =>
  stack === ANY_STACK ? filters : stackFilters(stack, filters)

export const stackServices = (client: ApiClient, stack: string) =>
  client.json<ServiceJson[]>('GET', '/services', { filters: stackFilters(stack) })

/** The stack's networks. The stack label is checked here too, because the daemon's answer can contain local networks despite the filter. */
export async function stackNetworks(client: ApiClient, stack: string): Promise<readonly NetworkJson[]> {
  const networks = await client.json<NetworkJson[]>('GET', '/networks', { filters: stackFilters(stack) })
  return networks.filter(({ Labels }) => Labels?.[STACK_LABEL] === stack)
}

export const stackSecrets = (client: ApiClient, stack: string) =>
  client.json<SecretJson[]>('GET', '/secrets', { filters: stackFilters(stack) })

export const stackConfigs = (client: ApiClient, stack: string) =>
  client.json<SecretJson[]>('GET', '/configs', { filters: stackFilters(stack) })

/** Removes the objects and prints errors. @returns false if an object could not be removed */
export async function removeEach(context: Context, client: ApiClient, objects: readonly Removal[]): Promise<boolean> {
  let isComplete = true
  for (const object of objects) {
    context.stdout.write(`Removing ${object.kind} ${object.name}\n`)
    const error = await tryToRemove(client, object)
    if (error === undefined) continue
    report(context, object, error)
    isComplete = false
  }
  return isComplete
}

/** Removes the services in the order of their names. @returns false if a service could not be removed */
export async function removeServices(
  context: Context,
  client: ApiClient,
  services: readonly Pick<ServiceJson, 'ID' | 'Spec'>[],
): Promise<boolean> {
  const sorted = services
    .map(({ ID, Spec }): Removal => ({ kind: 'service', id: ID, name: Spec.Name ?? '' }))
    .sort((a, b) => compareText(a.name, b.name))
  return await removeEach(context, client, sorted)
}

export const report = (context: Context, { kind, id }: Removal, error: string) =>
  void context.stderr.write(`Failed to remove ${kind} ${id}: ${error}\n`)

/** @returns the daemon's error, or undefined if the object is removed or did not exist */
export async function tryToRemove(client: ApiClient, { kind, id }: Removal): Promise<string | undefined> {
  try {
    await client.text('DELETE', `/${kind}s/${encodeURIComponent(id)}`)
    return undefined
  } catch (error) {
    if (!(error instanceof DaemonError)) throw error
    return error.status === 404 ? undefined : error.message
  }
}

export interface Removal {
  readonly kind: 'service' | 'secret' | 'config' | 'network'
  readonly id: string
  readonly name: string
}
