// What is wrong with a volume, for `volume check`, `why` and the metrics.

import type { Volume } from '../../../api/objects.ts'
import { labelWarnings } from '../../../api/settings/warnings.ts'
import { COPY_MAX_AGE_LABEL } from '../../../api/volumes/labels.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { ageMs } from '../../loop/waits.ts'
import type { StoreView } from '../../store/types.ts'
import { rivalsOf } from '../records/lines.ts'
import { ago, nodeName, nounOf, recoveryText, toSecond, withoutNodeText } from '../records/volume-texts.ts'
import {
  groupOf,
  isInService,
  isLost,
  namesOf,
  settingsOf,
  usersOf,
  type VolumeGroup,
  wholeCopies,
} from '../records/volume-users.ts'
import { originText, restoreText } from '../restores/restore-step.ts'
import { isRestoring } from '../restores/restores.ts'
import { divergenceText } from './choice-texts.ts'
import { unneededText } from './external-users.ts'
import { passedOverLines } from './newer-way.ts'
import { remediesFor, unplacedRemedy } from './wait-texts.ts'
import { waysBackTexts } from './way-texts.ts'
import { backupWay } from './ways-back.ts'

const REPLACED =
  'its node has data under its name, but that is other or older data, or its file swarmd-lineage is damaged'

export function volumeProblems(view: StoreView, volume: Volume, nowMs: number): readonly string[] {
  const { presence, awaits, problem } = volume
  if (rivalsOf(view, volume).length > 0) return [divergenceText(view, volume)]
  if (isRestoring(volume)) {
    const isWaiting = volume.restore.toNodeId === '' && isLost(view, volume)
    return [
      ...(problem?.action === 'restore' ? [problem.message] : []),
      ...(isWaiting ? [`it cannot be restored: ${restoreText(view, volume)}${unplacedRemedy(view, volume)}`] : []),
    ]
  }
  if (presence === 'missing') {
    const cause =
      awaits === 'copies'
        ? `it ${withoutNodeText(volume)}`
        : volume.isReplaced
          ? REPLACED
          : 'it was removed from its node'
    return [[cause, ...remediesFor(view, volume, nowMs)].join('; ')]
  }
  const tooOld = `its newest copy is older than ${COPY_MAX_AGE_LABEL} allows, and would not take over by itself`
  return [...(problem ? [problem.message] : []), ...(hasOutdatedCopy(view, volume, nowMs) ? [tooOld] : [])]
}

export function hasOutdatedCopy(view: StoreView, volume: Volume, nowMs: number): boolean {
  if (volume.copies.length === 0 || isLost(view, volume)) return false
  const group = groupOf(view, volume)
  const agesMs = wholeCopies(group).map(({ takenAt }) => ageMs(parseTime(takenAt), nowMs))
  const { copies, maxAgeMs } = settingsOf(view, group)
  return copies > 0 && agesMs.length > 0 && Math.min(...agesMs) > maxAgeMs
}

/** What `swarmctl why` says about a volume. */
export function volumeLines(view: StoreView, volume: Volume, nowMs: number): readonly string[] {
  const { spec, nodeId, copies, move, recovery, storage } = volume
  if (storage === 'shared') return []
  const backup = backupWay(view, volume)
  const facts = [
    `the ${nounOf(volume)} ${spec.Name} is on node ${nodeName(view, nodeId)}`,
    ...copies.map((copy) => `node ${nodeName(view, copy.nodeId)} has a copy of ${ago(copy.takenAt, nowMs)}`),
    ...(backup ? [`it has a backup of ${ago(backup.at, nowMs)}`] : []),
    ...(isRestoring(volume)
      ? [`it is being restored from ${originText(volume.restore)}: ${restoreText(view, volume)}`]
      : []),
    ...(move && !volume.restore
      ? [`it moves to node ${nodeName(view, move.toNodeId)} (${move.cause}, ${move.phase})`]
      : []),
  ]
  return [
    ...[...volumeProblems(view, volume, nowMs), ...labelWarnings('volume', spec.Labels)].map(
      (text) => `volume ${spec.Name}: ${text}`,
    ),
    ...(recovery ? [`since ${toSecond(recovery.at)} it ${recoveryText(spec.Name, recovery)}`] : []),
    ...passedOverLines(view, volume),
    facts.join('; '),
    // A task that waits for the volume says this already.
    ...(volume.slots.some((claim) => isInService(view, claim)) ? [] : unreachableLines(view, [volume], nowMs)),
  ]
}

/** What `swarmctl why` says about the volumes that services need, and that are out of reach on this node. One text for each group, with a line for each way back. */
export function strandedLines(view: StoreView, nodeId: string, nowMs: number): readonly string[] {
  const needed = view.volumesOfNode(nodeId).filter((volume) => usersOf(view, volume).length > 0)
  const groups = new Map(needed.map((volume) => groupOf(view, volume)).map((group) => [group[0].id, group]))
  return [...groups.values()].flatMap((group) => unreachableLines(view, group, nowMs)).sort()
}

/** Empty if the cluster is bringing the data back already, or if `volumeProblems` has the advice. */
function unreachableLines(view: StoreView, volumes: VolumeGroup, nowMs: number): readonly string[] {
  const isStranded = (volume: Volume): boolean =>
    isLost(view, volume) && volume.presence !== 'missing' && !volume.move && !volume.restore
  if (!volumes.some(isStranded) || volumes.some((volume) => rivalsOf(view, volume).length > 0)) return []
  const names = namesOf(volumes).toSorted().join(' with ')
  const unneeded = unneededText(view, volumes) ?? []
  return [
    [`${nounOf(volumes[0])} ${names} is out of reach`, unneeded, ...waysBackTexts(view, volumes, nowMs)]
      .flat()
      .join(';\n'),
  ]
}
