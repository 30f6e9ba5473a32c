// The requests of `compose stop`, `kill` and `start`.

import { graceMsOf } from '../../../../api/projects/stop-timeout.ts'
import { startService, stopService } from '../../../../manager/control/services/stop-service.ts'
import { parameter, sendEmpty } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

export function stopRoutes(server: ServerContext): readonly Route[] {
  const writes = { action: 'operate', object: 'service' } as const
  return [
    leaderRoute(
      'POST',
      '/swarmd/services/{id}/stop',
      { ...writes, purpose: 'Stops a service and keeps its spec. `t` replaces the grace period, in seconds.' },
      async (call, state) => {
        await stopService(controlOf(server, state, call), call.id, graceMsOf(parameter(call, 't')))
        sendEmpty(call, 204)
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/services/{id}/start',
      { ...writes, purpose: 'Starts a stopped service as it was.' },
      async (call, state) => {
        await startService(controlOf(server, state, call), call.id)
        sendEmpty(call, 204)
      },
    ),
  ]
}
