// Changes, removes and lists nodes. Checks that a demotion leaves a quorum of managers.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node } from '../../../api/objects.ts'
import type { NodeSpec } from '../../../api/spec.ts'
import { managerRefusal, refusal } from '../../../api/validation/refusal.ts'
import { validateLabelSize } from '../../../api/validation/sizes.ts'
import { type BlockerJson, retirementRefusal } from '../../../api/volumes/retirement.ts'
import type { CodedError } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { inheritedPins } from '../../dispatcher/renamed-node.ts'
import type { ManagerObservation } from '../../render/render.ts'
import { find } from '../../store/lookup.ts'
import { outOfSequence, proposeCurrent } from '../../store/propose-current.ts'
import { type Change, MAX_CHANGES_PER_ENTRY, type StoreView, updateTo } from '../../store/types.ts'
import { lastingMark } from '../../tasks/bind-data.ts'
import { markOf } from '../../tasks/folder-ties.ts'
import { hasEnded } from '../../tasks/slots.ts'
import { unneededFolders } from '../../tasks/unneeded-folders.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import { volumeBlockers } from '../../volumes/removal/retirement.ts'
import { type ControlContext, proposeRemoval } from '../context.ts'
import { beginsWithOne, type Filters, hasLabels } from '../filters.ts'

/**
 * Whether the managers keep a quorum without this node. `managers` counts all managers, including this node;
 * `reachable` counts the other managers that can be reached. A follower cannot see the state of all managers; those
 * that it cannot see count as reachable.
 */
export function quorumWithout(
  view: StoreView,
  nodeId: string,
  observation: ManagerObservation,
): { readonly managers: number; readonly reachable: number; readonly keepsQuorum: boolean } {
  const managers = view.managers().filter((node) => node.manager !== undefined)
  const others = managers.filter((node) => node.id !== nodeId)
  const reachable = others.filter(
    (node) => observation.leaderId === node.id || observation.reachability(node.id) !== 'unreachable',
  )
  const quorum = Math.floor(others.length / 2) + 1
  return { managers: managers.length, reachable: reachable.length, keepsQuorum: reachable.length >= quorum }
}

export async function updateNode(
  context: ControlContext,
  observation: ManagerObservation,
  input: string,
  version: number,
  spec: NodeSpec,
): Promise<void> {
  await proposeCurrent(context, (view) => {
    const current = find(view, 'node', input)
    validateLabelSize(spec.Labels, current.spec.Labels)
    if (current.spec.Role === 'manager' && spec.Role === 'worker') checkDemotion(view, observation, current)
    // The node's own reports also raise its version, often just after it has joined. Only a changed spec makes the request outdated.
    if (version < view.specUnchangedSince(current) || version > current.meta.version) throw outOfSequence()
    const { drainedAt = formatTime(context.clock.wallMs()), ...rest } = current
    const object = { ...rest, spec, ...(spec.Availability === 'drain' && { drainedAt }) }
    return [{ kind: 'update', object, expectedVersion: current.meta.version }]
  })
}

function checkDemotion(view: StoreView, observation: ManagerObservation, node: Node): void {
  // Count only the other managers that are not being demoted themselves.
  const staying = view.managers().filter((each) => each.id !== node.id && each.spec.Role === 'manager')
  if (!staying.some((each) => each.manager !== undefined)) {
    throw managerRefusal('FAILED_PRECONDITION', 'attempting to demote the last manager of the swarm')
  }
  if (!quorumWithout(view, node.id, observation).keepsQuorum) {
    throw managerRefusal(
      'FAILED_PRECONDITION',
      "can't remove member from the raft: this would result in a loss of quorum",
    )
  }
}

/**
 * Removes a node. Its tasks become ORPHANED, because no worker will report on them any more. Without `force`, the removal is refused while
 * a volume needs the node, even if that volume is already being moved away.
 */
export async function removeNode(context: ControlContext, input: string, force: boolean): Promise<void> {
  // If the node has more tasks than fit into one transaction, orphan them in batches until the rest fits in with the removal.
  const { removal, view: current } = context
  const isGone = () => removal?.id !== undefined && current.get('node', removal.id) === undefined
  const consequences = (view: StoreView, id: string): readonly Change[] => [
    ...orphanings(context, view, id),
    ...folderNotes(view, id, force),
  ]
  while (!isGone()) {
    const { id } = requireRemovable(context, find(current, 'node', removal?.id ?? input), force)
    const changes = consequences(current, id)
    if (changes.length < MAX_CHANGES_PER_ENTRY) break
    await context.proposer.propose(changes.slice(0, MAX_CHANGES_PER_ENTRY))
  }
  await proposeRemoval(context, 'node', input, (node, view) => {
    requireRemovable(context, node, force)
    return [
      ...[...consequences(view, node.id), ...inheritedPins(view, node)].slice(0, MAX_CHANGES_PER_ENTRY - 1),
      { kind: 'remove', objectKind: 'node', id: node.id, expectedVersion: node.meta.version },
    ]
  })
}

/**
 * Without `force`, notes which folders the operator has let go, so that no later deployment waits for them. Of any other, it keeps the
 * node's last report, by which a node with the same files is known, such as the same machine when it joins again.
 */
function folderNotes(view: StoreView, nodeId: string, force: boolean): readonly Change[] {
  const unneeded = force ? [] : unneededFolders(view, nodeId).map(({ id }) => id)
  return view.volumesOfNode(nodeId).flatMap((record) => {
    if (unneeded.includes(record.id))
      return record.retiredNode ? [] : updateTo({ ...record, retiredNode: nodeName(view, nodeId) })
    const lastMark = isFolder(record.spec.Name) ? lastingMark(markOf(view, record)) : ''
    return lastMark && lastMark !== record.lastMark ? updateTo({ ...record, lastMark }) : []
  })
}

function requireRemovable({ view, clock }: ControlContext, node: Node, force: boolean): Node {
  const refused = removalRefusal(node, force)
  if (refused) throw refused
  const blockers = force ? [] : volumeBlockers(view, node.id, clock.wallMs())
  if (blockers.length > 0) throw dataRefusal(view, node.id, blockers)
  return node
}

/** The error with which Docker would refuse to remove the node; undefined if Docker would allow it. */
export function removalRefusal(node: Node, force: boolean): CodedError | undefined {
  if (node.manager !== undefined) {
    return managerRefusal(
      'FAILED_PRECONDITION',
      `node ${node.id} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal`,
    )
  }
  if (force || node.status.state !== 'ready') return undefined
  return managerRefusal('FAILED_PRECONDITION', `node ${node.id} is not down and can't be removed`)
}

export function dataRefusal(view: StoreView, nodeId: string, blockers: readonly BlockerJson[]): CodedError {
  return managerRefusal('FAILED_PRECONDITION', retirementRefusal(`node ${nodeName(view, nodeId)}`, blockers))
}

function orphanings(context: ControlContext, view: StoreView, nodeId: string): readonly Change[] {
  const timestamp = formatTime(context.clock.wallMs())
  return view
    .tasksOfNode(nodeId)
    .filter((task) => !hasEnded(task))
    .map((task) => ({
      kind: 'task-status',
      taskId: task.id,
      status: {
        ...task.status,
        state: 'orphaned',
        timestamp,
        message: 'Task belonged to a node that has been deleted',
        error: '',
      },
    }))
}

export const NODE_FILTERS = ['name', 'id', 'label', 'role', 'membership', 'node.label']

export function listNodes(view: StoreView, filters: Filters): readonly Node[] {
  for (const role of filters.get('role') ?? []) {
    if (!['worker', 'manager', ''].includes(role.toLowerCase())) throw refusal(`Invalid role filter: '${role}'`)
  }
  for (const membership of filters.get('membership') ?? []) {
    if (!['pending', 'accepted', ''].includes(membership.toLowerCase())) {
      throw refusal(`Invalid membership filter: '${membership}'`)
    }
  }
  const lower = (name: string) => filters.get(name)?.map((value) => value.toLowerCase())
  const roles = lower('role')
  const memberships = lower('membership')
  return view
    .list('node')
    .filter(
      (node) =>
        beginsWithOne(filters, 'name', node.description.Hostname ?? '') &&
        beginsWithOne(filters, 'id', node.id) &&
        hasLabels(filters, 'label', node.description.Engine?.Labels) &&
        hasLabels(filters, 'node.label', node.spec.Labels) &&
        (roles === undefined || roles.includes(node.role)) &&
        (memberships === undefined || memberships.includes('accepted')),
    )
}
