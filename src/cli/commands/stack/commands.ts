// The commands of `swarmctl stack`.

import { compareText } from '../../../lib/text/compare-text.ts'
import type { Command } from '../../command.ts'
import { writeConfig } from '../../compose/write-config.ts'
import {
  type Flag,
  filterFlag,
  formatFlag,
  inspectFormatFlag,
  quietFlag,
  switchType,
  textType,
} from '../../line/flags.ts'
import { openFlags } from '../open-flags.ts'
import { WHICH_RESTORE } from '../which-backup.ts'
import { buildFlag } from './builds.ts'
import { composeFlags, readCompose } from './compose-input.ts'
import { copyFlags } from './copy/copy-flags.ts'
import { deployStack, showPlan } from './deploy.ts'
import { exceptionCommands } from './exceptions.ts'
import { listStackServices, listStacks, listStackTasks } from './listings.ts'
import { promoteCommand } from './promote.ts'
import { diffReleases, inspectRelease, listHistory, rollBackStack } from './release/history.ts'
import { detachFlag, leaveVolumeFlag, messageFlag, timeoutFlag } from './release/release-flags.ts'
import { removeStacks } from './remove.ts'

const keepScaleFlag: Flag = {
  name: 'keep-scale',
  type: switchType,
  help: 'Keep the number of replicas of services for which the files state none',
}

export const rollbackFlag: Flag = {
  name: 'rollback-on-failure',
  type: switchType,
  help: 'Return all services to the last good release if one fails, or at the timeout',
}

export const pruneFlag: Flag = {
  name: 'prune',
  type: switchType,
  help: 'Prune services, secrets, configs and networks that are no longer referenced',
  since: '1.27',
}

export const resolveImageFlag: Flag = {
  name: 'resolve-image',
  type: textType,
  help: 'Query the registry to resolve image digest and supported platforms ("always", "changed", "never")',
  shownDefault: '"always"',
  since: '1.30',
  complete: ['always', 'changed', 'never'],
}

const strictFlag: Flag = {
  name: 'strict',
  type: switchType,
  help: 'Refuse Compose files of which something would be ignored, with a warning',
}

export const registryAuthFlag: Flag = {
  name: 'with-registry-auth',
  type: switchType,
  help: 'Send registry authentication details to Swarm agents',
}

const releaseCommands: readonly Command[] = [
  {
    name: 'diff',
    usage: '[OPTIONS] STACK [FROM [TO]]',
    summary: 'Show how two releases of a stack differ',
    examples: `  swarmctl stack diff shop          # what the newest release has changed
  swarmctl stack diff shop 11       # from release 11 to the newest
  swarmctl stack diff shop 11 12    # 2: they differ`,
    flags: [quietFlag('Print nothing: the exit code says whether they differ')],
    operands: { min: 1, max: 3 },
    completeOperand: 'release',
    run: diffReleases,
  },
  {
    name: 'history',
    usage: '[OPTIONS] STACK',
    summary: 'List the releases of a stack',
    examples: `  swarmctl stack history shop
  swarmctl stack history --format '{{.Number}} {{.State}} {{.Reason}}' shop`,
    flags: [formatFlag, quietFlag('Only display numbers')],
    operands: { min: 1, max: 1 },
    completeOperand: 'stack',
    run: listHistory,
  },
  {
    name: 'inspect',
    usage: '[OPTIONS] STACK [RELEASE...]',
    summary: 'Display detailed information on releases of a stack, by default the newest',
    examples: `  swarmctl stack inspect shop 12
  swarmctl stack inspect --format '{{.State}}' shop`,
    flags: [inspectFormatFlag, { name: 'specs', type: switchType, help: 'Include the whole spec of each service' }],
    operands: { min: 1, max: undefined },
    completeOperand: 'release',
    run: inspectRelease,
  },
  {
    name: 'rollback',
    usage: '[OPTIONS] STACK [RELEASE]',
    summary: 'Return all services of a stack to an earlier release',
    examples: `  swarmctl stack rollback shop       # to the good release before
  swarmctl stack rollback shop 12`,
    flags: [detachFlag, messageFlag, quietFlag('Suppress progress output'), timeoutFlag],
    operands: { min: 1, max: 2 },
    completeOperand: 'release',
    run: rollBackStack,
  },
]

export const stackCommands: readonly Command[] = [
  ...exceptionCommands,
  ...releaseCommands,
  promoteCommand,
  {
    name: 'config',
    usage: '[OPTIONS]',
    summary: 'Outputs the final config file, after doing merges and interpolations',
    examples: '  swarmctl stack config -c base.yml -c production.yml',
    flags: [
      ...composeFlags,
      {
        name: 'skip-interpolation',
        type: switchType,
        help: 'Skip interpolation and output only merged config',
      },
    ],
    operands: { min: 0, max: 0 },
    run: async (context, flags) => {
      const model = await readCompose(context, flags, {
        skipInterpolation: flags.on('skip-interpolation'),
        onWarning: (text) => void context.stderr.write(`${text}\n`),
      })
      context.stdout.write(writeConfig(model))
    },
  },
  {
    name: 'deploy',
    aliases: ['up'],
    usage: '[OPTIONS] STACK [SERVICE...]',
    summary: 'Deploy a new stack or update an existing stack',
    examples: `  swarmctl stack deploy -c compose.yml web
  swarmctl stack deploy -c base.yml -c production.yml --prune web
  swarmctl stack deploy -c compose.yml --rollback-on-failure web
  swarmctl stack deploy -c compose.yml web api      # its service api alone
  swarmctl stack deploy -c compose.yml --data-from web staging
  swarmctl stack plan -c compose.yml -o plan.json web    # look first,
  swarmctl stack deploy --plan plan.json          # then do just that`,
    flags: [
      buildFlag,
      ...composeFlags,
      ...copyFlags,
      detachFlag,
      keepScaleFlag,
      leaveVolumeFlag,
      messageFlag,
      {
        name: 'plan',
        type: textType,
        help: 'Deploy what a file of "stack plan --out" says, if nothing has changed since (with --compose-file for new secrets)',
      },
      pruneFlag,
      quietFlag('Suppress progress output'),
      resolveImageFlag,
      rollbackFlag,
      strictFlag,
      timeoutFlag,
      registryAuthFlag,
    ].sort((a, b) => compareText(a.name, b.name)),
    operands: { min: 0, max: undefined },
    run: deployStack,
  },
  {
    name: 'ls',
    aliases: ['list'],
    usage: '[OPTIONS]',
    summary: 'List stacks',
    examples: '  swarmctl stack ls',
    flags: [formatFlag],
    operands: { min: 0, max: 0 },
    run: listStacks,
  },
  {
    name: 'plan',
    usage: '[OPTIONS] STACK [SERVICE...]',
    summary: 'Show what a deployment would create, change, restart and remove, and change nothing',
    examples: `  swarmctl stack plan -c compose.yml web
  swarmctl stack plan -q -c compose.yml web        # 2: there is something to do
  swarmctl stack plan -c compose.yml --prune --format json web
  swarmctl stack plan -c compose.yml -o plan.json web`,
    flags: [
      buildFlag,
      ...composeFlags,
      {
        name: 'format',
        type: textType,
        help: 'Print the plan as "text" or "json"',
        shownDefault: '"text"',
        complete: ['text', 'json'],
      },
      keepScaleFlag,
      { name: 'out', short: 'o', type: textType, help: 'Keep the plan in this file, for "stack deploy --plan"' },
      pruneFlag,
      quietFlag('Print nothing: the exit code says whether there is something to do'),
      resolveImageFlag,
      strictFlag,
      registryAuthFlag,
    ],
    operands: { min: 1, max: undefined },
    run: showPlan,
  },
  {
    name: 'ps',
    usage: '[OPTIONS] STACK',
    summary: 'List the tasks in the stack',
    examples: '  swarmctl stack ps --filter desired-state=running shop',
    flags: [
      filterFlag,
      formatFlag,
      { name: 'no-resolve', type: switchType, help: 'Do not map IDs to Names' },
      { name: 'no-trunc', type: switchType, help: 'Do not truncate output' },
      quietFlag('Only display task IDs'),
    ],
    operands: { min: 1, max: 1 },
    completeOperand: 'stack',
    run: listStackTasks,
  },
  {
    name: 'restore',
    usage: '--from FILE [OPTIONS] STACK',
    summary: 'Recreate the missing objects of a stack from a "swarm backup" file',
    seeAlso: WHICH_RESTORE,
    examples: `  swarmctl stack restore --from swarm.age shop
  swarmctl swarm backup --snapshot 120034 > earlier.age   # an earlier state
  swarmctl stack restore --from earlier.age shop`,
    flags: [{ name: 'from', type: textType, help: 'File of "swarm backup" (required)' }, ...openFlags],
    operands: { min: 1, max: 1 },
    run: async (...given) => (await import('./restore.ts')).restoreStack(...given),
  },
  {
    name: 'rm',
    aliases: ['remove', 'down'],
    usage: '[OPTIONS] STACK [STACK...]',
    summary: 'Remove one or more stacks',
    examples: `  swarmctl stack rm shop
  swarmctl stack rm --volumes shop    # and what it has stored`,
    flags: [
      { name: 'detach', short: 'd', type: switchType, help: 'Do not wait for stack removal' },
      {
        name: 'volumes',
        type: switchType,
        help: 'Remove the volumes of the stack on all nodes as well, with what is in them',
      },
    ],
    operands: { min: 1, max: undefined },
    completeOperand: 'stack',
    run: removeStacks,
  },
  {
    name: 'services',
    usage: '[OPTIONS] STACK',
    summary: 'List the services in the stack',
    examples: '  swarmctl stack services shop',
    flags: [filterFlag, formatFlag, quietFlag('Only display IDs')],
    operands: { min: 1, max: 1 },
    completeOperand: 'stack',
    run: listStackServices,
  },
  watchCommand([keepScaleFlag, resolveImageFlag, timeoutFlag, registryAuthFlag]),
]

/**
 * `swarmctl stack watch`. Its code in src/cli/commands/stack/watch/ is loaded only when it runs.
 * @param deployFlags those flags of `stack deploy` that apply to each deployment
 */
function watchCommand(deployFlags: readonly Flag[]): Command {
  return {
    name: 'watch',
    usage: '[OPTIONS] STACK [SERVICE...]',
    summary: 'Deploy a stack, then sync changed files to its tasks and show its logs',
    examples: `  swarmctl stack watch -c compose.yml shop
  swarmctl stack watch -c compose.yml --no-up shop web    # web already runs`,
    flags: [
      ...composeFlags.map((flag) =>
        flag.name === 'compose-file' ? { ...flag, help: 'Path to a Compose file' } : flag,
      ),
      { name: 'no-up', type: switchType, help: 'Do not build and deploy before the first change' },
      quietFlag('Suppress the progress of builds and deployments'),
      ...deployFlags,
    ],
    operands: { min: 1, max: undefined },
    completeOperand: 'stack',
    run: async (...given) => (await import('./watch/watch-stack.ts')).watchStack(...given),
  }
}
