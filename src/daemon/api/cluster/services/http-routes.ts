// `GET /swarmd/routes`: the HTTP routes of services. `GET /swarmd/routes/ca`: the root of the certificates that the cluster signs for them.
// `POST /swarmd/routes/renew?host=`: makes a certificate due for renewal.

import { CodedError } from '../../../../lib/errors.ts'
import { renewCertificate } from '../../../../manager/control/routes/renew-certificate.ts'
import { listRoutes } from '../../../../manager/control/routes/routes.ts'
import { ROOT_ID } from '../../../../manager/http/web-certificates.ts'
import type { StateAccess, StreamAccess } from '../../cluster-access.ts'
import { parameter, sendJson } from '../../http/call.ts'
import { leaderRoute, managerRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'
import { streamAccessLog } from '../logs/access-log-route.ts'

export function httpRoutes(server: ServerContext<StateAccess & StreamAccess>): readonly Route[] {
  return [
    leaderRoute(
      'GET',
      '/swarmd/routes/logs',
      {
        action: 'logs',
        object: 'route',
        purpose:
          'Sends the access logs of the proxies. Takes `of` (a host or service), `status`, `since`, `tail`, `follow`.',
        answer: 'lines of AccessLogLine',
      },
      (call, state) => streamAccessLog(server, call, state),
    ),
    managerRoute(
      'GET',
      '/swarmd/routes',
      { action: 'read', object: 'route', purpose: 'Lists the HTTP routes.', answer: 'RouteJson[]' },
      async (call, { view }) => sendJson(call, 200, listRoutes(view, server.clock.wallMs())),
    ),
    managerRoute(
      'GET',
      '/swarmd/routes/ca',
      {
        action: 'read',
        object: 'route',
        purpose: 'Returns the root of the certificates that the cluster signs for routes.',
        answer: '{ Certificate }',
      },
      async (call, { view }) => {
        const root = view.get('certificate', ROOT_ID)
        if (!root) throw new CodedError('NO_SUCH_OBJECT', 'the cluster creates its web CA with the first https route')
        sendJson(call, 200, { Certificate: root.certPem })
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/routes/renew',
      {
        action: 'administer',
        object: 'route',
        purpose: 'Makes the certificate of `host` due for renewal.',
        answer: '{ Host }',
      },
      async (call, state) => sendJson(call, 200, { Host: await renewCertificate(state, parameter(call, 'host')) }),
    ),
  ]
}
