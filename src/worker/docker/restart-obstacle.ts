// Finds out from the engine whether something forbids starting an ended container again in place.

import type { RestartFacts, RestartObstacle } from '../executor.ts'
import type { ContainerTracker } from './container-tracker.ts'
import type { EngineClient } from './engine-client.ts'
import type { EngineExits } from './engine-exits.ts'
import { hasMovedData } from './image-volumes.ts'
import { wasStoppedBeforeBoot } from './manual-stops.ts'
import type { InspectedContainer } from './observed.ts'
import type { TaskFiles } from './task-files.ts'
import { hasOtherWriter, writesSharedVolume } from './task-volumes.ts'

export interface RestartEvidence {
  readonly engine: EngineClient
  readonly files: Pick<TaskFiles, 'isLost'>
  readonly exits: Pick<EngineExits, 'hasRestartedSince'>
  readonly stops: Pick<ContainerTracker['stops'], 'isStoppedByHand'>
}

/** See `Executor.restartObstacle`. */
export async function restartObstacle(
  inspected: InspectedContainer,
  { soleWriterOf = [], isOwnStop, isAfterBoot, ranUntilShutdown }: RestartFacts,
  { engine, files, exits, stops }: RestartEvidence,
): Promise<RestartObstacle | undefined> {
  const hasRebooted = async (): Promise<boolean> =>
    hasLostFiles(inspected, files) || exits.hasRestartedSince(inspected.State.FinishedAt ?? '')
  if (!isAfterBoot && (await hasRebooted())) return 'reboot'
  if (hasMovedData(inspected)) return 'moved'
  if (await writesSharedVolume(engine, inspected)) return 'shared'
  const mayBeByHand = !isOwnStop && !ranUntilShutdown
  if (mayBeByHand && (await (isAfterBoot ? wasStoppedBeforeBoot(inspected) : stops.isStoppedByHand(inspected))))
    return 'stopped'
  return (await hasOtherWriter(engine, inspected, soleWriterOf)) ? 'writer' : undefined
}

/** Whether a file that the container binds is gone. A task's files are kept in memory, so a boot loses them. */
export function hasLostFiles({ Mounts }: InspectedContainer, files: RestartEvidence['files']): boolean {
  return (Mounts ?? []).some(({ Source }) => files.isLost(Source))
}
