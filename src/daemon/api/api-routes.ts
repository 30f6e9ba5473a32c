// Every route that swarmd answers itself.

import { accessRoutes } from './cluster/access-routes.ts'
import { auditRoutes } from './cluster/audit-routes.ts'
import { backupRoutes } from './cluster/backup-routes.ts'
import { builtImageRoutes } from './cluster/built-image-routes.ts'
import { channelRoutes } from './cluster/channel-routes.ts'
import { exceptionRoutes } from './cluster/exception-routes.ts'
import { httpRoutes } from './cluster/http-routes.ts'
import { imagePushRoutes } from './cluster/image-push.ts'
import { jobRoutes } from './cluster/job-routes.ts'
import { networkCheckRoutes } from './cluster/network-check-routes.ts'
import { networkRoutes } from './cluster/network-routes.ts'
import { nodeStreamRoutes } from './cluster/node-stream-routes.ts'
import { configRoutes, nodeRoutes, secretRoutes } from './cluster/object-routes.ts'
import { overviewRoutes } from './cluster/overview-route.ts'
import { rebalanceRoutes } from './cluster/rebalance-routes.ts'
import { releaseRoutes } from './cluster/release-routes.ts'
import { restoreRoutes } from './cluster/restore-routes.ts'
import { retirementRoutes } from './cluster/retirement-routes.ts'
import { serviceRoutes } from './cluster/service-routes.ts'
import { snapshotRoutes } from './cluster/snapshot-routes.ts'
import { stackRoutes } from './cluster/stack-routes.ts'
import { stackVolumeRoutes } from './cluster/stack-volumes.ts'
import { statsRoutes } from './cluster/stats-routes.ts'
import { statusRoutes } from './cluster/status-routes.ts'
import { supportRoutes } from './cluster/support-routes.ts'
import { swarmRoutes } from './cluster/swarm-routes.ts'
import { userRoutes } from './cluster/user-routes.ts'
import { volumeArchiveRoutes } from './cluster/volume-archive-routes.ts'
import { volumeRoutes } from './cluster/volume-routes.ts'
import { whyRoutes } from './cluster/why-routes.ts'
import type { ClusterAccess } from './cluster-access.ts'
import { containerRoutes } from './engine/container-routes.ts'
import { plainContainerRoutes } from './engine/plain-containers.ts'
import type { Route } from './http/router.ts'
import type { ServerContext } from './server-context.ts'
import { systemRoutes } from './system-routes.ts'

/** @param supportBundle makes a support bundle (.tar.gz) of this node */
export function apiRoutes(
  server: ServerContext<ClusterAccess>,
  supportBundle?: () => Promise<Buffer>,
): readonly Route[] {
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
    ...builtImageRoutes(server),
    ...nodeStreamRoutes(server),
    ...stackRoutes(),
    ...releaseRoutes(server),
    ...exceptionRoutes(server),
    ...stackVolumeRoutes(server),
    ...volumeRoutes(server),
    ...volumeArchiveRoutes(server),
    ...rebalanceRoutes(server),
    ...jobRoutes(server),
    ...whyRoutes(server),
    ...statsRoutes(server),
    ...statusRoutes(server),
    ...overviewRoutes(server),
    ...auditRoutes(server, () => server.cluster.state()),
    ...httpRoutes(server),
    ...snapshotRoutes(server),
    ...backupRoutes(server),
    ...accessRoutes(server),
    ...userRoutes(server),
    ...channelRoutes(server),
    ...restoreRoutes(server),
    ...supportRoutes(supportBundle),
    ...containerRoutes(server),
    ...plainContainerRoutes(server),
  ]
}
