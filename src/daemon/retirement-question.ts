// `/retirement` on the control port: before a worker leaves the cluster, it asks whether services still need the volumes on it. Any manager
// with a current store can answer, so the worker need not know the leader.

import type { ManagerAddress } from '../api/networks/manager-address.ts'
import type { TransferJson } from '../api/volumes/json.ts'
import type { BlockerJson } from '../api/volumes/retirement.ts'
import { CodedError, errorMessage } from '../lib/errors.ts'
import { type PeerClient, readBody } from '../lib/net/tls-request.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { StoreView } from '../manager/store/types.ts'
import { volumeBlockers } from '../manager/volumes/removal/retirement.ts'
import type { ControlPort } from './control-port.ts'

const PATH = '/retirement'
/** Time limit for a manager's answer; long enough for an election. */
const ANSWER_MS = 5_000
/** Size limit of an answer: 1 KiB for each volume at the maximum number of volumes on a node, and the same again for copies. */
const MAX_ANSWER_BYTES = 40 * 1024 * 1024

export interface RetirementSource {
  /** Resolves when the store has every acknowledged write. */
  currentView(): Promise<StoreView>
  /** The progress of volume moves; undefined on a follower, because only the leader knows it. */
  transfers(): { transferOf(volumeId: string): TransferJson | undefined } | undefined
}

/** Answers a node with the list of its volumes that are still needed (its blockers). A node cannot ask about other nodes. */
export function serveRetirement(port: ControlPort, source: RetirementSource, clock: Clock): void {
  const answer = (view: StoreView, nodeId: string) => {
    const transfers = source.transfers()
    const blockers = volumeBlockers(view, nodeId, clock.wallMs())
    return {
      holds: blockers.map((blocker) => ({ ...blocker, Transfer: transfers?.transferOf(blocker.ID) })),
      isLeader: transfers !== undefined,
    }
  }
  port.onRequest(PATH, 'node', {
    request: async (message, response, client) => {
      message.resume()
      const [status, reply] = await source.currentView().then(
        (view) => [200, answer(view, client?.nodeId ?? '')] as const,
        (error: unknown) => [503, { message: errorMessage(error) }] as const,
      )
      response.writeHead(status, { 'content-type': 'application/json' })
      response.end(JSON.stringify(reply))
    },
  })
}

/**
 * Asks the managers which volumes still need this node. All are asked at once, because one that is switched off would use up the time
 * limit.
 * @param whose `leader` accepts only the leader's answer, which includes the progress of volume moves
 * @throws {CodedError} NO_MANAGER (retryable) if none has answered; the message says why
 */
export async function askRetirement(
  client: PeerClient,
  managers: readonly ManagerAddress[],
  whose: 'any' | 'leader' = 'any',
): Promise<readonly BlockerJson[]> {
  const ask = async ({ address, nodeId }: ManagerAddress): Promise<readonly BlockerJson[]> => {
    const target = { address, ...(nodeId ? { nodeId } : {}) }
    const { status, message } = await client.request(target, { method: 'GET', path: PATH, timeoutMs: ANSWER_MS })
    const { holds, isLeader, reason } = JSON.parse((await readBody(message, MAX_ANSWER_BYTES)).toString('utf8')) as {
      /** The blockers. The field keeps an older word. */
      readonly holds?: readonly BlockerJson[]
      readonly isLeader?: boolean
      readonly reason?: string
    }
    if (status === 200 && Array.isArray(holds) && (whose === 'any' || isLeader)) return holds
    if (status === 403 && reason === 'removed') return []
    throw new CodedError('NO_MANAGER', `${address} answered with status ${status}`)
  }
  try {
    return await Promise.any(managers.map(ask))
  } catch (cause) {
    const message = 'it may still be needed here: no manager that has a leader answers'
    throw new CodedError('NO_MANAGER', message, { retryable: true, cause })
  }
}
