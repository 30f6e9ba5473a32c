// `GET /swarmd/stats`: see api/observe/usage.ts. The leader answers, because workers are connected to the leader.

import { USAGE_GROUPS } from '../../../../api/observe/usage.ts'
import { usageSinceMs } from '../../../../api/observe/usage-report.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { Limiter } from '../../../../lib/async/limiter.ts'
import { collectUsage } from '../../../../manager/usage/collect-usage.ts'
import { type UsageRequest, usagePlan } from '../../../../manager/usage/usage-plan.ts'
import { usageRows } from '../../../../manager/usage/usage-rows.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import { type Call, parameter, sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'

/** Limit for concurrent stats requests. A node serves a limited number of streams, and some must stay free for logs and `exec`. */
const REQUESTS_AT_ONCE = 16

export function statsRoutes({ cluster, clock }: ServerContext<StreamAccess>): readonly Route[] {
  const limiter = new Limiter(REQUESTS_AT_ONCE)
  return [
    leaderRoute(
      'GET',
      '/swarmd/stats',
      {
        action: 'read',
        object: 'service',
        purpose:
          'Returns what tasks use, grouped `by` service, stack, task or node. Takes `service`, `stack`, `node`, `since`.',
        answer: 'UsageJson',
      },
      async (call, { view }) => {
        const request = requestOf(call)
        await limiter.run('begin', async () => {
          const plan = usagePlan(view, call.rights, request, clock.wallMs())
          const answers = await collectUsage(plan, { open: cluster.usage.bind(cluster), clock, signal: call.signal })
          sendJson(call, 200, usageRows(view, plan, answers))
        })
      },
    ),
  ]
}

function requestOf(call: Call): UsageRequest {
  const [group = '', stack = '', node = '', since = ''] = ['by', 'stack', 'node', 'since'].map((name) =>
    parameter(call, name),
  )
  const by = USAGE_GROUPS.find((one) => one === (group || 'service'))
  if (!by) throw refusal(`invalid by ${JSON.stringify(group)}: must be service, stack, task or node`)
  const sinceMs = usageSinceMs(since)
  if (since !== '' && sinceMs === undefined)
    throw refusal(`invalid since ${JSON.stringify(since)}: must be a duration of up to 24h, such as 30m`)
  return {
    by,
    services: [...new Set(call.query.getAll('service'))].filter((name) => name !== ''),
    stack,
    node,
    sinceMs,
  }
}
