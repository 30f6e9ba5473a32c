// Gives deployed services new containers, for `compose restart` and `up --force-recreate`.

import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { forcedUpdate } from '../../../api/services/forced-update.ts'
import { isTerminal } from '../../../api/spec.ts'
import { dependenciesOf, onlyOptional } from '../../../api/stacks/depends-on.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { INTERRUPTED_EXIT_CODE } from '../../line/interruption.ts'
import { neededServices } from '../stack/remove-in-order.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { sendableStopSeconds } from '../stack/stop-time.ts'
import { awaitWithSteps, isStep } from './await-steps.ts'
import { lastTasks } from './past-tasks.ts'
import type { ProjectService } from './services.ts'
import { tasksOf } from './started-reading.ts'

export interface Replacement {
  readonly purpose: 'restart' | 'recreate'
  /** replaces the grace period of the old tasks */
  readonly seconds: number | undefined
  /** for the wait for each group of services; 0: none */
  readonly timeoutMs: number
  /** the stack's tasks before the command has changed anything */
  readonly earlier: readonly TaskJson[]
}

/**
 * Replaces the tasks of each service when those that it depends on run again, or have completed. As under Compose, a restart goes on after
 * a failure, and a recreation does not.
 */
export async function replaceTasks(
  context: Context,
  stack: string,
  chosen: readonly ProjectService[],
  replacement: Replacement,
): Promise<void> {
  if (chosen.length === 0) return
  context.outliveSession()
  const client = await context.client()
  const all = await stackServices(client, stack)
  const seconds = await sendableStopSeconds(client, replacement.seconds, namesOf(chosen))
  const optional = onlyOptional(chosen.flatMap(({ service }) => dependenciesOf(service.Spec.Labels)))
  const groups = inOrder(all, chosen)
  const old = new Set(replacement.earlier.map(({ ID }) => ID))
  const failures: string[] = []
  for (const [at, group] of groups.entries()) {
    const isInterrupted = context.interrupted().aborted
    if (isInterrupted || (failures.length > 0 && replacement.purpose === 'recreate')) {
      const names = groups.slice(at).flatMap((rest) => rest.map(({ Spec }) => Spec.Name))
      const text = [...failures, `These services were left as they are: ${names.join(', ')}`].join('\n')
      throw new CliError(text, isInterrupted ? INTERRUPTED_EXIT_CODE : 1)
    }
    const before = await tasksOf(client, stack)
    // The earlier groups have taken time, in which somebody may have scaled or removed a service.
    const services = (await stackServices(client, stack)).filter(
      (service) => group.some(({ ID }) => ID === service.ID) && !hasOnlyNewTasks(service, old, before),
    )
    for (const service of services) await force(client, service, { ...replacement, seconds })
    const steps = services.filter((service) => isStep(all, service))
    const options = { quiet: false, timeoutMs: replacement.timeoutMs, optional }
    await awaitWithSteps(context, { stack, services, steps, before }, options).catch((error: unknown) => {
      if (!(error instanceof CliError)) throw error
      failures.push(error.message)
    })
  }
  if (failures.length > 0) throw new CliError(failures.join('\n'))
}

export function namesOf(services: readonly ProjectService[]): readonly string[] {
  return services.map(({ service }) => service.Spec.Name ?? '')
}

/** Each group needs only earlier ones, also through services that are not chosen. */
function inOrder(all: readonly ServiceJson[], chosen: readonly ProjectService[]): readonly (readonly ServiceJson[])[] {
  const needs = neededServices(all)
  const isChosen = ({ ID }: ServiceJson): boolean => chosen.some(({ service }) => service.ID === ID)
  const known = new Map<string, number>()
  const placeOf = (service: ServiceJson): number => {
    const stored = all.find(({ ID }) => ID === service.ID) ?? service
    const place =
      known.get(service.ID) ?? Math.max(0, ...needs(stored).map((one) => placeOf(one) + Number(isChosen(one))))
    known.set(service.ID, place)
    return place
  }
  const services = chosen.map(({ service }) => service)
  return [...groupBy(services, placeOf)].sort(([a], [b]) => a - b).map(([, group]) => group)
}

/**
 * Whether the command has renewed the service already: in its release, as a database that has stopped for a step, or with the service
 * whose network it shares. A second time would run a one-shot service twice.
 */
function hasOnlyNewTasks({ ID }: ServiceJson, old: ReadonlySet<string>, now: readonly TaskJson[]): boolean {
  const last = lastTasks(now.filter(({ ServiceID }) => ServiceID === ID))
  const isNew = ({ ID: id, Status: { State }, Failures }: TaskJson): boolean =>
    !old.has(id) && (isTerminal(State) || (State === 'running' && !Failures))
  return last.length > 0 && last.every(isNew)
}

async function force(
  client: ApiClient,
  { ID, Version, Spec }: ServiceJson,
  { purpose, seconds }: Replacement,
): Promise<void> {
  const TaskTemplate = { ...Spec.TaskTemplate, ForceUpdate: forcedUpdate(Spec.TaskTemplate, purpose) }
  const query = { version: String(Version?.Index ?? 0), registryAuthFrom: 'spec', t: seconds?.toString() }
  await client.text('POST', `/services/${ID}/update`, { query, body: { ...Spec, TaskTemplate } })
}
