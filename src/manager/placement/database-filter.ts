// Keeps a database server away from nodes whose folder lacks its data.

import type { Task } from '../../api/objects.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { StoreView } from '../store/types.ts'
import { type DatabaseFolder, databaseAdvice, databaseFolder, mayStartOn } from '../tasks/database-folder.ts'
import { admits, lacksDatabase } from '../tasks/former-folders.ts'
import { closedText } from './bind-home-filter.ts'
import type { Filter } from './filter.ts'

export function databaseFilter(view: StoreView, task: Task): Filter | undefined {
  const folder = task.nodeId === '' ? databaseFolder(view, task) : undefined
  if (!folder) return undefined
  return {
    check: ({ node }) => mayStartOn(view, folder, node),
    what: 'data of the database not available',
    explain: (nodes) => `data of the database not available on ${countText(nodes, 'node')}`,
    reason: () =>
      [`it is in ${folder.path} on ${homeText(folder)}`, ...goneText(folder), ...databaseAdvice(folder)].join('. '),
    dependsOnTasks: false,
  }
}

function homeText({ home, slot }: DatabaseFolder): string {
  if (!home) return 'a node that was removed: let that machine join again'
  return `node ${home.description.Hostname || home.id}${admits(home, slot) ? closedText(home) : ', which the constraints exclude'}`
}

function goneText({ home, directory, record }: DatabaseFolder): readonly string[] {
  const isGone = home && record.hasDatabase && lacksDatabase(home, directory)
  return isGone ? ['That node finds no database there now: mount its disk, if the folder was not moved'] : []
}
