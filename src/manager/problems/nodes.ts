// Nodes that are absent or exist twice, and what that means for the managers' quorum.

import { serves } from '../../api/convergence/slot-task.ts'
import type { Node, Task } from '../../api/objects.ts'
import { runsNothing } from '../../api/observe/engine-outage.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { countText } from '../../lib/text/count-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ageMs } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { isBypassedAsMissing, isSpared, SPARED } from '../tasks/missing-node.ts'
import { isRefused } from '../tasks/refused-node.ts'
import { nodeName, nodeReference } from '../volumes/records/volume-texts.ts'
import { usersOf } from '../volumes/records/volume-users.ts'
import { levelAdvice, oldManagersTexts, refusedTexts } from './old-nodes.ts'
import { command, type Finding, isAway, ofNode, type ProblemFacts, RESTORE_ADDRESS } from './problem.ts'

/** A node's state may be `unknown` for this long before it is reported, because every node has that state just after an election. */
const UNKNOWN_MS = 10_000
/** A promotion may take this long, because the new manager has to catch up with the Raft log. */
const PROMOTION_MS = 60_000
/** A manager's session may be this far ahead of its Raft link, because a starting swarmd opens the two independently. */
const LINK_MS = 10_000
const NAMED_MAX = 5
const MAY_HAVE_LEADER = 'this manager reaches no leader: containers keep running, and the other managers may have one'

export function noLeader(view: StoreView, facts: ProblemFacts): ProblemJson {
  const { lostAddress } = facts
  const managers = view.managers().filter(({ manager }) => manager)
  const names = managers.map(({ id }) => nodeName(view, id)).sort()
  // A manager that is cut off cannot tell whether the others are gone or have a majority without it.
  const mayHaveLeader = managers.length > quorumOf(managers.length)
  return {
    ...ofCluster(view, 'leader'),
    Kind: 'no-leader',
    Severity: 'critical',
    Summary: mayHaveLeader
      ? MAY_HAVE_LEADER
      : 'the cluster has no leader: containers keep running, but nothing is changed or replaced',
    Cause: `a leader needs ${quorumOf(managers.length)} of the managers ${names.join(', ')}, and this manager hears from no leader`,
    Advice:
      'Run "swarmctl status" on the other managers. Start those that are missing, or repair the network between them. Only if none has a leader and the missing ones are gone for good, run "swarmctl swarm init --force-new-cluster" on the remaining manager that last had contact with the others.',
    Command: '',
    Since: '',
    ...oldManagersTexts(view, facts),
    // The others probably have a leader, so a new cluster here would be a second one.
    ...(lostAddress !== undefined && {
      Summary: MAY_HAVE_LEADER,
      Cause: `it has lost its address ${lostAddress}`,
      Advice: RESTORE_ADDRESS,
    }),
  }
}

/**
 * When many nodes fall silent at once, the leader waits before it replaces their tasks (`isSpared`). This is reported as one problem,
 * because the problems of single nodes would not show how much of the cluster is missing.
 */
export function silentNodes(view: StoreView): readonly ProblemJson[] {
  const spared = view.list('node').filter(isSpared)
  if (spared.length === 0) return []
  const problem: ProblemJson = {
    ...ofCluster(view, 'silent-nodes'),
    Kind: 'nodes-silent',
    Severity: 'critical',
    Summary: `the tasks of ${countText(spared.length, 'silent node')} still count as running`,
    Cause: SPARED,
    Advice: 'Look for a common cause, such as overload or the network. Drain a lost node to replace its tasks at once.',
    Command: command('node', 'ls'),
    Since: spared.map(({ meta }) => meta.updatedAt).sort()[0] ?? '',
  }
  return [problem]
}

export function ofCluster(view: StoreView, part: string): Pick<ProblemJson, 'Key' | 'Object' | 'Stack'> {
  const { id = '', spec } = view.cluster() ?? {}
  return { Key: `cluster/${part}`, Object: { Type: 'cluster', ID: id, Name: spec?.Name ?? '' }, Stack: '' }
}

export function absentNodes(view: StoreView, facts: ProblemFacts): readonly ProblemJson[] {
  const nodes = view.list('node')
  const managers = nodes.filter(({ manager }) => manager)
  const reached = managers.filter((node) => !isUnreachable(node, facts)).length
  return nodes.flatMap((node) => {
    if (isRefused(node)) {
      const absent = node.manager ? unreachable(view, node, reached, managers.length) : down(view, node)
      return [ofNode(node, 'absent', { ...absent, ...refusedTexts(view, node) })]
    }
    if (isAway(node, facts.nowMs) && !runsNothing(node.description)) return []
    if (node.manager && isUnreachable(node, facts) && !hasJustReturned(node, facts.nowMs))
      return [ofNode(node, 'absent', unreachable(view, node, reached, managers.length))]
    const isPromoted = node.spec.Role === 'manager' && !node.manager && node.status.state === 'ready'
    if (isPromoted && ageMs(parseTime(node.meta.updatedAt), facts.nowMs) > PROMOTION_MS)
      return [ofNode(node, 'absent', notJoined(view, node))]
    if (node.spec.Availability === 'drain') return []
    if (runsNothing(node.description)) return [ofNode(node, 'absent', withoutEngine(view, node))]
    if (node.status.state === 'down') return [ofNode(node, 'absent', down(view, node))]
    if (node.status.state !== 'unknown') return []
    if (parseTime(node.awaitedUntil ?? '') > facts.nowMs) return [ofNode(node, 'absent', awaited(view, node))]
    if (isSpared(node)) return [ofNode(node, 'absent', silent(view, node))]
    // An empty status message means that the node has never connected. Such a node is not reported.
    const isLate = node.status.message !== '' && ageMs(parseTime(node.meta.updatedAt), facts.nowMs) > UNKNOWN_MS
    return isLate ? [ofNode(node, 'absent', silent(view, node))] : []
  })
}

export function clonedNodes(view: StoreView): readonly ProblemJson[] {
  return view.list('node').flatMap((node) => {
    if (!node.clone) return []
    return ofNode(node, 'clone', {
      Kind: 'node-fault',
      Severity: 'warning',
      Summary: `a clone of node ${nodeName(view, node.id)} runs at ${node.clone.address}, and is refused`,
      Cause: `it has the identity of the machine at ${node.status.address}, which remains in the cluster`,
      Advice: 'Switch the clone off, or let it leave the swarm and join as a node of its own.',
      Command: '',
      Since: node.clone.since,
    })
  })
}

function isUnreachable(node: Node, { reachability }: ProblemFacts): boolean {
  const observation = reachability(node.id)
  return observation === 'unknown'
    ? node.status.state === 'down' && !runsNothing(node.description)
    : observation === 'unreachable'
}

/** Only a planned stop counts, or a swarmd that crashes every few seconds would never be reported. */
function hasJustReturned({ status, returnedAt = '' }: Node, nowMs: number): boolean {
  return status.state === 'ready' && ageMs(parseTime(returnedAt), nowMs) < LINK_MS
}

function quorumOf(managers: number): number {
  return Math.floor(managers / 2) + 1
}

function unreachable(view: StoreView, node: Node, reached: number, managers: number): Finding {
  const isAtEdge = reached <= quorumOf(managers)
  const state = node.status.state === 'down' ? 'down' : 'unreachable'
  return {
    Kind: 'manager-unreachable',
    Severity: isAtEdge ? 'critical' : 'warning',
    Summary: `manager ${nodeName(view, node.id)} is ${state}`,
    Cause: `the leader reaches ${reached} of ${countText(managers, 'manager')}${isAtEdge ? ': the loss of one more ends the quorum' : ''}`,
    Advice: `Start its machine and swarmd, or repair the network between it and the leader; if it is gone for good, demote and remove it, and promote another node.${dataAdvice(view, node)}${levelAdvice(view, node)}`,
    Command: whyNode(view, node),
    Since: node.downSince,
  }
}

function notJoined(view: StoreView, node: Node): Finding {
  return {
    Kind: 'manager-unreachable',
    Severity: 'warning',
    Summary: `node ${nodeName(view, node.id)} has the manager role, but has not joined the other managers`,
    Cause: 'it does not count for the quorum; a manager and the leader must reach each other directly',
    Advice:
      'Open the control port between all managers in both directions, or demote the node. Its log has the reason.',
    Command: command('network', 'check'),
    Since: node.meta.updatedAt,
  }
}

function down(view: StoreView, node: Node): Finding {
  return {
    Kind: 'node-down',
    Severity: 'warning',
    Summary: `node ${nodeName(view, node.id)} is down`,
    Cause: node.status.message,
    Advice: `Start its machine, Docker and swarmd, and let it reach the managers; drain it if it stays off, or remove it if it is gone for good.${dataAdvice(view, node)} If all managers were replaced or have new addresses, run "swarmctl swarm rejoin" on it.`,
    Command: whyNode(view, node),
    Since: node.downSince,
  }
}

/** It names no volume, because there may be many, and the problem's command lists each with its ways back. */
function dataAdvice(view: StoreView, { id, status }: Node): string {
  const hasData = status.state === 'down' && view.volumesOfNode(id).some((volume) => usersOf(view, volume).length > 0)
  return hasData ? ' Before you remove it, see where else the data of its volumes is, and bring the newest back.' : ''
}

function withoutEngine(view: StoreView, node: Node): Finding {
  return {
    ...down(view, node),
    Summary: `node ${nodeName(view, node.id)} has a Docker Engine that does not answer, so it is down`,
    Cause: node.description.EngineProblem ?? '',
    Advice: 'Start or restart Docker on that node; drain the node if it stays off.',
  }
}

function silent(view: StoreView, node: Node): Finding {
  return {
    ...down(view, node),
    Summary: `node ${nodeName(view, node.id)} does not answer, and its tasks still count as running`,
    Since: node.meta.updatedAt,
  }
}

function awaited(view: StoreView, node: Node): Finding {
  const stranded = strandedServices(view, node)
  const unserved = `; no node that has returned runs ${someOf(stranded, NAMED_MAX)}`
  return {
    Kind: 'node-down',
    Severity: stranded.length > 0 ? 'critical' : 'warning',
    Summary: `node ${nodeName(view, node.id)} has not returned since the restore${stranded.length > 0 ? unserved : ''}`,
    Cause: 'its tasks count as running until it returns, or until --await-nodes times out',
    Advice:
      'Run "swarmctl swarm rejoin" with the address of a manager on that node. If it is gone for good, remove it with "swarmctl node rm": its tasks then start elsewhere at once.',
    Command: whyNode(view, node),
    Since: '',
  }
}

/** The tasks that count as running on a missing node, although new connections avoid them. */
export function bypassedTasks(view: StoreView, node: Node): readonly Task[] {
  return isBypassedAsMissing(node) ? view.tasksOfNode(node.id).filter(serves) : []
}

/** The names of the node's services that run only on missing nodes. */
function strandedServices(view: StoreView, node: Node): readonly string[] {
  const isReached = (task: Task): boolean => {
    const host = view.get('node', task.nodeId)
    return serves(task) && host !== undefined && host.status.state !== 'down' && !isBypassedAsMissing(host)
  }
  const stranded = bypassedTasks(view, node).filter(({ serviceId }) => !view.tasksOfService(serviceId).some(isReached))
  return [...new Set(stranded.map(({ serviceName }) => serviceName))].sort()
}

export function whyNode(view: StoreView, node: Node): string {
  return command('why', '--type', 'node', nodeReference(view, node.id))
}
