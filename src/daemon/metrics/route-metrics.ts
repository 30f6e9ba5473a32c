// Metrics of HTTP routes: every manager reports the certificates, and every node with a proxy reports the proxy's requests.

import type { CertificateJson } from '../../api/http/route-json.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { listRoutes } from '../../manager/control/routes/routes.ts'
import { each, type Metric, type Reading, type Scrape } from './metric.ts'

function byHost({ state, wallMs }: Scrape, read: (certificate: CertificateJson) => number): readonly Reading[] {
  const routes = state.kind === 'manager' ? listRoutes(state.view, wallMs) : []
  return each(
    'host',
    new Map(routes.flatMap(({ Host, Certificate }) => (Certificate ? [[Host, read(Certificate)] as const] : []))),
  )
}

export const ROUTE_METRICS: readonly Metric[] = [
  {
    kind: 'gauge',
    name: 'swarmctl_web_certificate_expiry_seconds',
    help: 'Seconds until the certificate of a host expires',
    labels: ['host'],
    read: (scrape) => byHost(scrape, ({ Expires }) => (parseTime(Expires) - scrape.wallMs) / 1e3),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_web_certificate_failures',
    help: 'ACME orders for a host that have failed in a row',
    labels: ['host'],
    read: (scrape) => byHost(scrape, ({ Failures }) => Failures),
  },
  {
    kind: 'counter',
    name: 'swarmctl_http_requests_total',
    help: 'Requests that the proxy of this node has answered, by class of status',
    labels: ['route', 'service', 'code'],
    read: ({ membership }) =>
      (membership?.routes ?? []).flatMap(({ route, service, requests }) =>
        // All status classes are reported from the start, because `rate` would miss the first errors of a series that begins above 0.
        [1, 2, 3, 4, 5].map((digit) => ({
          value: requests.get(digit) ?? 0,
          labels: { route, service, code: `${digit}xx` },
        })),
      ),
  },
  {
    kind: 'histograms',
    name: 'swarmctl_http_request_duration_seconds',
    help: 'Time from a request to the end of its answer, without WebSockets',
    labels: ['route', 'service'],
    read: ({ membership }) =>
      (membership?.routes ?? []).map(({ route, service, durations }) => ({
        histogram: durations,
        labels: { route, service },
      })),
  },
]
