// Removes a node, for `node rm` and `cluster remove`, and says what that has set in motion.

import { NOTES_HEADER, type NodeRemovalJson } from '../../api/volumes/retirement.ts'
import type { Context } from '../command.ts'
import { retire } from './retirement-wait.ts'

export interface NodeRemoval {
  /** the node's name or id */
  readonly reference: string
  /** how messages name the node */
  readonly name: string
  readonly isForced: boolean
}

/** The notes go to standard error, because the output of `node rm` is Docker's. @throws {CliError} */
export async function removeNode(context: Context, { reference, name, isForced }: NodeRemoval): Promise<void> {
  const client = await context.client()
  const path = `/nodes/${encodeURIComponent(reference)}`
  const headers = { [NOTES_HEADER]: '1' }
  const answer = isForced
    ? await client.text('DELETE', path, { query: { force: '1' }, headers })
    : await retire(context, {
        method: 'DELETE',
        path,
        headers,
        blockersPath: `/swarmd${path}/drain`,
        node: `node ${name}`,
      })
  const { Notes = [] } = JSON.parse(answer.trim() || '{}') as Partial<NodeRemovalJson>
  for (const note of Notes) context.stderr.write(`${note}\n`)
}
