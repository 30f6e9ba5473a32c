// Looks up networks in the manager's store and in this node's engine. A worker has no store, and the engine may not be running.

import { GUARD_LABEL } from '../../../../api/stacks/project-files.ts'
import { COMPOSE_PROJECT_LABEL } from '../../../../api/stacks/stack-plan.ts'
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
 * Calls `ask`, which sends a request to the engine. Returns undefined if the answer must come from the cluster's networks alone: on a
 * manager whose engine does not run, and for a restricted caller, who may not see the engine's networks.
 */
export async function optionalEngineAnswer<T>(call: Call, ask: () => Promise<T>): Promise<T | undefined> {
  if (call.rights.role !== 'admin') return undefined
  const state = call.state()
  return state.kind === 'manager' ? unlessAbsent(state, ask) : ask()
}

export async function localNetwork(server: ServerContext, call: Call, term: string): Promise<JsonObject | undefined> {
  const network = server.engine.docker().getNetwork(encodeURIComponent(term))
  const found = await optionalEngineAnswer(call, () => network.inspect().catch(unlessRefused))
  return found && asObject(found)
}

/** Whether Docker Compose has created this network of the engine, or it stands in for such a network. */
export function isOfCompose(local: JsonObject | undefined): boolean {
  return [COMPOSE_PROJECT_LABEL, GUARD_LABEL].some((label) => label in asObject(local?.Labels))
}
