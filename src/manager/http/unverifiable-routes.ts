// Finds the routes whose tasks' certificate Caddy can verify and HAProxy cannot. This file goes with kept-caddy.ts.

import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import type { Service } from '../../api/objects.ts'
import type { Trust } from '../../api/routes/route.ts'
import { orElse } from '../../api/routes/route-values.ts'
import { externalHost } from '../../api/services/external-host.ts'
import type { StoreView } from '../store/types.ts'
import { taskTrust } from './route-objects.ts'
import { routeReader } from './service-routes.ts'

/** The services with a route that HAProxy would answer with 502. */
export function unverifiableServices(view: StoreView): readonly Service[] {
  const read = routeReader(view)
  return view.httpBackends().filter(({ spec }) =>
    read(spec).routes.some((route) => {
      const trust = orElse(
        () => taskTrust(view, spec, route, externalHost(spec)),
        () => undefined,
      )
      return trust !== undefined && needsCaddy(trust)
    }),
  )
}

/** HAProxy compares only names, and OpenSSL trusts a server's own certificate only together with its issuer. */
function needsCaddy({ name, roots = [], verifies }: Trust): boolean {
  const certificates = roots.map((der) => new X509Certificate(Buffer.from(der, 'base64')))
  const lacksIssuer = ({ ca, issuer }: X509Certificate): boolean =>
    !ca && !certificates.some(({ subject }) => subject === issuer)
  return verifies && (isIP(name) !== 0 || certificates.some(lacksIssuer))
}
