// Names the services that the label `io.swarmctl.resume` does not cover, when a command sets it.

import { CLUSTER } from '../../../api/settings/cluster.ts'
import type { UnresumedJson } from '../../../api/tasks/restart-exclusions.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { ignoreCliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'

/** The command has already succeeded, so an error here only omits the warning. */
export async function warnOfUnresumed(context: Context, flags: Flags): Promise<void> {
  if (!flags.list('label-add').some((label) => label.startsWith(`${CLUSTER.resume.label}=`))) return
  const client = await context.client()
  const all = await client.json<readonly UnresumedJson[]>('GET', '/swarmd/unresumed').catch(ignoreCliError)
  if (!all?.length) return
  const lines = [...groupBy(all, ({ Reason }) => Reason)].map(
    ([reason, services]) => `  ${printable(`${services.map(({ Service }) => Service).join(', ')}: ${reason}`)}\n`,
  )
  context.stderr.write(
    `WARNING: after a boot without a leader, these services would not be resumed:\n${lines.join('')}`,
  )
}
