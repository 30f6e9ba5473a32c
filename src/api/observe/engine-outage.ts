// The state of a node whose Docker Engine has stopped or hangs while swarmd still runs (worker/tasks/engine-watch.ts).

import type { NodeDescription } from '../spec.ts'

/**
 * What an outage of the engine means for the node's containers. `containers-stay`: they may keep running. `containers-stop`: the engine is
 * shutting down and has signalled them. `no-containers`: none is left, so the node counts as down.
 */
export type EngineOutage = NonNullable<NodeDescription['EngineOutage']>

export function lacksEngine({ EngineOutage }: NodeDescription): boolean {
  return EngineOutage !== undefined
}

/** Whether the node's running tasks may be about to end. */
export function mayLoseContainers({ EngineOutage }: NodeDescription): boolean {
  return EngineOutage === 'containers-stop'
}

export function runsNothing({ EngineOutage }: NodeDescription): boolean {
  return EngineOutage === 'no-containers'
}
