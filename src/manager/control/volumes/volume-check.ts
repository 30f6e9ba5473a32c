// `swarmctl volume check`: reports problems of nodes and volumes, and how long the next copies will pause their containers.

import type { Volume } from '../../../api/objects.ts'
import type { Inventory } from '../../../api/volumes/commands.ts'
import type { VolumeCheckJson } from '../../../api/volumes/json.ts'
import { COPY_MAX_PAUSE_LABEL } from '../../../api/volumes/labels.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { volumeProblems } from '../../volumes/advice/problems.ts'
import { nodeName, volumeReference } from '../../volumes/records/volume-texts.ts'
import { groupOf, isKept, settingsOf, usersOf, type VolumeGroup } from '../../volumes/records/volume-users.ts'
import { isRedundant, type MaintenanceContext, surveyAll } from './volume-maintenance.ts'

/** Copy speed while containers are paused, as bench/volumes.ts measures it. */
const PAUSE_BYTES_PER_MS = 1_000_000

export async function checkVolumes(context: MaintenanceContext): Promise<VolumeCheckJson> {
  const { view, clock } = context
  const answers = await surveyAll(context, 0)
  const Nodes = [...answers].map(([nodeId, answer]) => {
    const inventory: Partial<Inventory> = typeof answer === 'string' ? { problem: answer } : answer
    const { rsync = '', hasReflinks = false, freeBytes = 0, problem = '' } = inventory
    return { Node: nodeName(view, nodeId), Rsync: rsync, Reflinks: hasReflinks, FreeBytes: freeBytes, Problem: problem }
  })
  const volumes = view.list('volume')
  const ofNodes = Nodes.filter(({ Problem }) => Problem).map(
    ({ Node, Problem }) => `node ${Node} cannot copy volumes: ${Problem}`,
  )
  const ofVolumes = volumes.flatMap((volume) =>
    volumeProblems(view, volume, clock.wallMs()).map((text) => `volume ${volumeReference(view, volume)}: ${text}`),
  )
  const Pauses = volumes.flatMap((volume) => {
    const group = usersOf(view, volume).length > 0 ? groupOf(view, volume) : undefined
    const ExpectedMs = group && expectedPauseMs(group, answers.get(volume.nodeId))
    return group && ExpectedMs !== undefined
      ? [{ Volume: volumeReference(view, volume), ExpectedMs, MaxMs: settingsOf(view, group).maxPauseMs }]
      : []
  })
  const isAlone = (volume: Volume): boolean => isKept(volume) && !isRedundant(volume, answers)
  const Notes = [
    ...Pauses.filter(({ ExpectedMs, MaxMs }) => ExpectedMs > MaxMs).map(
      ({ Volume }) =>
        `volume ${Volume}: a copy or backup will probably need a longer pause than ${COPY_MAX_PAUSE_LABEL} allows`,
    ),
    ...volumes.filter(isAlone).map((volume) => {
      const reference = volumeReference(view, volume)
      return `volume ${reference} may have writes that no other volume has: \`swarmctl volume use ${shellText([reference])}\` switches to it, \`swarmctl volume rm --force ${shellText([reference])}\` deletes it`
    }),
    ...context.links.detours().map(({ nodeIds, reason }) => {
      const names = nodeIds.map((id) => nodeName(view, id)).sort()
      return `the last transfer between ${names.join(' and ')} passed through the leader: ${reason}`
    }),
  ]
  return { Nodes, Problems: [...ofNodes, ...ofVolumes], Pauses, Notes }
}

/** Estimates how long the next copy pauses the containers; undefined if the volumes are not in use or their node has not measured them. */
function expectedPauseMs(group: VolumeGroup, answer: Inventory | string | undefined): number | undefined {
  if (typeof answer !== 'object') return undefined
  const busy = group.flatMap(({ spec }) => answer.volumes.find(({ name }) => name === spec.Name)?.busyBytes ?? [])
  if (busy.length === 0) return undefined
  const lastMs = group[0].copies[0]?.pauseMs ?? 0
  return Math.max(
    lastMs,
    answer.hasReflinks ? 0 : Math.ceil(busy.reduce((sum, bytes) => sum + bytes) / PAUSE_BYTES_PER_MS),
  )
}
