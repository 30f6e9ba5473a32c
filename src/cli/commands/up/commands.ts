// The commands `swarmctl up` and `swarmctl down`.

import { compareText } from '../../../lib/text/compare-text.ts'
import type { Command } from '../../command.ts'
import { type Flag, Flags, listType, quietFlag, switchType, textType } from '../../line/flags.ts'
import { registryAuthFlag, resolveImageFlag } from '../stack/commands.ts'
import { detachFlag, timeoutFlag } from '../stack/release/release-flags.ts'
import { removeStacks } from '../stack/remove.ts'
import { checkedName, findProject } from './find-project.ts'
import { up } from './up.ts'

const projectFlags: readonly Flag[] = [
  { name: 'env-file', type: listType, help: 'File of variables for the Compose files (default ".env")' },
  { name: 'file', short: 'f', type: listType, help: 'Compose file (default "compose.yaml" and its override file)' },
  { name: 'project-name', short: 'p', type: textType, help: 'Name of the project and its stack' },
]

export const upCommand: Command = {
  name: 'up',
  usage: '[OPTIONS]',
  summary: 'Run a Compose project on the cluster',
  examples: `  swarmctl up --dry-run    # what each mount counts as, and what would change
  swarmctl up
  swarmctl up -f compose.yaml -f production.yaml -p shop --profile mail`,
  flags: [
    ...projectFlags,
    detachFlag,
    { name: 'dry-run', type: switchType, help: 'Show the plan, and build and change nothing' },
    {
      name: 'leave-volume',
      type: listType,
      help: 'Let a service go on without the data of this volume, which is kept',
    },
    { name: 'profile', type: listType, help: 'Run the services of this profile too ("*" for all)' },
    quietFlag('Suppress progress output'),
    { ...resolveImageFlag, shownDefault: '"changed"' },
    timeoutFlag,
    registryAuthFlag,
  ].sort((a, b) => compareText(a.name, b.name)),
  operands: { min: 0, max: 0 },
  run: up,
}

export const downCommand: Command = {
  name: 'down',
  usage: '[OPTIONS]',
  summary: 'Remove a Compose project from the cluster, and keep its data',
  examples: `  swarmctl down
  swarmctl down -p shop    # from any folder`,
  flags: projectFlags,
  operands: { min: 0, max: 0 },
  run: async (context, flags) => {
    const given = flags.text('project-name')
    const stack = given === '' ? (await findProject(context, flags)).name : checkedName(given)
    await removeStacks(context, new Flags(new Map()), [stack])
  },
}
