// Finds the saved end points whose containers a boot has ended. A starting engine removes them one by one, and serves no request until
// then. If they still counted as joined, the data plane would first give them rules and ports, and the engine would wait for each removal.

import { existsSync } from 'node:fs'
import type { EngineState } from './engine-state.ts'

/**
 * Marks those end points as left, and returns their ids. Call this before the engine gets an answer, because it makes the namespace of an
 * ended container again when it cleans up.
 * @param namespace path of the data plane's network namespace
 */
export function leaveEndedByBoot({ endpoints }: Pick<EngineState, 'endpoints'>, namespace: string): Set<string> {
  // Without a boot, a container that lacks its namespace may be starting.
  if (existsSync(namespace)) return new Set()
  const ended = [...endpoints].filter(([, { joined, local }]) => joined && !existsSync(local.sandbox ?? ''))
  for (const [id, endpoint] of ended) endpoints.set(id, { ...endpoint, joined: false })
  return new Set(ended.map(([id]) => id))
}
