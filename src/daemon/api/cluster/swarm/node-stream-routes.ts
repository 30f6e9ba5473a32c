// `POST /swarmd/nodes/{id}/stream`: a manager that needs a tunnel to a node asks the leader, and the leader tells the node to open a tunnel
// to that manager.

import { object, text } from '../../../../api/validation/decode.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { CodedError } from '../../../../lib/errors.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import { decodeJson, sendEmpty } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'

export interface NodeStreamRequest {
  readonly StreamId?: string
  /** the manager that waits for the tunnel */
  readonly NodeId?: string
  /** host:port of that manager's control port */
  readonly Address?: string
}

const decoder = object<NodeStreamRequest>({ StreamId: text, NodeId: text, Address: text })

export function nodeStreamRoutes(server: ServerContext<StreamAccess>): readonly Route[] {
  return [
    leaderRoute(
      'POST',
      '/swarmd/nodes/{id}/stream',
      {
        action: 'administer',
        object: 'node',
        recorded: false,
        purpose: 'Internal: a manager asks the leader to have a node open a tunnel to it. Clients are refused.',
        body: 'NodeStreamRequest',
      },
      async (call) => {
        if (!call.forwarded) throw new CodedError('FORBIDDEN', 'only managers may ask for streams of nodes')
        const { StreamId, NodeId, Address } = decodeJson(call, decoder)
        if (!StreamId || !NodeId || !Address) throw refusal('StreamId, NodeId and Address are required')
        server.cluster.requestTunnel(call.id, StreamId, { nodeId: NodeId, address: Address })
        sendEmpty(call, 204)
      },
    ),
  ]
}
