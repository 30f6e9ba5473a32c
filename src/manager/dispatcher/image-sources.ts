// Decides whether a node may get an image from other nodes, and from which.

import { parseBuiltImage } from '../../api/images/built-image.ts'
import { comesFromPeers } from '../../api/images/comes-from-peers.ts'
import type { Node, Task, TaskStatus } from '../../api/objects.ts'
import { TASK_STATES } from '../../api/spec.ts'
import { compareText } from '../../lib/compare-text.ts'
import type { StoreView } from '../store/types.ts'

export type ImageSources =
  | { readonly kind: 'refused'; readonly reason: string }
  /** `nodes` may have the image; the most likely one comes first */
  | { readonly kind: 'allowed'; readonly image: string; readonly target: Node; readonly nodes: readonly Node[] }

/**
 * A node gets only the image of a task that it has to start. Any node may send a built image, because its name proves its content. Any
 * other image comes from a manager, as with `image push`: a worker must not choose the programs of other nodes.
 */
export function imageSources(view: StoreView, nodeId: string, taskId: string): ImageSources {
  const [task, target] = [view.get('task', taskId), view.get('node', nodeId)]
  if (!target || task?.nodeId !== nodeId || !isWanted(task)) {
    return { kind: 'refused', reason: 'this node has no such task to start' }
  }
  if (!comesFromPeers(task)) return { kind: 'refused', reason: 'the image of this task comes from its registry' }
  const image = imageOf(task)
  const isBuilt = parseBuiltImage(image) !== undefined
  const users = new Set(
    view
      .tasksOfService(task.serviceId)
      .filter((other) => imageOf(other) === image && other.status.container !== undefined)
      .map((other) => other.nodeId),
  )
  const rank = ({ id, role }: Node): number => (users.has(id) ? 0 : role === 'manager' ? 1 : 2)
  const nodes = view
    .list('node')
    // The target may have its own platform's part under that part's name.
    .filter(({ id, role, status }) => status.state !== 'down' && (isBuilt || (role === 'manager' && id !== nodeId)))
    .toSorted((one, other) => rank(one) - rank(other) || compareText(one.id, other.id))
  return { kind: 'allowed', image, target, nodes }
}

/** An older worker asks no other node for a built image, and reports only that it found no registry. */
export function explainedForOldWorker(task: Task, status: TaskStatus): TaskStatus {
  const image = imageOf(task)
  if (!parseBuiltImage(image) || !status.error.includes('No such image')) return status
  const error = `No such image: ${image}: this node's swarmd is too old to get it from another node: upgrade it, or deploy again with --build`
  return { ...status, error }
}

const imageOf = ({ spec }: Task): string => spec.ContainerSpec?.Image ?? ''

function isWanted({ desiredState, status }: Task): boolean {
  return TASK_STATES[desiredState] <= TASK_STATES.complete && TASK_STATES[status.state] <= TASK_STATES.running
}
