// Keeps a database server away from nodes whose folder lacks its data.

import type { Task } from '../../api/objects.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { StoreView } from '../store/types.ts'
import { nodeMeetsExpressions } from '../tasks/constraint.ts'
import { type DatabaseFolder, databaseAdvice, databaseFolder, mayStartOn } from '../tasks/database-folder.ts'
import { closedText } from './bind-home-filter.ts'
import type { Filter } from './filter.ts'

export function databaseFilter(view: StoreView, task: Task): Filter | undefined {
  const folder = task.nodeId === '' ? databaseFolder(view, task) : undefined
  if (!folder) return undefined
  return {
    check: ({ node }) => mayStartOn(view, folder, node),
    what: 'data of the database not available',
    explain: (nodes) => `data of the database not available on ${countText(nodes, 'node')}`,
    reason: () => [`it is in ${folder.path} on ${homeText(folder)}`, ...databaseAdvice(folder)].join('. '),
    dependsOnTasks: false,
  }
}

function homeText({ home, slot }: DatabaseFolder): string {
  if (!home) return 'a node that was removed: let that machine join again'
  const isExcluded = !nodeMeetsExpressions(home, slot.spec.Placement?.Constraints)
  return `node ${home.description.Hostname || home.id}${isExcluded ? ', which the constraints exclude' : closedText(home)}`
}
