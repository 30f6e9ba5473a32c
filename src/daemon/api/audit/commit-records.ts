// Commits audit records that belong to no transaction: the leader proposes them, and a follower sends them to the leader's control port.

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { IdentifiedRecord } from '../../../api/audit.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import { creationOf } from '../../../manager/audit/audited-proposer.ts'
import { FORWARD_PREFIX, type StateAccess } from '../access/state-access.ts'
import { callerHeader, managerCaller } from '../http/caller-header.ts'
import { type ManagerState, noLeader, requireManager } from '../node-state.ts'

export const MAX_RECORDS_PER_COMMIT = 100

/** Safe to repeat, because the store refuses a record whose id already exists. */
export async function commitRecords(
  cluster: StateAccess,
  records: readonly IdentifiedRecord[],
  signal: AbortSignal,
): Promise<void> {
  const state = requireManager(cluster.state())
  if (state.isLeader) return await proposeRecords(state, records)
  if (!state.leader) throw noLeader()
  const self = managerCaller(state.nodeAddress, state.nodeId)
  const outgoing = cluster.requestLeader(state.leader, {
    method: 'POST',
    path: `${FORWARD_PREFIX}/swarmd/audit`,
    headers: { 'content-type': 'application/json', ...callerHeader(self) },
    signal,
  })
  // Without this listener, an error after the response would be unhandled.
  outgoing.on('error', () => {})
  outgoing.end(JSON.stringify(records))
  const [incoming] = (await once(outgoing, 'response')) as [IncomingMessage]
  await once(incoming.resume(), 'end')
  if (incoming.statusCode !== 204) throw new CodedError('UNAVAILABLE', `the leader answered ${incoming.statusCode}`)
}

/** Proposes each record as its own transaction, so that a duplicate id does not make the others fail. They share one Raft entry. */
export async function proposeRecords(
  { view, proposer }: Pick<ManagerState, 'view' | 'proposer'>,
  records: readonly IdentifiedRecord[],
): Promise<void> {
  const fresh = records.filter(({ id }) => !view.get('audit', id))
  await Promise.all(
    fresh.map((record) =>
      proposer.propose([creationOf(record)]).catch((error: unknown) => {
        if (errorCode(error) !== 'EXISTS') throw error
      }),
    ),
  )
}
