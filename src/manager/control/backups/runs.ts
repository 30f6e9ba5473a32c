// Asks for a run, and shows how far the current one is.

import type { RunJson, RunsJson, RunVolumeJson } from '../../../api/backups/json.ts'
import { type BackupRun, type Repair, STEP_NAMES } from '../../../api/backups/records.ts'
import type { Volume } from '../../../api/objects.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { unrecorded } from '../../backups/left-out.ts'
import { backupOf, changeRepository, refuseRehearsal, requireRepository } from '../../backups/repository.ts'
import { type VolumeTurn, volumeTurn } from '../../backups/volume-turn.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import type { ControlContext } from '../context.ts'

/**
 * Returns the id of a run that reads every volume after this request. So it follows a run that is under way, and all requests until its
 * start share it.
 */
export async function requestRun(context: ControlContext, repair?: Repair): Promise<string> {
  refuseRehearsal(requireRepository(context.view))
  let id = context.objectId
  await changeRepository(context, ({ requestedRunId }) => {
    id = requestedRunId ?? context.objectId
    return requestedRunId && !repair ? undefined : { requestedRunId: id, requestedRepair: repair }
  })
  return id
}

export function runsJson(view: StoreView): RunsJson {
  const { run, requestedRunId } = requireRepository(view)
  return { ...(requestedRunId && { RequestedID: requestedRunId }), ...(run && { Run: runJson(view, run) }) }
}

function runJson(view: StoreView, run: BackupRun): RunJson {
  const volumes = view.list('volume').flatMap((volume) => {
    const state = stateOf(view, run, volume)
    return state ? { Name: volume.spec.Name, Node: nodeName(view, volume.nodeId), ...state } : []
  })
  const { loss } = requireRepository(view)
  return {
    ID: run.id,
    StartedAt: run.startedAt,
    EndedAt: run.endedAt,
    Failed: run.hasFailed,
    ...(run.error && { Error: run.error }),
    ...(loss?.runId === run.id && { Loss: loss.message }),
    Volumes: [...volumes, ...(run.number > 0 ? unrecorded(view) : [])].sort(
      (a, b) => compareText(a.Name, b.Name) || compareText(a.Node, b.Node),
    ),
    Steps: STEP_NAMES.flatMap((Name) => {
      const step = run.steps[Name]
      return step ? { Name, Failed: step.hasFailed, Message: step.message } : []
    }),
  }
}

function stateOf(view: StoreView, run: BackupRun, volume: Volume): Omit<RunVolumeJson, 'Name' | 'Node'> | undefined {
  if (run.number === 0) return undefined
  const { stored, failure } = backupOf(view, volume) ?? {}
  if (failure?.runId === run.id) return { State: 'failed', Reason: failure.message }
  const turn = volumeTurn(view, run, volume, { forNodes: true, forMigration: true })
  // What changes after the state was stored is for the next run.
  if (!run.steps.state && turn.kind !== 'done' && turn.kind !== 'skip') {
    const Reason = waitText(turn)
    return { State: 'pending', ...(Reason && { Reason }) }
  }
  if (stored && stored.index >= run.fromIndex) {
    const { snapshotId: ID, sizeBytes: SizeBytes, addedBytes: AddedBytes, pauseMs: PauseMs } = stored
    return {
      State: 'stored',
      Snapshot: { ID, SizeBytes, AddedBytes, PauseMs, ...(stored.isEmptied && { IsEmptied: true }) },
    }
  }
  return turn.kind === 'skip' ? { State: 'skipped', Reason: turn.reason } : undefined
}

function waitText(turn: VolumeTurn): string | undefined {
  if (turn.kind === 'wait') return turn.reason
  const migration = turn.kind === 'store' ? turn.outdatedBy : undefined
  return migration && `the migration ${migration} has run since its snapshot, so its stack is read again at the end`
}
