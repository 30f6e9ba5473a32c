// `GET /swarmd/overview`. A followed overview ends as soon as it may be stale, so that the client never shows an old snapshot as current.

import { isDeepStrictEqual } from 'node:util'
import { sleep } from '../../../../lib/time/clock.ts'
import { Overview } from '../../../../manager/control/overview.ts'
import { forbidden, rightsOf } from '../../../../manager/rbac/rights-of.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import { CURRENT_MS, isCurrent } from '../../authorization/is-current.ts'
import type { StateAccess } from '../../cluster-access.ts'
import { type Call, flagParameter, sendJson, writeChunk } from '../../http/call.ts'
import { managerRoute, type Route } from '../../http/router.ts'
import { type ManagerState, observationOf } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'

const GATHER_MS = 200
/** How often the manager confirms that its store is current, and sends a line even without a change. */
const BEAT_MS = 4_000

export function overviewRoutes(server: ServerContext<StateAccess>): readonly Route[] {
  return [
    managerRoute(
      'GET',
      '/swarmd/overview',
      {
        action: 'read',
        object: 'service',
        purpose: 'Returns the nodes, services and current tasks. With `follow=1`, their changes follow.',
        answer: 'lines of OverviewJson',
      },
      async (call, state) => {
        if (flagParameter(call, 'follow')) await follow(server, call, state)
        else sendJson(call, 200, new Overview(state.view).nextLine(observationOf(state).leaderId))
      },
    ),
  ]
}

async function follow({ cluster, clock }: ServerContext<StateAccess>, call: Call, first: ManagerState): Promise<void> {
  const { response, signal } = call
  const store = wholeView(first.view)
  // The authorizer ends a request only when its caller loses a right. This request must also end when the caller gains one, because the
  // overview would lack the newly visible stacks.
  call.authorized.require(() => {
    if (!isDeepStrictEqual(rightsOf(store, call.caller, clock.wallMs()), call.rights))
      throw forbidden('changed', 'your rights have changed')
  })
  const overview = new Overview(first.view)
  let change = new AbortController()
  const unsubscribe = first.subscribe((events) => {
    for (const event of events) overview.observe(event)
    change.abort()
  })
  try {
    response.writeHead(200, { 'Content-Type': 'application/x-ndjson' })
    let beatMs = clock.nowMs() + BEAT_MS
    while (!signal.aborted) {
      const isBeat = clock.nowMs() >= beatMs
      if (isBeat && !(await isCurrent(cluster, clock, CURRENT_MS, signal))) break
      if (isBeat) beatMs = clock.nowMs() + BEAT_MS
      const state = cluster.state()
      if (state.kind !== 'manager' || state.view !== store) break
      change = new AbortController()
      const line = overview.nextLine(observationOf(state).leaderId)
      const isEmpty = [line.Nodes, line.Services, line.Tasks, line.Removed].every(({ length }) => length === 0)
      if (isBeat || !isEmpty) await writeChunk(call, `${JSON.stringify(line)}\n`)
      await sleep(clock, beatMs - clock.nowMs(), signal, change.signal)
      await sleep(clock, GATHER_MS, signal)
    }
    response.destroy()
  } finally {
    unsubscribe()
  }
}
