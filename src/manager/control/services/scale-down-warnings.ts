// Warns when a scale down keeps replicas whose data is unreachable. It keeps those with the oldest data, even if others are serving.

import type { Volume } from '../../../api/objects.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import { currentTasks } from '../../tasks/restart-policy.ts'
import { replicas, serviceKind } from '../../tasks/service-settings.ts'
import { isDown, slotsOf } from '../../tasks/slots.ts'
import { slotsWithData } from '../../volumes/claims/seniority.ts'
import { isLost, mountedNames } from '../../volumes/records/volume-users.ts'

const MAX_NAMES = 3

/**
 * One warning for each node on which the data of a remaining replica is unavailable. The texts name only nodes, because a restricted caller
 * may not see the volumes.
 */
export function scaleDownWarnings(visible: StoreView, spec: ServiceSpec): readonly string[] {
  const current = visible.byName('service', spec.Name ?? '')
  if (!current || serviceKind(spec) !== 'replicated' || replicas(spec) >= replicas(current.spec)) return []
  const view = wholeView(visible)
  const taskOfSlot = new Map(
    slotsOf(view.tasksOfService(current.id), false).flatMap((slot) =>
      currentTasks(current, slot).map((task) => [slot.slot, task] as const),
    ),
  )
  if (taskOfSlot.size <= replicas(spec)) return []
  const kept = slotsWithData(view, { ...current, spec }).flatMap((slot) => taskOfSlot.get(slot) ?? [])
  const lost = kept.slice(0, replicas(spec)).flatMap((task) =>
    view
      .volumesOfSlot(task.serviceName, task.slot)
      .filter((volume) => volume.storage !== 'shared' && isLost(view, volume))
      .filter((volume) => mountedNames(task).some(({ name }) => name === volume.spec.Name))
      .map((volume) => ({ replica: `${spec.Name}.${task.slot}`, place: placeOf(view, volume) })),
  )
  return [...groupBy(lost, ({ place }) => place)].map(([place, group]) => {
    const names = someOf([...new Set(group.map(({ replica }) => replica))], MAX_NAMES)
    return `the scale down keeps ${names}, whose data is ${place}. The replicas with the oldest data are kept, so others stop even if they serve traffic`
  })
}

function placeOf(view: StoreView, { nodeId }: Volume): string {
  const node = view.get('node', nodeId)
  if (!node) return `on the node ${nodeId}, which is not in the cluster`
  const name = node.description.Hostname || nodeId
  return isDown(node) ? `on the node ${name}, which is down` : `missing on the node ${name}`
}
