// The metrics of the certificates for HTTPS. Every manager has them.

import type { CertificateJson } from '../../api/http/route-json.ts'
import { parseTime } from '../../lib/clock.ts'
import { listRoutes } from '../../manager/control/routes.ts'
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
]
