// Finds the tasks whose assignments an event of the store changes. An assignment has more than the task's own record: it also has facts
// about the task's service and about other tasks. A worker that is not told of such a change would keep acting on the old facts.

import { DATABASE_LABEL } from '../../api/database/role.ts'
import type { Task } from '../../api/objects.ts'
import { DEPENDS_ON_LABEL, dependenciesOf } from '../../api/stacks/depends-on.ts'
import { objectsOf, type StoreEvent, type StoreView } from '../store/types.ts'
import { loginOfTasks } from '../tasks/job-runs.ts'
import { isStoppingWriter } from '../tasks/shared-places.ts'
import { awaitedPredecessors } from '../tasks/waiting-successor.ts'

export function changedAssignments(view: StoreView, event: StoreEvent): readonly Task[] {
  if (event.objectKind === 'service')
    return [...forLogin(view, event), ...forDependencies(view, event), ...forSpec(view, event)]
  return [event.old, event.new]
    .flatMap((one) => (one?.kind === 'task' ? [one, ...awaitedPredecessors(view, one)] : []))
    .filter((task) => task.nodeId)
}

/** An assignment has the registry login of the task's service. */
function forLogin(view: StoreView, event: StoreEvent): readonly Task[] {
  const before = event.old?.kind === 'service' ? loginOfTasks(event.old) : ''
  const after = event.new?.kind === 'service' ? loginOfTasks(event.new) : ''
  return before === after ? [] : view.tasksOfService(event.id)
}

/**
 * An assignment says whether another service waits for the task to complete. That service may be created or changed after the task was
 * assigned, so a change of its dependencies concerns the tasks of the services that it names.
 */
function forDependencies(view: StoreView, { old, new: next }: StoreEvent): readonly Task[] {
  const [before, after] = [old, next].map((one) => (one?.kind === 'service' ? one.spec.Labels : undefined))
  if (before?.[DEPENDS_ON_LABEL] === after?.[DEPENDS_ON_LABEL]) return []
  return [before, after].flatMap(dependenciesOf).flatMap(({ service, condition }) => {
    const awaited = condition === 'completed' && view.byName('service', service)
    return awaited ? view.tasksOfService(awaited.id) : []
  })
}

/**
 * Every assignment has the service's current database label, so a new label concerns all tasks. The assignment of a stopping writer also
 * says which of its data new tasks may share. That follows from the current spec, so every new spec concerns those tasks.
 */
function forSpec(view: StoreView, event: StoreEvent): readonly Task[] {
  const { old, next } = objectsOf(event, 'service')
  if (old?.specVersion === next?.specVersion) return []
  const hasNewRole = old?.spec.Labels?.[DATABASE_LABEL] !== next?.spec.Labels?.[DATABASE_LABEL]
  const tasks = view.tasksOfService(event.id)
  return hasNewRole ? tasks : tasks.filter(isStoppingWriter)
}
