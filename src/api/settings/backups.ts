// The settings of backups to a repository.

import { MAX_PERIODS, parseHistoryLength } from '../backups/history-length.ts'
import { parseExpression } from '../cron/expression.ts'
import { flag, formatOf } from './formats.ts'
import { rowMaker } from './setting.ts'

const row = rowMaker(['cluster'])

const HISTORY = formatOf(
  `hours=N, days=N, weeks=N or months=N, or several with commas; N is at most ${MAX_PERIODS}, and not 0 in all`,
  ['days=14,weeks=8,months=12', 'hours=168,days=30,months=36'],
  parseHistoryLength,
)

const MAX_BIND_PATHS = 32

const BINDS = formatOf(
  `true, false, or up to ${MAX_BIND_PATHS} absolute paths of the node with commas`,
  ['true', 'false', '/srv/shop,/var/uploads'],
  (text): boolean | readonly string[] | undefined => {
    if (text === 'true' || text === 'false') return text === 'true'
    const paths = text.split(',').map((path) => path.trim())
    return paths.length <= MAX_BIND_PATHS && paths.every((path) => /^\/.{1,255}$/.test(path)) ? paths : undefined
  },
)

export const BACKUPS = {
  schedule: row({
    label: 'io.swarmctl.backups.schedule',
    help: 'when the cluster is backed up to its repository',
    format: {
      accepted: 'never, five or six fields of cron, a word such as @daily, or @every and a duration',
      examples: ['@hourly', '@daily', 'never'],
      parse: (text) => (text.trim() === 'never' ? ('never' as const) : parseExpression(text)),
    },
    byDefault: '@daily',
  }),
  history: row({
    label: 'io.swarmctl.backups.history',
    help: 'how many hours, days, weeks and months keep their last snapshot; all of the last 48 hours stay anyway',
    format: HISTORY,
    byDefault: 'days=14,weeks=8,months=12',
  }),
  volumeHistory: row({
    label: 'io.swarmctl.backup.history',
    scopes: ['volume'],
    help: "a longer history of the volume's snapshots than the cluster has",
    format: HISTORY,
    unset: "the cluster's io.swarmctl.backups.history",
    role: 'deployer',
  }),
  binds: row({
    label: 'io.swarmctl.backup.binds',
    scopes: ['service'],
    help: 'whether the backups include the folders and files that the service writes through bind mounts, or those within these paths',
    format: BINDS,
    unset: 'those with data, up to 50 GiB each',
    // The label lifts the limit on the size, and lets deployers read the snapshots.
    role: 'admin',
  }),
  includesVolume: row({
    label: 'io.swarmctl.backup',
    scopes: ['volume'],
    help: 'whether the backups to the repository include the volume',
    format: flag('true', 'false'),
    byDefault: 'true',
    role: 'deployer',
  }),
}
