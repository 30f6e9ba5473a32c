// `swarmctl stack watch`. Its code in src/cli/commands/stack/watch/ is loaded only when it runs.

import type { Command } from '../../command.ts'
import type { Flag } from '../../line/flag.ts'
import { quietFlag, switchType } from '../../line/flags.ts'
import { composeFlags } from './compose-input.ts'

/** @param deployFlags those flags of `stack deploy` that apply to each deployment */
export function watchCommand(deployFlags: readonly Flag[]): Command {
  return {
    name: 'watch',
    usage: '[OPTIONS] STACK [SERVICE...]',
    summary: 'Deploy a stack, then bring changed files to its tasks and show its logs',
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
