// Removes a project's services as Compose stops them: a service stays until the tasks of those that depend on it have ended, so that they
// can finish their work with it. Services that do not wait for each other stop side by side.

import { dependenciesOf } from '../../../api/depends-on.ts'
import type { ServiceJson, TaskJson } from '../../../api/docker-json.ts'
import { networkOwnerName } from '../../../api/service-labels.ts'
import { strongComponents } from '../../../lib/collections/strong-components.ts'
import { formatDuration } from '../../../lib/go-text/fmt.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { sleep } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import { stopMs, tasksLeft } from '../wait-for-stop.ts'
import { plannedFilters, removeServices, stackServices } from './stack-objects.ts'

const POLL_MS = 200

/** A removed service whose tasks may still need other services. */
interface Stopping {
  readonly service: ServiceJson
  readonly sinceMs: number
  isAnnounced: boolean
}

/**
 * After Ctrl-C, removes the remaining services at once. Does not wait for the tasks of the last services.
 * @returns false if a service could not be removed
 * @throws {CliError} if somebody deploys a removed service again, which then needs the remaining ones
 */
export async function removeInOrder(
  context: Context,
  stack: string,
  services: readonly ServiceJson[],
): Promise<boolean> {
  const client = await context.client()
  const interrupted = context.interrupted()
  const reader = new RetryingReader(context.clock)
  const needs = neededServices(services)
  let left = services.toSorted((a, b) => compareText(a.Spec.Name ?? '', b.Spec.Name ?? ''))
  let stopping: readonly Stopping[] = []
  let isComplete = true
  for (;;) {
    const users = interrupted.aborted ? [] : [...left, ...stopping.map(({ service }) => service)]
    const needed = new Set(users.flatMap(needs))
    for (const service of left.filter((one) => !needed.has(one))) {
      // The tasks of a service that stays would never end.
      if (!(await removeServices(context, client, [service]))) isComplete = false
      else if (needs(service).length > 0)
        stopping = [...stopping, { service, sinceMs: context.clock.nowMs(), isAnnounced: false }]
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
      refuseIfDeployed(services, left, reading.current)
      stopping = stopping.filter((one) => isAwaited(context, one, reading.tasks, needs(one.service)))
    }
    if (stopping.length === count) await sleep(context.clock, POLL_MS, interrupted)
  }
}

/** Services that depend on each other in a circle do not wait for each other. */
function neededServices(services: readonly ServiceJson[]): (service: ServiceJson) => readonly ServiceJson[] {
  const byName = new Map(services.map((service) => [service.Spec.Name, service]))
  const named = ({ Spec: { Labels } }: ServiceJson): readonly ServiceJson[] => {
    const names = new Set([...dependenciesOf(Labels).map(({ service }) => service), networkOwnerName(Labels)])
    return [...names].flatMap((name) => byName.get(name) ?? [])
  }
  const circles = strongComponents(services, named)
  return (service) => named(service).filter((other) => circles.get(other) !== circles.get(service))
}

/** Whether the service still has tasks and time to stop them. Says so the first time. */
function isAwaited(
  { clock, stdout }: Context,
  stopping: Stopping,
  tasks: readonly TaskJson[],
  needed: readonly ServiceJson[],
): boolean {
  const { ID, Spec } = stopping.service
  // During an update, a task may have another grace period than its service.
  const times = tasks.filter(({ ServiceID }) => ServiceID === ID).map((task) => stopMs(task.Spec, Spec.Labels))
  const limitMs = times.reduce((most, one) => Math.max(most, one), 0)
  if (clock.nowMs() - stopping.sinceMs >= limitMs) return false
  if (!stopping.isAnnounced)
    stdout.write(
      `Waiting up to ${formatDuration(limitMs * 1e6)} for service ${Spec.Name} to stop before ${namesOf(needed)} (Ctrl-C removes the rest at once)\n`,
    )
  stopping.isAnnounced = true
  return true
}

function refuseIfDeployed(
  all: readonly ServiceJson[],
  left: readonly ServiceJson[],
  current: readonly ServiceJson[],
): void {
  const ids = new Map(all.map(({ ID, Spec }) => [Spec.Name, ID]))
  const again = current.filter(({ ID, Spec }) => (ids.get(Spec.Name) ?? ID) !== ID)
  if (again.length > 0)
    throw new CliError(`somebody has deployed ${namesOf(again)} again, so the rest is not removed: ${namesOf(left)}`)
}

function namesOf(services: readonly ServiceJson[]): string {
  return services.map(({ Spec }) => Spec.Name).join(', ')
}
