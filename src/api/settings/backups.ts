// The settings of backups to a repository.

import { parseExpression } from '../cron/expression.ts'
import { LEVELS } from '../feature-levels.ts'
import { flag } from './formats.ts'
import { rowMaker } from './setting.ts'

const row = rowMaker({ scopes: ['cluster'], level: LEVELS.backups })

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
  includesVolume: row({
    label: 'io.swarmctl.backup',
    scopes: ['volume'],
    help: 'whether the backups to the repository include the volume',
    format: flag('true', 'false'),
    byDefault: 'true',
    role: 'deployer',
  }),
}
