// Keeps a database server away from nodes whose folder lacks its data.

import type { Node, Task } from '../../api/objects.ts'
import { countText } from '../../lib/text/count-text.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import type { StoreView } from '../store/types.ts'
import { leftDirectories } from '../tasks/bind-data.ts'
import {
  COPY_COMMAND,
  type DatabaseFolder,
  databaseAdvice,
  databaseFolder,
  mayHaveDatabase,
  mayStartOn,
} from '../tasks/database-folder.ts'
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
    reason: ({ node }) =>
      folder.isGivenUp
        ? copyText(view, folder, node)
        : [
            `it is in ${folder.path} on ${homeText(folder)}`,
            ...goneText(folder),
            ...unusedCopyText(view, folder),
            ...lackText(view, folder),
            ...databaseAdvice(folder),
          ].join('. '),
    dependsOnTasks: false,
  }
}

function copyText(view: StoreView, { slot, path }: DatabaseFolder, { id, description }: Node): string {
  const name = description.Hostname || id
  if (!leftDirectories(view, slot).some(({ nodeId }) => nodeId === id)) return `another node has a database in ${path}`
  return `${path} on node ${name} has an outdated database, which ${slot.serviceName} has left. Empty that folder, or accept it with \`${shellText(['swarmctl', 'volume', 'rm', `${id}/${path}`])}\``
}

function homeText({ home, slot }: DatabaseFolder): string {
  if (!home) return 'a node that was removed: let that machine join again'
  return `node ${home.description.Hostname || home.id}${admits(home, slot) ? closedText(home) : ', which the constraints exclude'}`
}

function goneText(folder: DatabaseFolder): readonly string[] {
  const { home, record } = folder
  const isGone = home && record.hasDatabase && lacksDatabase(home, folder)
  return isGone ? ['That node finds no database there now: mount its disk, if the folder was not moved'] : []
}

/** Why the other databases at that path do not count, although the folder is gone from its drained node. */
function unusedCopyText(view: StoreView, folder: DatabaseFolder): readonly string[] {
  const { home, slot, directory } = folder
  if (home?.spec.Availability !== 'drain' || home.description.BindSources?.[directory] !== 'missing') return []
  const copies = view.list('node').filter((node) => admits(node, slot) && mayHaveDatabase(node, folder))
  const recorded = home.description.StoppedFolders?.[directory]
  const say = (fact: string, applies: (digest: string | undefined) => boolean): readonly string[] => {
    const found = copies.filter(({ description }) => applies(description.FolderCopies?.[directory]))
    const names = found.map(({ id, description }) => description.Hostname || id).sort()
    return names.length > 0 ? [`The copy on ${names.join(', ')} ${fact}`] : []
  }
  if (!recorded)
    return say(`may be outdated: there is no record of the folder as ${slot.serviceName} has left it`, () => true)
  return [
    ...say(
      `is not the same data: its files' paths, sizes or times differ from those that ${slot.serviceName} has left. If you have moved the folder, copy it again with \`${COPY_COMMAND}\``,
      (digest) => Boolean(digest) && digest !== recorded,
    ),
    ...say('may be outdated: no digest of it is known', (digest) => !digest),
  ]
}

/** An operator who has copied the folder must learn which directory counts, because a label may name the wrong one. */
function lackText(view: StoreView, folder: DatabaseFolder): readonly string[] {
  const { home, slot, directory } = folder
  if (!home || admits(home, slot)) return []
  const hasCopy = view.list('node').some((node) => admits(node, slot) && mayHaveDatabase(node, folder))
  return hasCopy ? [] : [`No node that they allow has a database in ${directory}`]
}
