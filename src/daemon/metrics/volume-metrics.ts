// Metrics of volumes, on managers. Only volumes with copies or problems have series of their own.

import type { Volume } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../../manager/store/types.ts'
import { hasOutdatedCopy } from '../../manager/volumes/advice/problems.ts'
import { lostSeconds, nodeName } from '../../manager/volumes/records/volume-texts.ts'
import type { Metric } from './metric.ts'

function perVolume(
  name: string,
  help: string,
  valueFor: (volume: Volume, wallMs: number, view: StoreView) => number | undefined,
): Metric {
  return {
    kind: 'gauge',
    name,
    help,
    labels: ['volume', 'node'],
    read: ({ state, wallMs }) => {
      if (state.kind !== 'manager') return []
      return state.view.list('volume').flatMap((volume) => {
        const value = valueFor(volume, wallMs, state.view)
        return value === undefined
          ? []
          : [{ value, labels: { volume: volume.spec.Name, node: nodeName(state.view, volume.nodeId) } }]
      })
    },
  }
}

export const VOLUME_METRICS: readonly Metric[] = [
  perVolume(
    'swarmctl_volume_copy_age_seconds',
    'Age of the newest copy of a volume',
    ({ copies: [newest] }, wallMs) => newest && (wallMs - parseTime(newest.takenAt)) / 1000,
  ),
  perVolume(
    'swarmctl_volume_copy_pause_seconds',
    'How long the newest copy of a volume paused its containers',
    ({ copies: [newest] }) => newest && newest.pauseMs / 1000,
  ),
  perVolume(
    'swarmctl_volume_recovery_loss_seconds',
    'Age that a copy had when it replaced its lost volume',
    ({ recovery }) => recovery && lostSeconds(recovery),
  ),
  perVolume(
    'swarmctl_volume_problem',
    '1 if a volume is missing or has diverged, could not be copied or moved, or has only an outdated copy',
    (volume, wallMs, view) =>
      volume.problem || volume.rivals || volume.presence === 'missing' || hasOutdatedCopy(view, volume, wallMs)
        ? 1
        : undefined,
  ),
  perVolume(
    'swarmctl_volume_diverged',
    '1 for each of the volumes between which `swarmctl volume use` has to choose',
    ({ rivals }) => rivals && 1,
  ),
]
