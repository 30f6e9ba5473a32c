// Deletes all data of a stack that is a copy, once its services are removed.

import type { RemovedCopyJson } from '../../../api/stacks/removed-copy.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { copyPath } from '../../docker/stack-copy.ts'

/** @returns false if data is left, so that the stack is still a copy */
export async function removeCopyData(context: Context, stack: string): Promise<boolean> {
  const { Removed, Failed, Notes } = await (await context.client()).json<RemovedCopyJson>('DELETE', copyPath(stack))
  for (const { Name, Node } of Removed) context.stdout.write(`${printable(`Removing volume ${Name} on ${Node}`)}\n`)
  const failures = Failed.map(({ Name, Node, Reason }) => `Failed to remove volume ${Name} on ${Node}: ${Reason}`)
  for (const line of [...Notes, ...failures]) context.stderr.write(`${printable(line)}\n`)
  return Failed.length === 0
}
