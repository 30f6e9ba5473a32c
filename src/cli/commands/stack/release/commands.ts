// The commands of `swarmctl stack` that read and restore releases.

import type { Command } from '../../../command.ts'
import { formatFlag, inspectFormatFlag, quietFlag, switchType } from '../../../line/flags.ts'
import { diffReleases, inspectRelease, listHistory } from './history.ts'
import { detachFlag, messageFlag, timeoutFlag } from './release-flags.ts'
import { rollBackStack } from './rollback.ts'

export const releaseCommands: readonly Command[] = [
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
