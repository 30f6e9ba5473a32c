// Lists the snapshots for `swarmctl backup ls`.

import type { SnapshotJson, UnreadableJson } from '../../../api/backups/json.ts'
import type { Snapshot } from '../../../api/backups/snapshot-tags.ts'
import { ADMIN } from '../../../api/rbac/rights.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { isNamed } from '../../backups/choose-snapshots.ts'
import { listWithRelatives } from '../../backups/list-snapshots.ts'
import { withoutRepeatedReads } from '../../backups/marked-snapshots.ts'
import { requireRepository } from '../../backups/repository.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import { lineageOf } from '../../volumes/records/volume-users.ts'
import type { MaintenanceContext } from '../volumes/volume-maintenance.ts'
import { mayReadSnapshot } from './snapshot-rights.ts'

/**
 * The oldest comes first.
 * @param name a stack, a volume or `node/volume`; empty: all snapshots
 * @param withOthers adds the snapshots of other clusters for an admin. A stack of another cluster is not a deployer's, whatever its name.
 */
export async function snapshotsJson(
  context: MaintenanceContext,
  name: string,
  withOthers = false,
): Promise<{ readonly snapshots: readonly SnapshotJson[]; readonly unreadable: readonly UnreadableJson[] }> {
  const { rights = ADMIN } = context
  const view = wholeView(context.view)
  const { own, ofOthers, unreadable } = await listWithRelatives({ ...context, view }, requireRepository(view))
  const readable = own.filter((snapshot) => mayReadSnapshot(rights, snapshot))
  const others = withOthers && rights.role === 'admin' ? otherSnapshotsJson(view, ofOthers, name) : []
  return {
    snapshots: [...named(view, readable, name).map(snapshotJson), ...others],
    unreadable: unreadable.map((ID) => ({ ID, Kind: 'unreadable' })),
  }
}

export function otherSnapshotsJson(view: StoreView, all: readonly Snapshot[], name: string): readonly SnapshotJson[] {
  return named(view, all, name).map((snapshot) => ({ ...snapshotJson(snapshot), Cluster: snapshot.writer }))
}

/** A volume's history includes the snapshots from before it was renamed. */
function named(view: StoreView, stored: readonly Snapshot[], name: string): readonly Snapshot[] {
  const all = withoutRepeatedReads(stored)
  if (name === '') return all
  const volumes = all.filter((snapshot) => snapshot.kind === 'volume')
  const present = view.list('volume').filter((volume) => name.includes('/') && isNamed(view, volume, name))
  const lines = new Set([
    ...volumes.flatMap((one) => (name === one.name || name === `${one.node}/${one.name}` ? one.line : [])),
    ...present.flatMap((volume) => lineageOf(volume)?.line ?? volume.id),
  ])
  return volumes.filter(({ stack, line }) => stack === name || lines.has(line))
}

function snapshotJson(snapshot: Snapshot): SnapshotJson {
  const common = { ID: snapshot.id, Kind: snapshot.kind, Run: snapshot.number, TakenAt: formatTime(snapshot.timeMs) }
  if (snapshot.kind !== 'volume') return { ...common, Name: snapshot.kind === 'image' ? snapshot.name : '' }
  const { name: Name, stack: Stack, node: Node, sizeBytes: SizeBytes } = snapshot
  return { ...common, Kind: snapshot.mark ?? snapshot.kind, Name, Stack, Node, SizeBytes }
}
