// Data of bind mounts that has stayed on a node when its replica had to leave.

import type { Volume } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import type { VolumeSlot } from '../../api/volumes/record.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { folderMark, followsBindData, hasSameFolder, lacksContents, writesTo } from '../tasks/bind-data.ts'
import { nodeMeets, serviceConstraints } from '../tasks/constraint.ts'
import { isOfDatabase } from '../tasks/folder-ties.ts'
import { isDown, isLive, newest } from '../tasks/slots.ts'
import { nodeName, volumeReference } from '../volumes/records/volume-texts.ts'
import { command, ofService } from './problem.ts'

/** One problem for each service and node, however many replicas and directories it concerns. */
export function bindDataProblems(view: StoreView): readonly ProblemJson[] {
  const records = wholeView(view)
    .list('volume')
    .filter(({ leftBy }) => leftBy)
  return records.flatMap((volume) => volume.leftBy?.flatMap((claim) => leftBehind(view, volume, claim) ?? []) ?? [])
}

function leftBehind(view: StoreView, volume: Volume, claim: VolumeSlot): ProblemJson | undefined {
  const { nodeId, spec, slots } = volume
  const service = view.byName('service', claim.service)
  if (!followsBindData(view, service)) return undefined
  const tasksOf = (slot: number) => view.tasksOfSlot(service.id, slot).filter((task) => isLive(task) && task.nodeId)
  const task = newest(tasksOf(claim.slot))
  if (!task || task.nodeId === nodeId || !writesTo(task, spec.Name)) return undefined
  const isStillUsed = slots.some(
    (other) => other.service === claim.service && tasksOf(other.slot).some((one) => one.nodeId === nodeId),
  )
  if (isStillUsed || holdsNothingNew(view, volume, claim, task.nodeId)) return undefined
  const [before, now] = [nodeName(view, nodeId), nodeName(view, task.nodeId)]
  const node = view.get('node', nodeId)
  const removals = serviceConstraints(service.spec)
    .filter((constraint) => node && !nodeMeets(node, [constraint]))
    .flatMap(({ text }) => ['--constraint-rm', text])
  const back = command('service', 'update', ...removals, '--constraint-add', `node.id==${nodeId}`, claim.service)
  const dismiss = command('volume', 'rm', volumeReference(view, volume))
  const goBack = `${reopening(view, nodeId)}run \`${back}\``
  // Two folders of a database cannot be merged, and it has usually left on a copy that the operator has made.
  const isDatabase = isOfDatabase(view, task, volume)
  const advice = isDatabase
    ? `If the database has all its data on ${now}, \`${dismiss}\` dismisses this, and deletes no file. The folder on ${before} lacks all that was written since. To go back to it all the same, ${goBack}.`
    : `To go back, ${goBack}. To stay, copy what you need to ${now}; \`${dismiss}\` then dismisses this, and deletes no file.`
  const problem = ofService(view, service, {
    Kind: 'volume',
    Severity: 'warning',
    Summary: `${claim.service} has left its data in ${spec.Name} on node ${before}`,
    Cause: `replica ${claim.slot} now runs on node ${now}, and writes to the ${spec.Name} of that node`,
    Advice: advice,
    Command: isDatabase ? dismiss : back,
    Since: claim.since ?? '',
  })
  return { ...problem, Key: `${problem.Key}/left/${nodeId}` }
}

/**
 * Whether the old directory has the same contents as the one on the new node, at the time of the move or now. A node that returns may
 * report other contents, if the old task wrote after the node's last report.
 */
function holdsNothingNew(
  view: StoreView,
  { nodeId, spec }: Volume,
  { contents }: VolumeSlot,
  newNodeId: string,
): boolean {
  const [before, now] = [nodeId, newNodeId].map((id) => wholeView(view).get('node', id))
  if (!before?.description.BindSources?.[spec.Name]) return contents !== undefined
  const mark = folderMark(before, spec.Name)
  if (mark === contents || lacksContents(before, spec.Name)) return true
  return now !== undefined && hasSameFolder(now, { path: spec.Name, isCreated: false }, mark)
}

/** What the operator must do before the node takes the task again, as the start of a sentence. */
function reopening(view: StoreView, nodeId: string): string {
  const [node, name] = [view.get('node', nodeId), nodeName(view, nodeId)]
  if (!node || isDown(node)) return `start ${name} and `
  return node.spec.Availability === 'drain' || node.spec.Availability === 'pause' ? `make ${name} active and ` : ''
}
