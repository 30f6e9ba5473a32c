// Keeps the tasks of a copy of a stack (api/rbac/stack-copy.ts) from starting without its data, or where nothing could close them.

import { LEVELS } from '../../api/feature-levels.ts'
import type { Task } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { StoreView } from '../store/types.ts'
import { copyByLabels, fillText } from '../tasks/stack-copies.ts'
import { wayOutside } from '../tasks/way-outside.ts'
import type { SharedFilter } from './filter.ts'

const TOO_OLD = 'swarmd too old for a copy of a stack'

/** It applies to an open copy too, so that closing it need not move a task. */
const NEW_ENOUGH: SharedFilter = {
  check: ({ node }) => (node.olderLevel ?? Infinity) >= LEVELS.stackCopies,
  asks: TOO_OLD,
  what: TOO_OLD,
  explain: (nodes) => `${TOO_OLD} on ${countText(nodes, 'node')}`,
  detail: () => 'it could not keep the task from reaching the outside; upgrade it',
  dependsOnTasks: false,
}

export function copyFilters(view: StoreView, { serviceLabels, spec }: Task): readonly SharedFilter[] {
  const copy = copyByLabels(view, serviceLabels)
  if (!copy) return []
  // Requests with such a spec are refused. But the leader's own rollback of a failed update can bring back one from before the closing.
  const way = copy.AllowsOutside ? undefined : wayOutside(view, serviceLabels, spec)
  const ofWay = way && `its stack is a copy, and without --allow-outside no task runs that ${way.does}`
  const what = copy.Fill.HasData ? ofWay : fillText(serviceLabels[STACK_LABEL] ?? '', copy)
  if (!what) return [NEW_ENOUGH]
  return [{ check: () => false, asks: what, what, explain: () => what, dependsOnTasks: false }]
}
