// The command `swarmctl export`.

import { compareText } from '../../../lib/text/compare-text.ts'
import type { Command } from '../../command.ts'
import { type Flag, switchType, textType } from '../../line/flags.ts'
import { projectFlags } from '../up/project-flags.ts'
import { exportProject } from './export-project.ts'

const ownFlags: readonly Flag[] = [
  { name: 'output', short: 'o', type: textType, help: 'Folder to write, which must be new or empty' },
  { name: 'snapshot', type: switchType, help: 'Export while services write, and pause them as for a backup' },
]

export const exportCommand: Command = {
  name: 'export',
  usage: '[OPTIONS] -o FOLDER',
  summary: 'Write a project and its data into a folder that Docker Compose runs',
  examples: `  swarmctl compose stop && swarmctl export -o /srv/shop-again
  swarmctl export --snapshot -o /srv/shop-trial    # while the project runs`,
  flags: [...projectFlags, ...ownFlags].sort((a, b) => compareText(a.name, b.name)),
  operands: { min: 0, max: 0 },
  run: exportProject,
}
