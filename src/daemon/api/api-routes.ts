// Every route that swarmd answers itself.

import { accessRoutes } from './access-routes.ts'
import { backupRoutes } from './backup-routes.ts'
import { containerRoutes } from './container-routes.ts'
import { httpRoutes } from './http-routes.ts'
import { imagePushRoutes } from './image-push.ts'
import { networkCheckRoutes } from './network-check-routes.ts'
import { networkRoutes } from './network-routes.ts'
import { nodeStreamRoutes } from './node-stream-routes.ts'
import { configRoutes, nodeRoutes, secretRoutes } from './object-routes.ts'
import { plainContainerRoutes } from './plain-containers.ts'
import { rebalanceRoutes } from './rebalance-routes.ts'
import { restoreRoutes } from './restore-routes.ts'
import { retirementRoutes } from './retirement-routes.ts'
import type { Route } from './router.ts'
import type { ServerContext } from './server-context.ts'
import { serviceRoutes } from './service-routes.ts'
import { snapshotRoutes } from './snapshot-routes.ts'
import { stackRoutes } from './stack-routes.ts'
import { stackVolumeRoutes } from './stack-volumes.ts'
import { supportRoutes } from './support-routes.ts'
import { swarmRoutes } from './swarm-routes.ts'
import { systemRoutes } from './system-routes.ts'
import { volumeArchiveRoutes } from './volume-archive-routes.ts'
import { volumeRoutes } from './volume-routes.ts'
import { whyRoutes } from './why-routes.ts'

/** @param supportBundle makes a support bundle (.tar.gz) of this node */
export function apiRoutes(server: ServerContext, supportBundle?: () => Promise<Buffer>): readonly Route[] {
  return [
    ...systemRoutes(server),
    ...swarmRoutes(server),
    ...serviceRoutes(server),
    ...nodeRoutes(server),
    ...retirementRoutes(server),
    ...secretRoutes(server),
    ...configRoutes(server),
    ...networkRoutes(server),
    ...networkCheckRoutes(server),
    ...imagePushRoutes(server),
    ...nodeStreamRoutes(server),
    ...stackRoutes(),
    ...stackVolumeRoutes(server),
    ...volumeRoutes(server),
    ...volumeArchiveRoutes(server),
    ...rebalanceRoutes(server),
    ...whyRoutes(server),
    ...httpRoutes(server),
    ...snapshotRoutes(server),
    ...backupRoutes(server),
    ...accessRoutes(server),
    ...restoreRoutes(server),
    ...supportRoutes(supportBundle),
    ...containerRoutes(server),
    ...plainContainerRoutes(server),
  ]
}
