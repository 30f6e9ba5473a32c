// `GET /swarmd/why`: explains the state of a task, a service or a node.

import type { WhyKind } from '../../../../api/observe/why.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { sleep } from '../../../../lib/time/clock.ts'
import { needsMap, why } from '../../../../manager/control/why/why.ts'
import { whySubject } from '../../../../manager/control/why/why-subject.ts'
import { ClusterMap } from '../../../../manager/placement/cluster-map.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import { type Call, parameter, sendJson } from '../../http/call.ts'
import { managerRoute, type Route } from '../../http/router.ts'
import type { ManagerState } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'

const SLICE_MS = 8
const DEFAULT_LIMIT = 8
const MAX_LIMIT = 100

export function whyRoutes(server: ServerContext): readonly Route[] {
  return [
    managerRoute(
      'GET',
      '/swarmd/why',
      {
        action: 'read',
        object: 'service',
        purpose:
          'Explains the state of the task, service or node `of`. `type` names its kind, and `limit` the number of events.',
        answer: 'WhyJson',
      },
      (call, state) => answer(server, call, state),
    ),
  ]
}

/**
 * Answers the request. `?of=` is an id, a prefix of an id, or a name; `?type=task|service|node` restricts the kind; `?limit=` is the number
 * of events (default 8, at most 100).
 */
async function answer(server: ServerContext, call: Call, { view, subscribe }: ManagerState): Promise<void> {
  const subject = whySubject(view, parameter(call, 'of'), kindOf(parameter(call, 'type')))
  const limit = limitOf(parameter(call, 'limit'))
  if (!needsMap(view, subject)) {
    sendJson(call, 200, why(view, subject, undefined, { nowMs: server.clock.wallMs(), limit }))
    return
  }
  const map = new ClusterMap()
  const unsubscribe = subscribe((events) => {
    for (const event of events) map.observe(event, wholeView(view))
  })
  try {
    let sliceStartMs = server.clock.nowMs()
    for (const _ of map.build(wholeView(view))) {
      if (server.clock.nowMs() - sliceStartMs <= SLICE_MS) continue
      await sleep(server.clock, 0, call.signal)
      if (call.signal.aborted) return
      sliceStartMs = server.clock.nowMs()
    }
  } finally {
    unsubscribe()
  }
  // The task, service or node may have changed or been removed during the pauses above, so it is looked up again.
  const current = whySubject(view, subject.id, subject.kind)
  sendJson(call, 200, why(view, current, map, { nowMs: server.clock.wallMs(), limit }))
}

function kindOf(text: string): WhyKind | undefined {
  if (text === '') return undefined
  if (text === 'task' || text === 'service' || text === 'node') return text
  throw refusal(`invalid type ${JSON.stringify(text)}: must be task, service or node`)
}

function limitOf(text: string): number {
  if (text === '') return DEFAULT_LIMIT
  const limit = Number(text)
  if (Number.isInteger(limit) && limit >= 1 && limit <= MAX_LIMIT) return limit
  throw refusal(`invalid limit ${JSON.stringify(text)}: must be 1 to ${MAX_LIMIT}`)
}
