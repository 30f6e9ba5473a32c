// Every route that swarmd answers itself.

import { recoverRoutes } from './cluster/backups/recover-route.ts'
import { repositoryRoutes } from './cluster/backups/repository-routes.ts'
import { volumeRestoreRoutes } from './cluster/backups/restore-routes.ts'
import { builtImageRoutes } from './cluster/images/built-image-routes.ts'
import { imagePushRoutes } from './cluster/images/image-push.ts'
import { leftoverRoutes } from './cluster/networks/leftover-routes.ts'
import { networkCheckRoutes } from './cluster/networks/network-check-routes.ts'
import { networkRoutes } from './cluster/networks/network-routes.ts'
import { auditRoutes } from './cluster/rbac/audit-routes.ts'
import { accessRoutes, exceptionRoutes, userRoutes } from './cluster/rbac/rbac-routes.ts'
import { dataFromRoutes } from './cluster/services/data-from-routes.ts'
import { existingCopyRoutes } from './cluster/services/existing-copy-routes.ts'
import { forwardRoutes } from './cluster/services/forward-routes.ts'
import { guardRoutes } from './cluster/services/guard-routes.ts'
import { httpRoutes } from './cluster/services/http-routes.ts'
import { jobRoutes } from './cluster/services/job-routes.ts'
import { movedInRoutes } from './cluster/services/moved-in-routes.ts'
import { oneOffRoutes } from './cluster/services/one-off-routes.ts'
import { rebalanceRoutes } from './cluster/services/rebalance-routes.ts'
import { releaseRoutes, stackRoutes } from './cluster/services/release-routes.ts'
import { serviceRoutes } from './cluster/services/service-routes.ts'
import { stopRoutes } from './cluster/services/stop-routes.ts'
import { channelRoutes } from './cluster/status/channel-routes.ts'
import { overviewRoutes } from './cluster/status/overview-route.ts'
import { statsRoutes } from './cluster/status/stats-routes.ts'
import { statusRoutes } from './cluster/status/status-routes.ts'
import { supportRoutes } from './cluster/status/support-routes.ts'
import { whyRoutes } from './cluster/status/why-routes.ts'
import { backupRoutes, restoreRoutes, snapshotRoutes } from './cluster/swarm/backup-routes.ts'
import { nodeStreamRoutes } from './cluster/swarm/node-stream-routes.ts'
import { configRoutes, nodeRoutes, secretRoutes } from './cluster/swarm/object-routes.ts'
import { retirementRoutes } from './cluster/swarm/retirement-routes.ts'
import { swarmRoutes } from './cluster/swarm/swarm-routes.ts'
import { carryRoutes } from './cluster/volumes/carry-routes.ts'
import { exportRoutes } from './cluster/volumes/export-routes.ts'
import { stackVolumeRoutes } from './cluster/volumes/stack-volumes.ts'
import { volumeArchiveRoutes } from './cluster/volumes/volume-archive-routes.ts'
import { volumeRoutes } from './cluster/volumes/volume-routes.ts'
import { waitingFolderRoutes } from './cluster/volumes/waiting-folder-routes.ts'
import { writtenFilesRoute } from './cluster/volumes/written-files-route.ts'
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
    ...leftoverRoutes(server),
    ...networkCheckRoutes(server),
    ...imagePushRoutes(server),
    ...builtImageRoutes(server),
    ...nodeStreamRoutes(server),
    ...stackRoutes(server),
    ...releaseRoutes(server),
    ...exceptionRoutes(server),
    ...movedInRoutes(server),
    ...guardRoutes(server),
    ...existingCopyRoutes(server),
    ...stackVolumeRoutes(server),
    ...volumeRoutes(server),
    ...volumeArchiveRoutes(server),
    ...exportRoutes(server),
    ...carryRoutes(server),
    writtenFilesRoute(server),
    ...waitingFolderRoutes(),
    ...rebalanceRoutes(server),
    ...stopRoutes(server),
    ...jobRoutes(server),
    ...oneOffRoutes(server),
    ...forwardRoutes(server),
    ...whyRoutes(server),
    ...statsRoutes(server),
    ...statusRoutes(server),
    ...overviewRoutes(server),
    ...auditRoutes(server, () => server.cluster.state()),
    ...httpRoutes(server),
    ...snapshotRoutes(server),
    ...backupRoutes(server),
    ...repositoryRoutes(server),
    ...volumeRestoreRoutes(server),
    ...dataFromRoutes(server),
    ...accessRoutes(server),
    ...userRoutes(server),
    ...channelRoutes(server),
    ...restoreRoutes(server),
    ...recoverRoutes(server),
    ...supportRoutes(supportBundle),
    ...containerRoutes(server),
    ...plainContainerRoutes(server),
  ]
}
