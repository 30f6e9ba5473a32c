// What it means for a node that its Docker Engine has stopped or hangs, while its swarmd runs (worker/tasks/engine-watch.ts).

import type { NodeDescription } from './spec.ts'

/** `containers-stop`: the engine shuts down, and has sent them their stop signal. With `no-containers`, the node is down. */
export type EngineOutage = NonNullable<NodeDescription['EngineOutage']>

/** An engine that is away for this long does not just restart. */
export const OUTAGE_MS = 15_000

/** Older workers report only the problem. */
export function lacksEngine({ EngineOutage, EngineProblem }: NodeDescription): boolean {
  return EngineOutage !== undefined || EngineProblem !== undefined
}

/** Whether tasks that count as running may be about to end, or have ended unnoticed by an older worker. */
export function mayLoseContainers({ EngineOutage, EngineProblem }: NodeDescription): boolean {
  return EngineOutage === undefined ? EngineProblem !== undefined : EngineOutage === 'containers-stop'
}

export function runsNothing({ EngineOutage }: NodeDescription): boolean {
  return EngineOutage === 'no-containers'
}
