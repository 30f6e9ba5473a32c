// Implements the volume interfaces of the scheduler and the orchestrator.

import type { VolumeTies } from '../orchestrator/service-ties.ts'
import { bindVolumes, claimFoundData } from './binding.ts'
import { companionNodes } from './companion-nodes.ts'
import { apartText } from './gathering.ts'
import { slotsWithData } from './seniority.ts'
import { isDataTakenOver } from './taken-over.ts'
import { arrivingTasks, leavesWithVolumes } from './targets.ts'
import { filtersWithVolumes, volumeFilter } from './volume-filter.ts'
import { volumeReference } from './volume-texts.ts'
import { trackedMounts } from './volume-users.ts'
import { waitText } from './wait-texts.ts'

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
