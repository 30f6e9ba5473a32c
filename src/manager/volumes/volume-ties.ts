// Implements the volume interfaces of the scheduler and the orchestrator.

import type { VolumeTies } from '../orchestrator/service-ties.ts'
import { waitText } from './advice/wait-texts.ts'
import { bindVolumes, claimFoundData } from './claims/binding.ts'
import { companionNodes } from './claims/companion-nodes.ts'
import { slotsWithData } from './claims/seniority.ts'
import { apartText } from './moves/gathering.ts'
import { arrivingTasks, leavesWithVolumes } from './moves/targets.ts'
import { isDataTakenOver } from './placement/taken-over.ts'
import { filtersWithVolumes, volumeFilter } from './placement/volume-filter.ts'
import { volumeReference } from './records/volume-texts.ts'
import { trackedMounts } from './records/volume-users.ts'

export const VOLUME_TIES: VolumeTies = {
  trackedMounts,
  volumeFilter,
  filtersWithVolumes,
  companionNodes,
  arrivingTasks,
  bindVolumes,
  claimFoundData,
  waitText,
  apartText,
  slotsWithData,
  leavesWithVolumes,
  isDataTakenOver,
  volumeReference,
}
