// Says that a task's constraints keep it from its data (placement/excluded-data.ts), and which commands go on. Pure.

import type { SlotSpec } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Task, Volume } from '../../../api/objects.ts'
import { projectCommand } from '../../../api/projects/project-command.ts'
import { isRunService, ownerOfRunService } from '../../../api/projects/run-service.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { BINDS_LABEL, VOLUMES_LABEL } from '../../../api/volumes/labels.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeMeets, nodeSuitsTask, type StoredConstraint, taskConstraints } from '../../tasks/constraint.ts'
import { parentObstacle } from '../moves/folder-obstacles.ts'
import { movingFolders } from '../moves/moving-folders.ts'
import { movingGroup } from '../moves/moving-group.ts'
import { moveObstacle, unpinnedWriterObstacle } from '../moves/targets.ts'
import { distinctNodeName, nodeName, nodeReference, volumeReference } from '../records/volume-texts.ts'
import { groupOf } from '../records/volume-users.ts'

export interface Exclusion {
  readonly name: string
  /** those with the data; empty if `writer` has yet to create the volume */
  readonly volumes: readonly Volume[]
  readonly writer?: SlotSpec
}

/**
 * @param spec of the service that the task belongs to, or stands in for
 * @param target a node that suits the task, and to which the data is moving
 */
export function exclusionText(
  view: StoreView,
  task: Task,
  spec: ServiceSpec,
  { name, volumes, writer }: Exclusion,
  target: Node | undefined,
): string {
  const what = `the ${isFolder(name) ? 'directory' : 'volume'} ${name}`
  if (target) return `waiting for ${what} to move to node ${nodeName(view, target.id)}`
  const [volume] = volumes
  const home = volume
    ? view.get('node', volume.nodeId)
    : view.list('node').find((node) => writer && nodeSuitsTask(node, writer))
  const unmet = taskConstraints(task).filter((constraint) => home && !nodeMeets(home, [constraint]))
  const place = volume
    ? `is on node ${distinctNodeName(view, volume.nodeId)}`
    : 'its writer is about to create on another node'
  const cause = `waiting for ${what}, which ${place}: the constraint ${unmet.map(({ text }) => text).join(' and ')} excludes that node`
  return [
    cause,
    ...moveAdvice(view, task, volumes),
    ...specAdvice(task, spec, unmet, isFolder(name) ? BINDS_LABEL : VOLUMES_LABEL),
  ].join('; ')
}

function moveAdvice(view: StoreView, task: Task, volumes: readonly Volume[]): readonly string[] {
  const nodes = view
    .list('node')
    .filter((node) => nodeSuitsTask(node, task))
    .sort((a, b) => compareText(a.id, b.id))
  for (const volume of volumes) {
    // Only a command that names a folder moves it.
    const named = groupOf(view, volume).find(({ spec }) => isFolder(spec.Name)) ?? volume
    const node = named.move ? undefined : nodes.find(({ id }) => canMove(view, named, id))
    if (!node) continue
    const move = shellText(['swarmctl', 'volume', 'move', volumeReference(view, named), nodeReference(view, node.id)])
    return [`\`${move}\` brings the data to a node that suits`]
  }
  return []
}

function canMove(view: StoreView, named: Volume, nodeId: string): boolean {
  const how = isFolder(named.spec.Name) ? 'by name' : undefined
  const group = how ? movingFolders(view, named, nodeId) : movingGroup(view, groupOf(view, named)).volumes
  return !(
    moveObstacle(view, group, nodeId, how) ||
    unpinnedWriterObstacle(view, group) ||
    parentObstacle(view, group, nodeId)
  )
}

/** A step and `compose run` take their spec from the files, so an update of the service would not reach them. */
function specAdvice(
  task: Task,
  spec: ServiceSpec,
  unmet: readonly StoredConstraint[],
  label: string,
): readonly string[] {
  const { Name = '', Labels = {}, TaskTemplate } = spec
  const update = (...flags: readonly string[]): string =>
    `\`${shellText(['swarmctl', 'service', 'update', '--detach', ...flags, Name])}\``
  const isOfFiles = isRunService(spec) || (task.standsFor !== undefined && !task.oneOff)
  const anywhere = isOfFiles ? `the service's label ${label}=anywhere` : update('--label-add', `${label}=anywhere`)
  const without = `${anywhere} lets it run without the data`
  // A one-off command may have a constraint of its own, for the node of its replica.
  if (!unmet.every(({ text }) => TaskTemplate?.Placement?.Constraints?.includes(text))) return [without]
  if (unmet.some(({ pin }) => pin))
    return [
      `\`${projectCommand('up', Labels[STACK_LABEL])} --node NODE\` in the project's folder chooses another node`,
      without,
    ]
  const owner = isRunService(spec) ? ownerOfRunService(Name) : Name
  const beside = isOfFiles
    ? `without that constraint in the Compose file, ${owner} runs beside the data`
    : `${update(...unmet.flatMap(({ text }) => ['--constraint-rm', text]))} lets it run beside the data`
  return [beside, without]
}
