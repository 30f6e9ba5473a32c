// The steps of a run that follow its volumes.

import type { BackupRun, StepName } from '../../api/backups/records.ts'
import type { Repository } from '../../api/objects.ts'
import type { Links } from '../links/links.ts'
import type { NodeCommands } from '../links/node-commands.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { imagesStep } from './images-step.ts'
import { pruneSnapshots } from './prune-snapshots.ts'
import { readBack } from './read-back.ts'
import { stateStep } from './state-step.ts'

export interface StepContext extends Omit<LoopOptions, 'subscribe'> {
  readonly commands: NodeCommands
  readonly links: Links
  readonly repository: Repository
  readonly run: BackupRun
  readonly signal: AbortSignal
}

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
