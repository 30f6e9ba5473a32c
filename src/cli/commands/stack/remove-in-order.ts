// Removes a project's services as Compose stops them: a service stays until the tasks of those that depend on it have ended, so that they
// can finish their work with it. Services that do not wait for each other stop side by side.

import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { networkOwnerName } from '../../../api/services/service-labels.ts'
import { dependenciesOf } from '../../../api/stacks/depends-on.ts'
import { strongComponents } from '../../../lib/collections/strong-components.ts'
import { formatDuration } from '../../../lib/go-text/fmt.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { sleep } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import { stopMs, tasksLeft } from '../wait-for-stop.ts'
import { giveTime } from './give-time.ts'
import { plannedFilters, removeServices, stackServices } from './stack-objects.ts'

const POLL_MS = 200

type Removable = Pick<ServiceJson, 'ID' | 'Spec'>

/** A removed service whose tasks may still need other services. */
interface Stopping {
  readonly service: Removable
  readonly sinceMs: number
  isAnnounced: boolean
}

/**
 * After Ctrl-C, removes the remaining services at once. Does not wait for the tasks of the last services.
 * @param seconds replaces the tasks' grace period
 * @returns false if a service could not be removed
 * @throws {CliError} if somebody deploys a removed service again, which then needs the remaining ones
 */
export async function removeInOrder(
  context: Context,
  stack: string,
  services: readonly ServiceJson[],
  seconds?: number,
): Promise<boolean> {
  const client = await context.client()
  const interrupted = context.interrupted()
  const reader = new RetryingReader(context.clock)
  const needs = neededServices(services)
  let left = services.toSorted((a, b) => compareText(a.Spec.Name ?? '', b.Spec.Name ?? ''))
  const begin = (service: Removable): Stopping => ({ service, sinceMs: context.clock.nowMs(), isAnnounced: false })
  // An earlier `down` may have been cut short.
  const earlier = (await stoppingServices(client, stack)).filter((service) => needs(service).length > 0)
  const current = earlier.length > 0 ? await stackServices(client, stack) : []
  const watched = [...earlier.filter(({ Spec }) => !current.some((one) => one.Spec.Name === Spec.Name)), ...services]
  let stopping: readonly Stopping[] = earlier.map(begin)
  let isComplete = true
  for (;;) {
    const users = interrupted.aborted ? [] : [...left, ...stopping.map(({ service }) => service)]
    const needed = new Set(users.flatMap(needs))
    const due = left.filter((one) => !needed.has(one))
    if (seconds !== undefined) await giveTime(context, stack, due, seconds)
    for (const service of due) {
      // The tasks of a service that stays would never end.
      if (!(await removeServices(context, client, [service]))) isComplete = false
      else if (needs(service).length > 0) stopping = [...stopping, begin(service)]
    }
    left = left.filter((one) => needed.has(one))
    if (left.length === 0) return isComplete
    const reading = await reader.read(async () => ({
      tasks: await tasksLeft(client, plannedFilters(stack), ({ ServiceID }) =>
        stopping.some(({ service }) => service.ID === ServiceID),
      ),
      current: await stackServices(client, stack),
    }))
    const count = stopping.length
    if (reading) {
      refuseIfDeployed(watched, left, reading.current)
      stopping = stopping.filter((one) => isAwaited(context, one, reading.tasks, needs(one.service), seconds))
    }
    if (stopping.length === count) await sleep(context.clock, POLL_MS, interrupted)
  }
}

/** For a `down` that Ctrl-C has ended. */
export async function noteStillStopping(context: Context, stack: string): Promise<void> {
  const services = await stoppingServices(await context.client(), stack)
  if (services.length > 0) context.stdout.write(`Tasks of ${namesOf(services)} still run, and stop in the background\n`)
}

/** The stack's removed services whose tasks have not ended, as far as those tasks know them. */
async function stoppingServices(client: ApiClient, stack: string): Promise<readonly Removable[]> {
  const tasks = await tasksLeft(client, plannedFilters(stack), ({ RemovedService }) => RemovedService !== undefined)
  const byId = new Map(tasks.map(({ ServiceID = '', RemovedService }) => [ServiceID, RemovedService]))
  return [...byId]
    .map(([ID, Spec]) => ({ ID, Spec: { ...Spec } }))
    .sort((a, b) => compareText(a.Spec.Name ?? '', b.Spec.Name ?? ''))
}

/** Services that depend on each other in a circle do not wait for each other. */
export function neededServices<T extends Removable>(services: readonly T[]): (service: Removable) => readonly T[] {
  const byName = new Map(services.map((service) => [service.Spec.Name, service]))
  const named = ({ Spec: { Labels } }: Removable): readonly T[] => {
    const names = new Set([...dependenciesOf(Labels).map(({ service }) => service), networkOwnerName(Labels)])
    return [...names].flatMap((name) => byName.get(name) ?? [])
  }
  const circles = strongComponents<Removable>(services, named)
  return (service) => named(service).filter((other) => circles.get(other) !== circles.get(service))
}

/** Whether the service still has tasks and time to stop them. Says so the first time. */
function isAwaited(
  { clock, stdout }: Context,
  stopping: Stopping,
  tasks: readonly TaskJson[],
  needed: readonly Removable[],
  seconds: number | undefined,
): boolean {
  const { ID, Spec } = stopping.service
  // During an update, a task may have another grace period than its service.
  const times = tasks.filter(({ ServiceID }) => ServiceID === ID).map((task) => stopMs(task.Spec, Spec.Labels, seconds))
  const limitMs = times.reduce((most, one) => Math.max(most, one), 0)
  if (clock.nowMs() - stopping.sinceMs >= limitMs) return false
  if (!stopping.isAnnounced)
    stdout.write(
      `Waiting up to ${formatDuration(limitMs * 1e6)} for service ${Spec.Name} to stop before ${namesOf(needed)} (Ctrl-C removes the rest at once)\n`,
    )
  stopping.isAnnounced = true
  return true
}

function refuseIfDeployed(all: readonly Removable[], left: readonly Removable[], current: readonly Removable[]): void {
  const ids = new Map(all.map(({ ID, Spec }) => [Spec.Name, ID]))
  const again = current.filter(({ ID, Spec }) => (ids.get(Spec.Name) ?? ID) !== ID)
  if (again.length > 0)
    throw new CliError(`somebody has deployed ${namesOf(again)} again, so the rest is not removed: ${namesOf(left)}`)
}

function namesOf(services: readonly Removable[]): string {
  return services.map(({ Spec }) => Spec.Name).join(', ')
}
