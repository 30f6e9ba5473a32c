// Finds out which cluster networks the engine's network ids stand for. The engine forgets removed networks, so managers
// also look up names in the store.

import type { Call } from '../http/call.ts'
import type { ServerContext } from '../server-context.ts'
import type { NetworkNames } from './network-view.ts'

export async function namesOf(
  server: Pick<ServerContext, 'parts'>,
  call: Call,
  engineIds: readonly string[],
): Promise<NetworkNames> {
  const parts = await server.parts.of(engineIds)
  const state = call.state()
  const idOf = (name: string) => (state.kind === 'manager' ? (state.view.byName('network', name)?.id ?? '') : '')
  return { parts, idOf }
}
