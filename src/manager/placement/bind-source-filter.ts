// Keeps a task away from nodes that lack the sources of its bind mounts.

import { bindSources, EMPTY_FOLDER, isSystemPath } from '../../api/mounts/bind-sources.ts'
import type { Node, Task } from '../../api/objects.ts'
import { countText } from '../../lib/text/count-text.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ageMs } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { folderMark } from '../tasks/bind-data.ts'
import { nodeSuitsTask } from '../tasks/constraint.ts'
import { folderClaims } from '../tasks/folder-ties.ts'
import { hasEnded, isReadyAndActive } from '../tasks/slots.ts'
import type { SharedFilter } from './filter.ts'
import type { NodeInfo } from './node-info.ts'

/** How long a task waits for a node's first report on a path. The node then counts as one that cannot tell. */
const REPORT_WITHIN_MS = 3000

/** A node passes unless it has reported a source as missing. */
export function bindSourceFilter(task: Task): SharedFilter | undefined {
  const paths = requiredPaths(task)
  if (paths.length === 0) return undefined
  const missing = ({ description }: Node): readonly string[] =>
    paths.filter((path) => description.BindSources?.[path] === 'missing')
  return {
    check: ({ node }) => missing(node).length === 0,
    asks: paths,
    what: 'bind source path does not exist',
    explain: (nodes) => `bind source path does not exist on ${countText(nodes, 'node')}`,
    reason: ({ node }) => missing(node).join(', '),
    detail: ({ node }) => `create ${missing(node).join(' and ')} there`,
    dependsOnTasks: false,
  }
}

/**
 * Whether the scheduler should wait before it places the task, because a node is about to report on its bind sources. Nodes learn of a
 * path only when its service is stored, or when they connect.
 */
export function awaitsBindReports(view: StoreView, task: Task, nowMs: number): boolean {
  const paths = requiredPaths(task)
  if (paths.length === 0) return false
  const isRecent = (time = ''): boolean => ageMs(parseTime(time), nowMs) < REPORT_WITHIN_MS
  const isAboutToReport = (node: Node): boolean => {
    const states = node.description.BindSources
    if (!states || !isReadyAndActive(node) || paths.every((path) => path in states)) return false
    return isRecent(task.meta.createdAt) || isRecent(node.readySince)
  }
  return view.list('node').some(isAboutToReport)
}

/**
 * Whether the task would leave an empty folder in which its predecessor has just stopped. Some programs write only then, and the node's
 * report of that may follow the one of the stop.
 */
export function awaitsLastWrites(view: StoreView, task: Task, nowMs: number): boolean {
  return folderClaims(view, task).some(({ folder, record: { nodeId, spec } }) => {
    const home = view.get('node', nodeId)
    if (folder.ties === 'never' || home?.status.state !== 'ready' || folderMark(home, spec.Name) !== EMPTY_FOLDER)
      return false
    const hasJustStopped = (one: Task): boolean =>
      one.nodeId === nodeId && hasEnded(one) && ageMs(parseTime(one.status.timestamp), nowMs) < REPORT_WITHIN_MS
    const staysHome = isReadyAndActive(home) && nodeSuitsTask(home, task)
    return !staysHome && view.tasksOfSlot(task.serviceId, task.slot).some(hasJustStopped)
  })
}

/**
 * Prefers nodes whose bind sources have files over those with empty folders, which an engine creates whenever a container asks for a
 * missing path. Applies only to the first replica, so that the others still spread.
 */
export function filledSourcePreference(view: StoreView, task: Task): readonly ((info: NodeInfo) => boolean)[] {
  const paths = task.slot === 1 ? requiredPaths(task).filter((path) => !isSystemPath(path)) : []
  const isEmptyOn = ({ description }: Node, path: string): boolean => description.BindContents?.[path] === EMPTY_FOLDER
  const hasFiles = (node: Node, path: string): boolean =>
    node.description.BindSources?.[path] === 'local' && !isEmptyOn(node, path)
  const nodes = paths.length > 0 ? view.list('node') : []
  const uneven = paths.filter((path) => [isEmptyOn, hasFiles].every((test) => nodes.some((node) => test(node, path))))
  return uneven.length > 0 ? [({ node }) => !uneven.some((path) => isEmptyOn(node, path))] : []
}

function requiredPaths(task: Task): readonly string[] {
  const required = bindSources(task).filter(({ isCreated, isTemplate }) => !isCreated && !isTemplate)
  return [...new Set(required.map(({ path }) => path))]
}
