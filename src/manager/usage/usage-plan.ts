// Decides what a request for usage covers: which services count, which nodes are asked, and for which time steps.

import { occupiesNode } from '../../api/object-facts.ts'
import type { Node, Service } from '../../api/objects.ts'
import type { UsageGroup } from '../../api/observe/usage.ts'
import { USAGE_TIERS, type UsageQuery, type UsageWindow } from '../../api/observe/usage-report.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { CodedError } from '../../lib/errors.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { find } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'

export interface UsageRequest {
  readonly by: UsageGroup
  /** the services to include, by name, id or id prefix; empty means all services */
  readonly services: readonly string[]
  /** the stack to include; empty means all stacks */
  readonly stack: string
  readonly node: string
  /** how far back the history reaches, at most the longest span in USAGE_TIERS; undefined if no history is wanted */
  readonly sinceMs: number | undefined
}

export interface UsagePlan {
  readonly query: UsageQuery
  /** the services that pass the request's filters, whose usage is added up */
  readonly services: readonly Service[]
  /** the services that get a row in the answer even if no node reports usage for them */
  readonly listed: readonly Service[]
  /** the nodes that pass the filter */
  readonly nodes: readonly Node[]
  /** the nodes that pass the filter and may have something to report */
  readonly asked: readonly Node[]
  /** the node, if the request is for the total usage of a single node */
  readonly machine: Node | undefined
}

/**
 * @param view the caller's scoped view
 * @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS
 */
export function usagePlan(view: StoreView, rights: Rights, request: UsageRequest, nowMs: number): UsagePlan {
  const { by, stack, sinceMs } = request
  const isNamed = request.services.length > 0
  const all = view.list('service')
  const named = new Set(request.services.map((name) => find(view, 'service', name).id))
  if (stack !== '' && view.servicesOfStack(stack).length === 0)
    throw new CodedError('NO_SUCH_OBJECT', `nothing found in stack: ${stack}`)
  const counts = (service: Service): boolean =>
    (!isNamed || named.has(service.id)) && (stack === '' || stackOf(service) === stack)
  const services = all.filter(counts)
  const nodes = request.node === '' ? view.list('node') : [find(view, 'node', request.node)]
  const occupied = new Set(
    services.flatMap(({ id }) => view.tasksOfService(id).filter(occupiesNode)).map(({ nodeId }) => nodeId),
  )
  // For a history, ask nodes without tasks too: a node remembers a service's usage for longer than the store keeps the tasks.
  const mayHaveHistory = ({ downSince }: Node): boolean =>
    sinceMs !== undefined && by !== 'task' && !(parseTime(downSince) < nowMs - sinceMs)
  // A caller who is limited to some stacks gets no history of removed services. A node knows only the stack in which a task started, and
  // the service may have moved to a hidden stack since.
  const hasRemoved = sinceMs !== undefined && !isNamed && rights.stacks === undefined
  const existing = all.filter((service) => !counts(service)).map(({ id }) => id)
  const machine = by === 'node' && request.node !== '' ? nodes[0] : undefined
  return {
    machine,
    query: {
      by,
      services: services.map((service) => [service.id, stackOf(service)]),
      ...(hasRemoved && { removed: { existing, ...(stack !== '' && { stack }) } }),
      ...(sinceMs !== undefined && { window: windowOf(sinceMs, nowMs) }),
    },
    services,
    listed: isNamed || request.node === '' ? services : [],
    nodes,
    asked: nodes.filter(
      (node) =>
        node === machine ||
        occupied.has(node.id) ||
        mayHaveHistory(node) ||
        (by === 'node' && node.status.state !== 'ready'),
    ),
  }
}

export function stackOf(service: Service): string {
  return service.spec.Labels?.[STACK_LABEL] ?? ''
}

function windowOf(sinceMs: number, nowMs: number): UsageWindow {
  const { stepMs } = USAGE_TIERS.find(({ spanMs }) => sinceMs <= spanMs)!
  return { nowMs, stepMs, steps: Math.ceil(sinceMs / stepMs) + 1 }
}
