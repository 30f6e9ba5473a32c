// GET /swarmd/snapshots: the earlier cluster states on this manager's disk, and their contents. This machine answers without a leader,
// because the cluster may have lost its quorum.

import { formatTime } from '../../../../lib/time/clock.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import type { StoredSnapshot } from '../../../../raft/raft-storage.ts'
import type { DiskAccess } from '../../access/disk-access.ts'
import { sendJson } from '../../http/call.ts'
import { nodeRoute, type Route } from '../../http/router.ts'
import { requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { snapshotIndex } from './swarm-routes.ts'

export function snapshotRoutes({ cluster }: ServerContext<DiskAccess>): readonly Route[] {
  return [
    nodeRoute('GET', '/swarmd/snapshots', { action: 'administer', object: 'cluster' }, async (call) => {
      requireManager(call.state())
      sendJson(call, 200, cluster.snapshots().map(shown))
    }),
    nodeRoute('GET', '/swarmd/snapshots/{id}', { action: 'administer', object: 'cluster' }, async (call) => {
      requireManager(call.state())
      sendJson(call, 200, contents(await cluster.snapshotState(snapshotIndex(call.id))))
    }),
  ]
}

function shown({ index, term, sizeBytes, replacedMs }: StoredSnapshot): object {
  return {
    Index: index,
    Term: term,
    SizeBytes: sizeBytes,
    ...(replacedMs !== undefined && { ReplacedAt: formatTime(replacedMs) }),
  }
}

/** Lists a snapshot's services with their specs. Networks, secrets and configs appear only by name, so that no secret is sent. */
function contents(view: StoreView): object {
  const named = (kind: 'network' | 'secret' | 'config') => view.list(kind).map(({ spec }) => spec.Name ?? '')
  return {
    Nodes: view
      .list('node')
      .map(({ id, description, role }) => ({ ID: id, Hostname: description.Hostname ?? '', Role: role })),
    Services: view.list('service').map(({ id, meta, spec }) => ({ ID: id, UpdatedAt: meta.updatedAt, Spec: spec })),
    Networks: named('network'),
    Secrets: named('secret'),
    Configs: named('config'),
  }
}
