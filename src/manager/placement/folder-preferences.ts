// The nodes that a replica prefers for folders that do not tie it.

import { asItsReplica } from '../../api/hooks/step-job.ts'
import type { Task, Volume } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { lastStarted, leftDirectories, writesTo } from '../tasks/bind-data.ts'
import { claimedFolders, folderClaims, isGivenUp } from '../tasks/folder-ties.ts'
import type { NodeInfo } from './node-info.ts'

type Places = readonly { readonly nodeId: string }[]
type Preferences = readonly ((info: NodeInfo) => boolean)[]

/** The best first: where the slot has run, where it had to leave data, and where a removed service has written to a parent or a subfolder. */
export function folderPreferences(view: StoreView, task: Task): Preferences {
  return placesOfData(view, asItsReplica(task)).flatMap(preferenceFor)
}

export function logPreference(view: StoreView, task: Task): Preferences {
  return preferenceFor(
    folderClaims(view, asItsReplica(task)).flatMap(({ folder, record }) => (folder.isLog ? record : [])),
  )
}

function preferenceFor(places: Places): Preferences {
  return places.length > 0 ? [({ node }) => places.some(({ nodeId }) => nodeId === node.id)] : []
}

function placesOfData(view: StoreView, task: Task): readonly Places[] {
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
