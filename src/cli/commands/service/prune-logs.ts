// `swarmctl service prune-logs` deletes the logs that the nodes keep of a service.

import type { DeletedLogsJson } from '../../../api/logs/kept-logs.ts'
import { countText } from '../../../lib/text/count-text.ts'
import type { Command, Context } from '../../command.ts'
import { DaemonError } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'

async function run(context: Context, _flags: Flags, [service = '']: readonly string[]): Promise<void> {
  const client = await context.client()
  const path = `/services/${encodeURIComponent(service)}`
  const { Deleted, Missing } = await client.json<DeletedLogsJson>('DELETE', `/swarmd${path}/logs`)
  // A mistyped name must be an error: the user might otherwise believe that a log with a leaked password was deleted.
  if (Deleted === 0 && Missing.length === 0)
    await client.json('GET', path).catch((error: unknown) => {
      const isUnknown = error instanceof DaemonError && error.status === 404
      throw isUnknown ? new CliError(`no service or kept log has the name ${service}`) : error
    })
  context.stdout.write(`deleted the kept logs of ${countText(Deleted, 'task')}\n`)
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
