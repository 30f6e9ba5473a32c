// The commands `swarmctl up` and `swarmctl down`.

import { compareText } from '../../../lib/text/compare-text.ts'
import type { Command } from '../../command.ts'
import { readCopy } from '../../docker/stack-copy.ts'
import { CliError } from '../../line/cli-error.ts'
import { listType, quietFlag, switchType } from '../../line/flags.ts'
import { pruneFlag, registryAuthFlag, resolveImageFlag, rollbackFlag } from '../stack/commands.ts'
import { copyFlags } from '../stack/copy/copy-flags.ts'
import { detachFlag, messageFlag, timeoutFlag } from '../stack/release/release-flags.ts'
import { removeProject, removeProjectCopy } from '../stack/remove.ts'
import { projectName } from './find-project.ts'
import { firstStartFlag } from './first-start-flag.ts'
import { liftingGuard, liftOwnGuard } from './lift-guard.ts'
import { dataFlags, liftGuardFlag, projectFlags } from './project-flags.ts'
import { up } from './up.ts'

export const upCommand: Command = {
  name: 'up',
  usage: '[OPTIONS] [SERVICE...]',
  summary: 'Run a Compose project on the cluster',
  examples: `  swarmctl up --dry-run    # what each mount counts as, and what would change
  swarmctl up
  swarmctl up --build web    # one service and its dependencies
  swarmctl up --send ./config    # after an edit in a folder that counts as data
  swarmctl up -p staging --data-from shop    # a copy, on the data of shop
  swarmctl up -f compose.yaml -f production.yaml -p shop --profile mail`,
  flags: [
    ...projectFlags,
    ...copyFlags,
    detachFlag,
    { name: 'dry-run', type: switchType, help: 'Show the plan, and build and change nothing' },
    ...dataFlags,
    firstStartFlag,
    { name: 'no-build', type: switchType, help: 'Run the image that a service names, and not a build of the checkout' },
    { name: 'profile', type: listType, help: 'Run the services of this profile too ("*" for all)' },
    quietFlag('Suppress progress output'),
    {
      name: 'require-compose-data',
      type: switchType,
      help: 'Exit with 3, and change nothing, if Compose had the data of a new volume in another folder',
    },
    { ...resolveImageFlag, shownDefault: '"changed"' },
    timeoutFlag,
    { name: 'build', type: switchType, help: 'Build the images, as is the default' },
    messageFlag,
    pruneFlag,
    rollbackFlag,
    registryAuthFlag,
  ].sort((a, b) => compareText(a.name, b.name)),
  operands: { min: 0, max: Infinity },
  run: up,
}

export const downCommand: Command = {
  name: 'down',
  usage: '[OPTIONS]',
  summary: 'Remove a Compose project from the cluster, and keep its data',
  examples: `  swarmctl down
  swarmctl down -p shop    # from any folder
  swarmctl down -p staging --volumes    # a copy, with all its data`,
  flags: [
    ...projectFlags,
    liftGuardFlag,
    {
      name: 'volumes',
      short: 'v',
      type: switchType,
      help: 'Delete all its data too; only for a copy that --data-from has created',
    },
  ].sort((a, b) => compareText(a.name, b.name)),
  operands: { min: 0, max: 0 },
  run: async (context, flags) => {
    context.outliveSession()
    const [stack, isForced] = [await projectName(context, flags), flags.on('lift-guard')]
    if (isForced && (await liftOwnGuard(context, stack))) return
    if (flags.on('volumes') && !(await readCopy(await context.client(), stack)))
      throw new CliError(
        `there is no copy named ${stack}, so nothing is removed: --volumes is only for a stack that --data-from has created. Name the copy with -p; "swarmctl status" lists them`,
      )
    const remove = flags.on('volumes') ? removeProjectCopy : removeProject
    await liftingGuard(context, stack, isForced, () => remove(context, stack))
  },
}
