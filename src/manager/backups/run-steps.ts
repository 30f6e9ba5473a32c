// The steps of a run that follow its volumes.

import type { StepName } from '../../api/backups/records.ts'
import { imagesStep } from './images-step.ts'
import { pruneSnapshots } from './prune-snapshots.ts'
import { readBack } from './read-back.ts'
import { stateStep } from './state-step.ts'
import type { StepContext } from './step-context.ts'

/**
 * Resolves with a short text about what the step did, which is empty if it had nothing to do. A step may be repeated, after a failure or by
 * the next leader.
 */
export type RunStep = (context: StepContext) => Promise<string>

export const RUN_STEPS: { readonly [Name in StepName]?: RunStep } = {
  images: imagesStep,
  state: stateStep,
  check: readBack,
  prune: pruneSnapshots,
}
