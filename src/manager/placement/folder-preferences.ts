// The nodes that a replica prefers for folders that do not tie it.

import { asItsReplica } from '../../api/hooks/step-job.ts'
import type { Task, Volume } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { lastStarted, leftDirectories, writesTo } from '../tasks/bind-data.ts'
import { claimedFolders, folderClaims, isGivenUp } from '../tasks/folder-ties.ts'
import type { NodeInfo } from './node-info.ts'

/**
 * The best first: where the slot has run, where it had to leave data, where a removed service has written to a parent or a subfolder, and
 * where it has its logs.
 */
export function folderPreferences(view: StoreView, given: Task): readonly ((info: NodeInfo) => boolean)[] {
  const task = asItsReplica(given)
  const logs = folderClaims(view, task).flatMap(({ folder, record }) => (folder.isLog ? record : []))
  const places = [...placesOfData(view, task), logs]
  return places.flatMap((some) => (some.length > 0 ? ({ node }) => some.some(({ nodeId }) => nodeId === node.id) : []))
}

function placesOfData(view: StoreView, task: Task): readonly (readonly { readonly nodeId: string }[])[] {
  if (claimedFolders(view, task).every(({ ties }) => ties === 'never')) return []
  const claims = folderClaims(view, task).filter(({ folder }) => !folder.isLog)
  const own = claims.flatMap((one) => (isGivenUp(view, task, one) ? [] : one.record))
  const isOfRemoved = ({ slots, spec }: Volume): boolean =>
    slots.some(({ service, slot }) => slot === task.slot && !view.byName('service', service)) &&
    writesTo(task, spec.Name)
  // The keeper may not have recorded a task that has ended right after its start.
  const last = lastStarted(view, (task.standsFor ?? task).serviceId, task.slot)
  const leftAt = ({ leftBy }: Volume): string =>
    leftBy?.find(({ service, slot }) => service === task.serviceName && slot === task.slot)?.since ?? ''
  const left = leftDirectories(view, task)
    .toSorted((a, b) => compareText(leftAt(b), leftAt(a)))
    .map((record) => [record])
  return claims.length > 0 ? [own, ...left] : [last ? [last] : [], ...left, view.list('volume').filter(isOfRemoved)]
}
