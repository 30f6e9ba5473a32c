// Lets a node of the cluster answer requests while its Docker Engine does not run. For example, `docker node ls` first reads /info, which
// describes both the engine and the cluster.

import { errorCode } from '../../../lib/errors.ts'
import type { ClusterState } from '../node-state.ts'

/**
 * Sends a request to the engine with `ask`.
 * @returns undefined if the engine is unreachable and this machine is in a cluster: the caller then answers with the cluster's state alone
 * @throws all other errors of `ask`
 */
export async function unlessAbsent<T>(state: ClusterState, ask: () => Promise<T>): Promise<T | undefined> {
  try {
    return await ask()
  } catch (error) {
    if (errorCode(error) !== 'ENGINE_UNREACHABLE' || state.kind === 'inactive') throw error
    return undefined
  }
}
