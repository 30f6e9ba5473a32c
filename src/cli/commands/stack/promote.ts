// `swarmctl stack promote`.

import type { Command } from '../../command.ts'
import { checkStackName } from './stack-objects.ts'

export const promoteCommand: Command = {
  name: 'promote',
  usage: 'STACK',
  summary: 'Make a copy that --data-from has created an ordinary stack',
  examples: '  swarmctl stack promote staging',
  flags: [],
  operands: { min: 1, max: 1 },
  completeOperand: 'stack',
  run: async (context, _flags, [stack = '']) => {
    checkStackName(stack)
    await (await context.client()).text('POST', `/swarmd/stacks/${encodeURIComponent(stack)}/promote`)
    context.stdout.write(
      `${stack} is an ordinary stack now: its schedules run, backups include it, and its tasks reach the outside\n`,
    )
  },
}
