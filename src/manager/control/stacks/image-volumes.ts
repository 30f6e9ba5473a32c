// Finds the nodes that can tell the `VOLUME`s of a service's image.

import { imageVolumePaths } from '../../../api/mounts/image-volumes.ts'
import type { Node } from '../../../api/objects.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { StoreView } from '../../store/types.ts'
import { imageOf, isJob } from '../../tasks/service-settings.ts'
import { isRunning } from '../../tasks/slots.ts'

/** The deployed specs that get another image, and may keep data in `VOLUME`s that they do not list. */
export function specsWithUnlistedVolumes(view: StoreView, wanted: readonly ServiceSpec[]): readonly ServiceSpec[] {
  return wanted.flatMap((next) => {
    const spec = view.byName('service', next.Name ?? '')?.spec
    if (!spec || spec.Labels?.[STACK_LABEL] !== next.Labels?.[STACK_LABEL] || imageOf(spec) === imageOf(next)) return []
    const keeps = spec.Labels?.[SERVICE.imageVolumes.label] === 'keep'
    return keeps && imageVolumePaths(spec.TaskTemplate?.ContainerSpec).length === 0 ? [spec] : []
  })
}

/**
 * The nodes to ask about the service's image: one on which the service runs it, or else all candidates.
 * @param isAdmin others may ask only about an image that their service runs, because a node also has the images of other stacks
 */
export function nodesWithImage(
  view: StoreView,
  spec: ServiceSpec,
  candidates: readonly Node[],
  isAdmin: boolean,
): readonly Node[] {
  if (isJob(spec) || imageOf(spec) === '') return []
  const service = view.byName('service', spec.Name ?? '')
  const isOwn = service !== undefined && service.spec.Labels?.[STACK_LABEL] === spec.Labels?.[STACK_LABEL]
  const running = (isOwn ? view.tasksOfService(service.id) : []).filter(
    (task) => isRunning(task) && task.spec.ContainerSpec?.Image === imageOf(spec),
  )
  const holders = new Set(running.map(({ nodeId }) => nodeId))
  const holder = candidates.find(({ id }) => holders.has(id))
  return holder ? [holder] : isAdmin ? candidates : []
}
