// Lists tasks. The API has no request that changes a task.

import { isAttachment } from '../../../api/object-facts.ts'
import { type Task, taskName } from '../../../api/objects.ts'
import { TASK_STATES } from '../../../api/spec.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { storedObject, wholeView } from '../../rbac/scoped-view.ts'
import { shownDesiredState } from '../../render/shown-desired-state.ts'
import { isUpToDate } from '../../specs/up-to-date.ts'
import { find } from '../../store/lookup.ts'
import type { StoreView } from '../../store/types.ts'
import { beginsWithOne, equalsOne, type Filters, hasLabels } from '../filters.ts'

export const TASK_FILTERS = ['name', 'id', 'label', 'service', 'node', 'desired-state', '_up-to-date', 'runtime']

/** @throws {CodedError} NO_SUCH_OBJECT if a filter names a missing service or node */
export function listTasks(view: StoreView, filters: Filters): readonly Task[] {
  if (filters.size === 0) return view.list('task').filter((task) => !isAttachment(task))
  const states = filters.get('desired-state')?.map((state) => {
    if (state !== '' && !Object.hasOwn(TASK_STATES, state.toLowerCase())) {
      throw refusal(`Invalid desired-state filter: '${state}'`)
    }
    return state.toLowerCase()
  })
  const services = filters.get('service')?.map((input) => find(view, 'service', input).id)
  const nodes = filters.get('node')?.map((input) => find(view, 'node', input).id)
  const upToDate = filters.has('_up-to-date')
  return candidates(view, services, nodes).filter(
    (task) =>
      !isAttachment(task) &&
      (services === undefined || services.includes(task.serviceId)) &&
      (nodes === undefined || nodes.includes(task.nodeId)) &&
      (states === undefined || states.includes(shownDesiredState(task))) &&
      beginsWithOne(filters, 'id', task.id) &&
      (!filters.has('name') || beginsWithOne(filters, 'name', taskName(task))) &&
      hasLabels(filters, 'label', task.serviceLabels) &&
      equalsOne(filters, 'runtime', task.spec.Runtime ?? 'container') &&
      // Compare the stored specs: a restricted caller's view hides environment values, so a change of one would go unnoticed.
      (!upToDate || isUpToDate(wholeView(view), storedObject(view, task))),
  )
}

/** All tasks that can match. With a filter for services or nodes, the store's index avoids a search of all tasks. */
function candidates(
  view: StoreView,
  services: readonly string[] | undefined,
  nodes: readonly string[] | undefined,
): readonly Task[] {
  const groups = services?.map((id) => view.tasksOfService(id)) ?? nodes?.map((id) => view.tasksOfNode(id))
  return groups ? [...new Set(groups.flat())].sort((a, b) => compareText(a.id, b.id)) : view.list('task')
}
