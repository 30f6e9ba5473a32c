// Merges the nodes' reports about routes that keep answering with 5xx or hang.

import { CLIENT_LEFT } from '../../api/http/access-log.ts'
import type { RouteErrorsJson } from '../../api/http/route-json.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { StoreView } from '../store/types.ts'

export interface RouteErrors {
  /** the route's URL, shortened by `shortUrl` */
  readonly route: string
  readonly json: RouteErrorsJson
}

const NAMED_NODES = 3

/**
 * The failing routes of each service, by service name. The route with the highest share of errors comes first.
 * @param view a view that is not limited to one caller's rights
 */
export function routeErrors(view: StoreView): ReadonlyMap<string, readonly RouteErrors[]> {
  const reports = view
    .list('node')
    .filter(({ status }) => status.state !== 'down')
    .flatMap(({ id, description: { Hostname, FailingRoutes = [] } }) =>
      FailingRoutes.map((report) => ({ ...report, node: Hostname || id })),
    )
    .sort((a, b) => b.Percent - a.Percent || compareText(a.Route, b.Route))
  return new Map(
    [...groupBy(reports, ({ Service }) => Service)].map(([service, own]) => [
      service,
      [...groupBy(own, ({ Route }) => Route)].map(([route, same]): RouteErrors => {
        const { Status, Percent } = same[0]!
        const [Since = ''] = same.map((one) => one.Since).sort()
        return { route, json: { Status, Percent, Since, Nodes: same.map(({ node }) => node).sort() } }
      }),
    ]),
  )
}

export function routeErrorsText({ route, json: { Status, Percent, Nodes } }: RouteErrors): string {
  if (Status === CLIENT_LEFT)
    return `${route} answers no request on ${someOf(Nodes, NAMED_NODES)} before its client gives up`
  return `${route} answers ${Percent < 100 ? `about ${Percent} % of its` : 'all'} requests with ${Status} on ${someOf(Nodes, NAMED_NODES)}`
}
