// `GET /swarmd/routes`: the HTTP routes of services. `GET /swarmd/routes/ca`: the root of the certificates that the cluster signs for them.
// `POST /swarmd/routes/renew?host=`: makes a certificate due for renewal.

import { CodedError } from '../../../../lib/errors.ts'
import { renewCertificate } from '../../../../manager/control/routes/renew-certificate.ts'
import { listRoutes } from '../../../../manager/control/routes/routes.ts'
import { ROOT_ID } from '../../../../manager/http/web-certificates.ts'
import type { StateAccess } from '../../access/state-access.ts'
import type { StreamAccess } from '../../access/stream-access.ts'
import { parameter, sendJson } from '../../http/call.ts'
import type { Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'
import { streamAccessLog } from '../logs/access-log-route.ts'

export function httpRoutes(server: ServerContext<StateAccess & StreamAccess>): readonly Route[] {
  return [
    {
      place: 'leader',
      method: 'GET',
      path: '/swarmd/routes/logs',
      action: 'logs',
      object: 'route',
      handle: (call, state) => streamAccessLog(server, call, state),
    },
    {
      place: 'manager',
      method: 'GET',
      path: '/swarmd/routes',
      action: 'read',
      object: 'route',
      handle: async (call, { view }) => sendJson(call, 200, listRoutes(view, server.clock.wallMs())),
    },
    {
      place: 'manager',
      method: 'GET',
      path: '/swarmd/routes/ca',
      action: 'read',
      object: 'route',
      handle: async (call, { view }) => {
        const root = view.get('certificate', ROOT_ID)
        if (!root) throw new CodedError('NO_SUCH_OBJECT', 'the cluster creates its web CA with the first https route')
        sendJson(call, 200, { Certificate: root.certPem })
      },
    },
    {
      place: 'leader',
      method: 'POST',
      path: '/swarmd/routes/renew',
      action: 'administer',
      object: 'route',
      handle: async (call, state) =>
        sendJson(call, 200, { Host: await renewCertificate(state, parameter(call, 'host')) }),
    },
  ]
}
