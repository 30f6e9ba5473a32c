// The step of a run that has restic check the repository. Each run checks that no pack is missing or has the wrong size, because new
// snapshots reuse old packs without reading them. About once a day it also reads a part of the data, so that all data is read in turn.

import type { ReadBack } from '../../api/backups/records.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { ageMs } from '../loop/waits.ts'
import { endDamage } from './repair.ts'
import { accessOf, changeRepository } from './repository.ts'
import { onRepositoryNode } from './repository-nodes.ts'
import type { StepContext } from './step-context.ts'

export const PARTS = 30
/** A little less than a day, so that each daily run reads. Stores charge for what is read. */
const READ_EVERY_MS = 20 * 3_600_000

/** The part to read now, counted from 1; undefined if none is due. A damaged part is read in every run, until it is repaired. */
export function duePart(last: ReadBack | undefined, nowMs: number): number | undefined {
  if (!last) return 1
  if (last.damage) return last.part
  return ageMs(parseTime(last.at), nowMs) >= READ_EVERY_MS ? (last.part % PARTS) + 1 : undefined
}

export async function readBack(context: StepContext): Promise<string> {
  const { commands, repository, clock, signal } = context
  const { readBack: last, damage } = repository
  if (context.run.repair || damage?.isRemoved) return endDamage(context)
  // Keep failing on known damage: new snapshots may depend on it, and this run may read a different part.
  if (damage) throw new CodedError('REPOSITORY_DAMAGED', damage.message)
  const part = duePart(last, clock.wallMs())
  const at = formatTime(clock.wallMs())
  const command = { kind: 'check-repository', repository: accessOf(repository), part, parts: PARTS } as const
  try {
    await onRepositoryNode(context, (nodeId) => commands.call(nodeId, command, signal))
  } catch (error) {
    const found = { part: part ?? last?.part ?? 1, at: last?.damage ? last.at : at, damage: errorMessage(error) }
    if (errorCode(error) === 'REPOSITORY_DAMAGED') await changeRepository(context, () => ({ readBack: found }))
    throw error
  }
  if (part === undefined) return ''
  await changeRepository(context, () => ({ readBack: { part, at } }))
  return `read part ${part} of ${PARTS} without an error`
}
