// Whether the limits of routes act.

import { hasFeature } from '../../api/feature-levels.ts'
import type { StoreView } from '../store/types.ts'
import { namesOf } from './kept-caddy.ts'
import { proxyNodes } from './proxy-service.ts'

/** Whether the proxies get the limits. If not, they do once the feature level rises. */
export function sendsLimits(view: StoreView): boolean {
  return hasFeature(view.cluster(), 'routeLimits')
}

/** Why limits do not act on every node, as text for users; undefined if they do. */
export function limitsObstacle(view: StoreView): string | undefined {
  if (!sendsLimits(view)) return 'limits have no effect until the upgrade of the cluster is finished'
  const nodes = proxyNodes(view).filter(({ description: { Proxy: report } }) => report && report.HAProxy === undefined)
  if (nodes.length === 0) return undefined
  return `limits have no effect on ${namesOf(nodes)}, where the proxy is still a Caddy: see "swarmctl status"`
}
