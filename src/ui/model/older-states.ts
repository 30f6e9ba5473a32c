// A manager of 0.9.0 does not say in its overview which services are stopped or completed. Docker's lists have the facts.

import type { OverviewService } from '../../api/observe/overview.ts'
import type { ServiceJson, TaskJson } from '../../api/responses/docker-json.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { Snapshot } from './snapshot.ts'

/** The services that may be stopped or completed, although the overview does not say so. */
export function unclearServices({ services }: Snapshot): readonly OverviewService[] {
  return [...services.values()].filter(
    ({ Stopped, External, Running, Desired }) => Stopped === undefined && !External && Running < Math.max(Desired, 1),
  )
}

/**
 * @param details a service that is older than the snapshot is not used
 * @param ended the tasks that are no longer meant to run
 */
export function withOlderStates(
  snapshot: Snapshot,
  details: readonly ServiceJson[],
  ended: readonly TaskJson[],
): Snapshot {
  const services = new Map(snapshot.services)
  const newestFirst = ended.toSorted((a, b) => parseTime(b.CreatedAt ?? '') - parseTime(a.CreatedAt ?? ''))
  for (const service of unclearServices(snapshot)) {
    const { ID, Mode, Version } = service
    const found = details.find((one) => one.ID === ID && (one.Version?.Index ?? 0) >= Version)
    if (!found) continue
    const busy = [...snapshot.tasks.values()].filter(({ ServiceID }) => ServiceID === ID).map(slotOf)
    const own = newestFirst.filter((task) => task.ServiceID === ID && !busy.includes(slotOf(task)))
    const slots = [...groupBy(own, slotOf).values()]
    const Completed = slots.filter(([last]) => last?.Status.State === 'complete').length
    services.set(ID, { ...service, Stopped: found.StoppedAt !== undefined, ...(Mode !== 'job' && { Completed }) })
  }
  return { ...snapshot, services }
}

/** In a global service, each node is a slot. */
function slotOf({ Slot, NodeID }: Pick<TaskJson, 'Slot' | 'NodeID'>): number | string | undefined {
  return Slot || NodeID
}
