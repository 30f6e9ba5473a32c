// Data of bind mounts that has stayed on a node when its replica had to leave.

import type { Volume } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import type { VolumeSlot } from '../../api/volumes/record.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { followsBindData, writtenPaths } from '../tasks/bind-data.ts'
import { isDown, isLive, newest } from '../tasks/slots.ts'
import { nodeName, volumeReference } from '../volumes/volume-texts.ts'
import { command, ofService } from './problem.ts'

/** One problem for each service and node, however many replicas and directories it concerns. */
export function bindDataProblems(view: StoreView): readonly ProblemJson[] {
  const records = wholeView(view).list('volume')
  return records.flatMap((volume) => volume.leftBy?.flatMap((claim) => leftBehind(view, volume, claim) ?? []) ?? [])
}

function leftBehind(view: StoreView, volume: Volume, claim: VolumeSlot): ProblemJson | undefined {
  const { nodeId, spec, slots } = volume
  const service = view.byName('service', claim.service)
  if (!followsBindData(view, service)) return undefined
  const tasksOf = (slot: number) => view.tasksOfSlot(service.id, slot).filter((task) => isLive(task) && task.nodeId)
  const task = newest(tasksOf(claim.slot))
  if (!task || task.nodeId === nodeId || !writtenPaths(task).includes(spec.Name)) return undefined
  const isStillUsed = slots.some(
    (other) => other.service === claim.service && tasksOf(other.slot).some((one) => one.nodeId === nodeId),
  )
  if (isStillUsed) return undefined
  const [before, now] = [nodeName(view, nodeId), nodeName(view, task.nodeId)]
  const node = view.get('node', nodeId)
  const reopen = isDown(node) ? `start ${before}` : node?.spec.Availability === 'drain' ? `make ${before} active` : ''
  const back = command('service', 'update', '--constraint-add', `node.id==${nodeId}`, claim.service)
  const problem = ofService(view, service, {
    Kind: 'volume',
    Severity: 'warning',
    Summary: `${claim.service} has left its data in ${spec.Name} on node ${before}`,
    Cause: `replica ${claim.slot} now runs on node ${now}, and writes to the ${spec.Name} of that node`,
    Advice: `To go back, ${reopen && `${reopen} and `}run \`${back}\`. To stay, copy what you need to ${now}, and dismiss this with the command, which deletes no file.`,
    Command: command('volume', 'rm', volumeReference(view, volume)),
    Since: claim.since ?? '',
  })
  return { ...problem, Key: `${problem.Key}/left/${nodeId}` }
}
