// Removes some services of a stack, and leaves its history and all that the other services use.

import type { SecretJson, ServiceJson } from '../../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'
import { waitForStop } from '../wait-for-stop.ts'
import { freeNames, unshared } from './remove.ts'
import { noteStillStopping, removeInOrder } from './remove-in-order.ts'
import { baseName } from './route-readings.ts'
import {
  plannedFilters,
  type Removal,
  stackConfigs,
  stackNetworks,
  stackSecrets,
  stackServices,
  tryToRemove,
} from './stack-objects.ts'

/**
 * Returns when the tasks have ended, or after Ctrl-C.
 * @param seconds replaces the tasks' grace period
 * @throws {CliError}
 */
export async function removeAndWait(
  context: Context,
  stack: string,
  services: readonly ServiceJson[],
  seconds: number | undefined,
): Promise<void> {
  if (services.length === 0) return
  if (!(await removeInOrder(context, stack, services, seconds))) throw new CliError('failed to remove some services')
  const awaited = { of: 'service', services, filters: plannedFilters(stack), seconds } as const
  const end = await waitForStop(context, awaited, new ProgressDisplay(context.stdout, context.pasteable))
  if (end.kind === 'stuck') throw new CliError(end.message)
  if (end.kind === 'interrupted') await noteStillStopping(context, stack)
}

/** Removes the stack's secrets, configs and networks that only the `removed` services used. As in Compose, one that is in use is no error. */
export async function removeLeftObjects(
  context: Context,
  stack: string,
  removed: readonly ServiceJson[],
): Promise<void> {
  const client = await context.client()
  const remaining = (await stackServices(client, stack)).flatMap(({ Spec, PreviousSpec = Spec }) => [
    Spec,
    PreviousSpec,
  ])
  const [used, needed] = [referencedIds(removed.map(({ Spec }) => Spec)), referencedIds(remaining)]
  const isLeft = (ids: readonly string[]): boolean =>
    ids.some((id) => used.has(id)) && !ids.some((id) => needed.has(id))
  const left = (all: readonly SecretJson[]): readonly SecretJson[] =>
    all.filter((one) => isLeft(all.filter((other) => baseName(other) === baseName(one)).map(({ ID }) => ID)))
  const networks = (await stackNetworks(client, stack))
    .filter(({ Id }) => isLeft([Id]))
    .map(({ Id, Name }): Removal => ({ kind: 'network', id: Id, name: Name }))
  const objects = [
    ...(await unshared(context, client, 'secret', left(await stackSecrets(client, stack)))),
    ...(await unshared(context, client, 'config', left(await stackConfigs(client, stack)))),
    ...networks,
  ]
  for (const object of objects) {
    const error = await tryToRemove(client, object)
    if (error === undefined) context.stdout.write(`Removing ${object.kind} ${object.name}\n`)
    else context.stderr.write(`Keeping ${object.kind} ${object.name}: ${error}\n`)
  }
  await freeNames(client, networks)
}

function referencedIds(specs: readonly ServiceSpec[]): ReadonlySet<string | undefined> {
  return new Set(
    specs.flatMap(({ TaskTemplate: { Networks = [], ContainerSpec: { Secrets = [], Configs = [] } = {} } = {} }) => [
      ...Networks.map(({ Target }) => Target),
      ...Secrets.map(({ SecretID }) => SecretID),
      ...Configs.map(({ ConfigID }) => ConfigID),
    ]),
  )
}
