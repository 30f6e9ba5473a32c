// Keeps a replica on the node on whose disk it has written through a bind mount. volumes/bind-keeper.ts records that node.

import { dataMounts } from '../../api/data-mounts.ts'
import { asItsReplica } from '../../api/hooks/step-job.ts'
import type { Node, Task } from '../../api/objects.ts'
import { BINDS_LABEL } from '../../api/volumes/labels.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { StoreView } from '../store/types.ts'
import { claimedDirectories, followsBindData, lastStarted, localPaths, writtenPaths } from '../tasks/bind-data.ts'
import { nodeMeetsExpressions } from '../tasks/constraint.ts'
import { isDown } from '../tasks/slots.ts'
import type { Filter } from './filters.ts'

interface Home {
  readonly node: Node
  readonly path: string
}

export function bindHomeFilter(view: StoreView, given: Task): Filter | undefined {
  const home = given.nodeId === '' ? homeOf(view, asItsReplica(given)) : undefined
  if (!home) return undefined
  const { id, description } = home.node
  const place = `it has written to ${home.path} on node ${description.Hostname || id}`
  const wait = isDown(home.node) ? ', and waits some minutes for that node' : ''
  return {
    check: ({ node }) => node.id === id,
    what: 'data of a bind mount not available',
    explain: (nodes) => `data of a bind mount not available on ${countText(nodes, 'node')}`,
    reason: () => `${place}${wait}`,
    detail: () => `${place}${wait}; the service's label ${BINDS_LABEL}=anywhere starts without that data`,
    dependsOnTasks: false,
  }
}

/** The node to which the task must go; undefined if it has no data, or has to leave it. */
function homeOf(view: StoreView, task: Task): Home | undefined {
  const paths = writtenPaths(task)
  const { serviceId } = task.standsFor ?? task
  if (paths.length === 0 || !followsBindData(view, view.byName('service', task.serviceName))) return undefined
  const at = (nodeId: string, path: string): readonly Home[] => {
    const node = view.get('node', nodeId)
    return node && admits(view, task, node) ? [{ node, path }] : []
  }
  const claimed = claimedDirectories(view, task).flatMap(({ nodeId, spec }) => at(nodeId, spec.Name))
  // The keeper may not have recorded a task that has ended right after its start.
  const last = lastStarted(view, serviceId, task.slot)
  const unrecorded = last
    ? localPaths(view, last).flatMap((path) => (paths.includes(path) ? at(last.nodeId, path) : []))
    : []
  const earlier = paths
    .flatMap((path) => view.volumesNamed(path))
    .filter(({ leftBy }) => leftBy?.some(({ service, slot }) => service === task.serviceName && slot === task.slot))
    .flatMap(({ nodeId, spec }) => at(nodeId, spec.Name))
  return claimed[0] ?? [...unrecorded, ...earlier].find(({ node }) => !isDown(node))
}

/** A task follows its named volumes if they have moved, because it could otherwise run on no node. */
function admits(view: StoreView, task: Task, node: Node): boolean {
  const names = dataMounts(task).flatMap(({ name, isBind }) => (isBind ? [] : name))
  const hasVolumeElsewhere = view
    .volumesOfSlot(task.serviceName, task.slot)
    .some(({ spec, nodeId }) => nodeId !== node.id && names.includes(spec.Name))
  return (
    node.spec.Availability !== 'drain' &&
    nodeMeetsExpressions(node, task.spec.Placement?.Constraints) &&
    !hasVolumeElsewhere
  )
}
