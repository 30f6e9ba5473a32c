// `/member/…` on the control port: a manager's requests about its own membership of the consensus group. A promoted node asks the leader to
// add it to the group; later it reports a changed address or feature level, or leaves the group. `ConsensusMember` (src/manager) decides
// when to send these requests.

import type { ManagerAddress } from '../api/networks/manager-address.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import { type PeerClient, readBody } from '../lib/net/tls-request.ts'
import type { MemberCall, MemberCallRequest } from '../manager/consensus-member.ts'
import type { Manager } from '../manager/manager.ts'
import type { ControlPort } from './control-port.ts'

const PREFIX = '/member/'
const MAX_BODY_BYTES = 64 * 1024
/** Time limit for an answer. It is long, because the leader answers `add` only when the new member has received the whole log. */
const REQUEST_TIMEOUT_MS = 90_000

function parseRequest(body: Buffer): MemberCallRequest {
  const value: unknown = JSON.parse(body.toString('utf8'))
  if (
    typeof value === 'object' &&
    value !== null &&
    'raftId' in value &&
    'address' in value &&
    'featureLevel' in value
  ) {
    const { raftId, address, featureLevel } = value
    if (typeof raftId === 'string' && typeof address === 'string' && typeof featureLevel === 'number') {
      return { raftId, address, featureLevel }
    }
  }
  throw new CodedError('MALFORMED', 'malformed member request')
}

export function serveMembers(port: ControlPort, manager: Manager): void {
  port.onRequest(PREFIX, 'manager', {
    request: async (message, response, client) => {
      let status = 200
      let reply: unknown = {}
      try {
        if (!manager.isLeader) {
          status = 421
          reply = { code: 'NOT_LEADER', message: 'this manager is not the leader', leader: manager.leader() }
        } else {
          const request = parseRequest(await readBody(message, MAX_BODY_BYTES))
          const member = { ...request, nodeId: client?.nodeId ?? '' }
          if (message.url === `${PREFIX}add`) await manager.members.add(member)
          else if (message.url === `${PREFIX}leave`) await manager.members.release(member)
          else {
            // The leader confirms its quorum first, because a manager with damaged state takes this answer as proof that the others have a
            // majority.
            await manager.raft.readIndex()
            await manager.members.refresh(member)
          }
        }
      } catch (error) {
        status = error instanceof CodedError && !error.retryable ? 409 : 503
        reply = { code: errorCode(error) ?? 'INTERNAL', message: errorMessage(error), retryable: status === 503 }
      }
      response.writeHead(status, { 'content-type': 'application/json' })
      response.end(JSON.stringify(reply))
    },
  })
}

/**
 * Sends one request to one manager.
 * @throws {CodedError} NOT_LEADER with `details.leader` (a ManagerAddress, if known); the error that the leader answered; an error of
 *   the connection
 */
export async function askMember(
  client: PeerClient,
  target: ManagerAddress,
  what: MemberCall,
  request: MemberCallRequest,
  signal: AbortSignal,
): Promise<void> {
  const response = await client.request(
    { address: target.address, ...(target.nodeId ? { nodeId: target.nodeId } : {}) },
    {
      method: 'POST',
      path: `${PREFIX}${what}`,
      headers: { 'content-type': 'application/json' },
      body: Buffer.from(JSON.stringify(request)),
      timeoutMs: REQUEST_TIMEOUT_MS,
      signal,
    },
  )
  const body = await readBody(response.message, MAX_BODY_BYTES)
  if (response.status === 200) return
  const reply = JSON.parse(body.toString('utf8') || '{}') as {
    readonly code?: string
    readonly reason?: string
    readonly message?: string
    readonly retryable?: boolean
    readonly leader?: ManagerAddress
  }
  const retryable = response.status === 421 || response.status === 503 || reply.retryable === true
  throw new CodedError(reply.code ?? reply.reason ?? 'REFUSED', reply.message ?? `HTTP status ${response.status}`, {
    retryable,
    details: reply.leader ? { leader: reply.leader } : {},
  })
}
