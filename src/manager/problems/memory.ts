// Nodes that are out of memory. A task that reaches its own limit is a problem of its service only.

import { MEMORY_KILL_NOTICE_MS } from '../../api/node-troubles.ts'
import type { Node } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { isKilledByNode } from '../../api/observe/task-cause.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { nodeName, nodeReference } from '../volumes/volume-texts.ts'
import { command, type Finding, isAway, ofNode } from './problem.ts'

const NAMED = 3

export function memoryProblems(view: StoreView, nowMs: number): readonly ProblemJson[] {
  return view.list('node').flatMap((node) => {
    const finding = node.status.state === 'down' || isAway(node, nowMs) ? undefined : memoryShortage(view, node, nowMs)
    return finding ? [ofNode(node, 'memory', finding)] : []
  })
}

/** Also checks the tasks' statuses, because a node may be too old to report a shortage, or unable to read its kernel's log. */
export function memoryShortage(view: StoreView, { id, description }: Node, nowMs: number): Finding | undefined {
  const reported = description.MemoryShortage
  const killed = wholeView(view)
    .tasksOfNode(id)
    .filter(({ status }) => isKilledByNode(status.cause))
    .filter(({ status }) => Math.abs(nowMs - parseTime(status.timestamp)) < MEMORY_KILL_NOTICE_MS)
  if (!reported && killed.length === 0) return undefined
  const names = new Set(killed.flatMap(({ serviceId }) => view.get('service', serviceId)?.spec.Name ?? []))
  const services = [...names].sort().map((name) => `service ${name}`)
  const victims = names.size > 0 ? `, also of ${someOf(services, NAMED)}` : ''
  return {
    Kind: 'out-of-memory',
    Severity: 'warning',
    Summary: `node ${nodeName(view, id)} is out of memory`,
    Cause:
      reported?.HasKilled || killed.length > 0
        ? `its kernel has killed processes that were at no limit of their own${victims}`
        : 'hardly any is available, and its programs wait for it',
    Advice: 'See what uses its memory. Give services memory limits and reservations, or give the node more memory.',
    Command: command('stats', '--node', nodeReference(view, id)),
    Since: reported?.Since ?? killed.map(({ status }) => status.timestamp).sort()[0] ?? '',
  }
}
