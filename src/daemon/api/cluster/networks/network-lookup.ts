// Looks up a network in the manager's state and this node's engine. Either may be missing.

import { errorCode } from '../../../../lib/errors.ts'
import { unlessRefused } from '../../../../worker/docker/docker-over.ts'
import { asObject, type JsonObject } from '../../../engine/engine-json.ts'
import { unlessAbsent } from '../../engine/absent-engine.ts'
import type { Call } from '../../http/call.ts'
import type { ManagerState } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'

/**
 * Returns this manager's state once it is current, or its last known state if the cluster has no leader. undefined: this node is not a
 * manager.
 */
export async function managerState(server: ServerContext, call: Call): Promise<ManagerState | undefined> {
  if (call.state().kind !== 'manager') return undefined
  try {
    await server.cluster.readIndex()
  } catch (error) {
    if (errorCode(error) === undefined) throw error
  }
  const state = call.state()
  return state.kind === 'manager' ? state : undefined
}

/**
 * Sends a request to the engine with `ask`. On a manager whose engine does not run, returns undefined, because a manager can still answer
 * with the cluster's networks. The same holds for a restricted caller, for whom the engine has no networks.
 */
export async function managersAnswer<T>(call: Call, ask: () => Promise<T>): Promise<T | undefined> {
  if (call.rights.role !== 'admin') return undefined
  const state = call.state()
  return state.kind === 'manager' ? unlessAbsent(state, ask) : ask()
}

export async function localNetwork(server: ServerContext, call: Call, term: string): Promise<JsonObject | undefined> {
  const network = server.engine.docker().getNetwork(encodeURIComponent(term))
  const found = await managersAnswer(call, () => network.inspect().catch(unlessRefused))
  return found && asObject(found)
}
