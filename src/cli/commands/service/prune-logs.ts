// `swarmctl service prune-logs` deletes the logs that the nodes keep of a service.

import type { DeletedLogsJson } from '../../../api/logs/kept-logs.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Command, Context } from '../../line/command.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'

async function run(context: Context, _flags: Flags, [service = '']: readonly string[]): Promise<void> {
  const path = `/swarmd/services/${encodeURIComponent(service)}/logs`
  const { Deleted, Missing } = await (await context.client()).json<DeletedLogsJson>('DELETE', path)
  context.stdout.write(`deleted the kept logs of ${Deleted} ${Deleted === 1 ? 'task' : 'tasks'}\n`)
  if (Missing.length > 0)
    throw new CliError(['these nodes may still have some, so repeat the command later:', ...Missing].join('\n  '))
}

export const pruneLogsCommand: Command = {
  name: 'prune-logs',
  usage: 'SERVICE',
  summary: 'Delete the logs that nodes keep of a service’s ended tasks',
  examples: `  ${PROGRAM} service prune-logs web`,
  flags: [],
  operands: { min: 1, max: 1 },
  completeOperand: 'service',
  run,
}
