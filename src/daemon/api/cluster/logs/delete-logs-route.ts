// DELETE /swarmd/services/{id}/logs: every node deletes the logs that it keeps of a service, which may be removed already.

import type { DeletedLogsJson } from '../../../../api/logs/kept-logs.ts'
import type { KeptLogsRequest } from '../../../../api/messages/dispatcher.ts'
import type { Node } from '../../../../api/objects.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { withinTime } from '../../../../lib/async/within-time.ts'
import { errorMessage } from '../../../../lib/errors.ts'
import { findOptional } from '../../../../manager/store/lookup.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import { sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'
import { nodeName } from './kept-log-streams.ts'

const ANSWER_MS = 15_000
const NAME_CHARACTERS = 63

export function deleteLogsRoute(server: ServerContext<StreamAccess>): Route {
  return leaderRoute(
    'DELETE',
    '/swarmd/services/{id}/logs',
    {
      action: 'administer',
      object: 'service',
      purpose: 'Deletes the logs that the nodes keep of a service, which may be removed already.',
      answer: 'DeletedLogsJson',
    },
    async (call, { view }) => {
      const serviceName = findOptional(view, 'service', call.id)?.spec.Name ?? call.id
      if (serviceName.length > NAME_CHARACTERS)
        throw refusal(`the name of a service has at most ${NAME_CHARACTERS} characters`)
      sendJson(call, 200, await deleteKeptLogs(server, view, { serviceName }, call.signal))
    },
  )
}

export async function deleteKeptLogs(
  { cluster, clock }: ServerContext<StreamAccess>,
  view: StoreView,
  whose: Omit<Extract<KeptLogsRequest, { kind: 'delete-logs' }>, 'kind'>,
  given: AbortSignal,
): Promise<DeletedLogsJson> {
  const Missing: string[] = []
  const deleteOn = (node: Node): Promise<number> =>
    withinTime(clock, ANSWER_MS, given, async (signal) => {
      let count = ''
      for await (const chunk of cluster.keptLogs(node.id, { kind: 'delete-logs', ...whose }, signal))
        count += Buffer.from(chunk).toString()
      if (count === '') throw new Error('it does not answer')
      return Number(count)
    }).catch((error: unknown) => {
      Missing.push(`${nodeName(node)}: ${node.status.state === 'down' ? 'it is down' : errorMessage(error)}`)
      return 0
    })
  const counts = await Promise.all(view.list('node').map(deleteOn))
  const Deleted = counts.reduce((sum, count) => sum + count, 0)
  return { Deleted, Missing: Missing.sort() }
}
