// Reports that the cluster has exactly two managers, which both must run. This is only a hint, because nothing has failed yet.

import type { Node, Service } from '../../api/objects.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsService } from '../tasks/constraint.ts'
import { isLive } from '../tasks/slots.ts'
import { nodeName, nodeReference } from '../volumes/records/volume-texts.ts'
import { command } from './problem.ts'

/** There is no hint during a promotion or demotion, because the user has already done what it would advise. */
export function twoManagersHints(view: StoreView): readonly HintJson[] {
  const nodes = view.list('node').toSorted((a, b) => compareText(nodeName(view, a.id), nodeName(view, b.id)))
  const managers = nodes.filter(({ manager }) => manager)
  const isChanging = nodes.some(({ spec, manager }) => (spec.Role === 'manager') !== (manager !== undefined))
  if (managers.length !== 2 || isChanging) return []
  const names = managers.map(({ id }) => nodeName(view, id)).join(' and ')
  const workers = nodes.filter(mayBePromoted)
  const worker = workers.find((one) => !view.list('service').some((service) => needsAsWorker(view, service, one)))
  const remedy = worker ? 'Promote a worker' : 'Join a third server as a manager'
  const caution =
    !worker && workers.length > 0 ? ' A promoted worker could no longer run the services that must run on workers.' : ''
  return [
    {
      Summary: `the cluster has two managers, ${names}, and survives the loss of neither`,
      Advice: `Without one of them, containers keep running, but nothing is changed or replaced. ${remedy}: of three managers, any one may fail. Or demote one: then only the other must run.${caution}`,
      Command: worker
        ? command('node', 'promote', nodeReference(view, worker.id))
        : command('swarm', 'join-token', 'manager'),
    },
  ]
}

/** A drained or paused worker may be about to leave. */
function mayBePromoted({ manager, spec, status }: Node): boolean {
  return !manager && status.state === 'ready' && spec.Availability === 'active'
}

/**
 * A database with the constraint `node.role==worker` would go down with the promotion of its node. A service whose tasks have no node now
 * may return to this one, for example to its volume.
 */
function needsAsWorker(view: StoreView, { id, spec }: Service, worker: Node): boolean {
  const meets = (node: Node): boolean => nodeSuitsService(node, spec)
  if (!meets(worker) || meets({ ...worker, role: 'manager' })) return false
  const live = view.tasksOfService(id).filter(isLive)
  return live.length === 0 || live.some(({ slot, nodeId }) => slot === 0 || !nodeId || nodeId === worker.id)
}
