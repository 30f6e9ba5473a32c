// Forwards a follower's request to the leader over mutual TLS, and the response to the client.

import type { IncomingMessage } from 'node:http'
import type { ManagerAddress } from '../../../api/networks/manager-address.ts'
import { CodedError, errorMessage } from '../../../lib/errors.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { findOptional } from '../../../manager/store/lookup.ts'
import { PEER_MINOR, parseTarget, versionPrefix } from '../../engine/api-version.ts'
import { FORWARD_PREFIX, type StateAccess } from '../cluster-access.ts'
import { type Call, flagParameter, isRepeatable, OBJECT_ID_HEADER, REMOVAL_HEADER, RETRY_HEADER } from './call.ts'
import { callerHeader, endToEndHeaders } from './passed-headers.ts'

/** Time limit for the leader's answer; the same as in dockerd. */
const ANSWER_MS = 20_000
const SLOW_ANSWER_MS = 10 * 60_000
/**
 * How long another manager must have been the leader before the request to the old leader is given up. An old leader
 * that still runs answers within this time.
 */
const REPLACED_MS = 1_000
const LOOK_MS = 250

/**
 * Sends a client's request to the leader, and the leader's response to the client.
 * @param url path and query for the leader, if they differ from the client's
 * @returns 'answered' if the client has the response or has disconnected; 'retry' if the leader certainly did nothing (it was unreachable,
 *   or is no longer the leader), or if repeating the request does no harm
 * @throws {CodedError} PROPOSAL_UNKNOWN if the connection broke after the request was sent
 */
export function forward(
  cluster: StateAccess,
  clock: Clock,
  leader: ManagerAddress,
  call: Call,
  url = call.request.url ?? '/',
): Promise<'answered' | 'retry'> {
  return new Promise((resolve, reject) => {
    let sent = false
    const meant = removalTargetId(cluster, call)
    // Only managers may set REMOVAL_HEADER, so a value from the client is dropped.
    const { [REMOVAL_HEADER]: _, ...headers } = endToEndHeaders(call.request.headers)
    // The request is forwarded with an API version that every swarmd accepts, whatever its engine is. This is safe,
    // because the leader's answers do not differ in the newer versions.
    const { path, search } = parseTarget(url)
    const version = versionPrefix(Math.min(call.version, PEER_MINOR))
    const outgoing = cluster.requestLeader(leader, {
      method: call.method,
      path: `${FORWARD_PREFIX}${version}${path}${search}`,
      headers: {
        ...headers,
        ...callerHeader(call.caller),
        [OBJECT_ID_HEADER]: call.objectId,
        ...(call.removal.id !== undefined && { [REMOVAL_HEADER]: call.removal.id }),
        ...(call.body.length > 0 || call.method === 'POST' ? { 'content-length': String(call.body.length) } : {}),
      },
    })
    let deadlineMs = clock.nowMs() + (call.authorized.name.isSlow ? SLOW_ANSWER_MS : ANSWER_MS)
    let replacedMs: number | undefined
    const look = (): void => {
      const nowMs = clock.nowMs()
      replacedMs = hasOtherLeader(cluster, leader) ? (replacedMs ?? nowMs) : undefined
      if (replacedMs !== undefined && nowMs - replacedMs >= REPLACED_MS)
        outgoing.destroy(new Error('another manager leads now'))
      else if (nowMs >= deadlineMs) outgoing.destroy(new Error('the leader did not answer in time'))
      else timer = clock.setTimer(LOOK_MS, look)
    }
    let timer = clock.setTimer(LOOK_MS, look)
    outgoing.on('socket', (socket) => {
      // `sent` becomes true once the connection is open. After an earlier error, the leader has certainly done nothing.
      if (socket.connecting)
        socket
          .once('secureConnect', () => {
            sent = true
          })
          .once('connect', () => {
            sent ||= !('encrypted' in socket)
          })
      else sent = true
    })
    outgoing.on('error', (error) => {
      timer.cancel()
      if (sent) call.removal.id ??= meant
      if (call.signal.aborted || call.response.headersSent) resolve('answered')
      else if (!sent || isRepeatable(call)) resolve('retry')
      else {
        reject(
          new CodedError(
            'PROPOSAL_UNKNOWN',
            `rpc error: code = Unavailable desc = the connection to the leader was lost (${errorMessage(error)}): the request may or may not have been carried out`,
            { cause: error },
          ),
        )
      }
    })
    outgoing.on('response', (incoming) => {
      timer.cancel()
      if (incoming.headers[RETRY_HEADER] !== undefined) {
        const removal = incoming.headers[REMOVAL_HEADER]
        if (typeof removal === 'string') call.removal.id = removal
        incoming.resume()
        resolve('retry')
        return
      }
      // A followed log may be silent for a long time, so it has no deadline. It is given up only when there is a new leader.
      if (flagParameter(call, 'follow')) {
        deadlineMs = Infinity
        timer = clock.setTimer(LOOK_MS, look)
        incoming.once('close', () => timer.cancel())
      }
      answer(call, incoming)
      call.response.once('close', () => resolve('answered'))
    })
    call.signal.addEventListener('abort', () => outgoing.destroy(), { once: true })
    outgoing.end(call.body)
  })
}

const KINDS = {
  services: 'service',
  nodes: 'node',
  networks: 'network',
  secrets: 'secret',
  configs: 'config',
} as const

/** Returns the id of the object that the request removes; undefined if this manager does not know the object. */
function removalTargetId(cluster: StateAccess, call: Call): string | undefined {
  const state = cluster.state()
  const kind = KINDS[(call.path.split('/')[1] ?? '') as keyof typeof KINDS]
  if (call.method !== 'DELETE' || state.kind !== 'manager' || kind === undefined) return undefined
  return findOptional(state.view, kind, call.id)?.id
}

function hasOtherLeader(cluster: StateAccess, asked: ManagerAddress): boolean {
  const state = cluster.state()
  if (state.kind !== 'manager') return false
  return state.isLeader || (state.leader !== undefined && state.leader.nodeId !== asked.nodeId)
}

function answer(call: Call, incoming: IncomingMessage): void {
  const { response } = call
  response.writeHead(incoming.statusCode ?? 502, incoming.statusMessage, endToEndHeaders(incoming.headers))
  response.flushHeaders()
  incoming.on('error', () => response.destroy())
  incoming.pipe(response)
}
