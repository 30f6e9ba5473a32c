// The flags of `swarmctl service logs`, some of which `swarmctl compose logs` has too.

import { parseInt64 } from '../../../lib/go-text/strconv.ts'
import { type Flag, parsed, switchType, textType } from '../../line/flags.ts'

export const logsFlags: readonly Flag[] = [
  { name: 'details', type: switchType, help: 'Show extra details provided to logs' },
  { name: 'earlier', type: switchType, help: 'Also show removed services of the same name' },
  { name: 'follow', short: 'f', type: switchType, help: 'Follow log output' },
  { name: 'grep', type: textType, help: 'Show only lines that match a regular expression' },
  { name: 'ignore-case', short: 'i', type: switchType, help: 'Let --grep ignore upper and lower case' },
  { name: 'no-kept', type: switchType, help: 'Leave out tasks that "service ps" no longer lists' },
  { name: 'no-resolve', type: switchType, help: 'Do not map IDs to Names in output' },
  { name: 'no-task-ids', type: switchType, help: 'Do not include task IDs in output' },
  { name: 'no-trunc', type: switchType, help: 'Do not truncate output' },
  { name: 'raw', type: switchType, help: 'Do not neatly format logs' },
  {
    name: 'since',
    type: textType,
    help: 'Show logs since timestamp (e.g. "2013-01-02T13:23:37Z") or relative (e.g. "42m" for 42 minutes)',
  },
  tailFlag('Number of lines to show from the end of the logs'),
  { name: 'timestamps', short: 't', type: switchType, help: 'Show timestamps' },
  { name: 'until', type: textType, help: 'Show logs before a timestamp, or a relative time as for --since' },
]

/** The flag --tail, whose value is "all" or a number. */
export function tailFlag(help: string): Flag {
  const type = parsed('string', (text) => text === 'all' || parseInt64(text))
  return { name: 'tail', short: 'n', type, help, shownDefault: '"all"' }
}
