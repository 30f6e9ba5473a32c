// Lists the data that no run can store, with the reasons.

import type { RunVolumeJson } from '../../api/backups/json.ts'
import type { AnonymousData } from '../../api/backups/records.ts'
import type { StoreView } from '../store/types.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { bindReason, coverageOf } from './coverage.ts'
import { type UnstoredMount, unstoredMounts } from './unstored-mounts.ts'

export function leftOut(view: StoreView, anonymous: readonly AnonymousData[]): readonly RunVolumeJson[] {
  const recorded = view.list('volume').flatMap((volume): readonly RunVolumeJson[] => {
    const coverage = coverageOf(view, volume)
    if (coverage.kind !== 'uncovered') return []
    return [{ Name: volume.spec.Name, Node: nodeName(view, volume.nodeId), State: 'skipped', Reason: coverage.reason }]
  })
  return [...recorded, ...unrecorded(view, anonymous)]
}

/** The left-out mounts that have no volume record. The others are reported through their records. */
export function unrecorded(view: StoreView, anonymous?: readonly AnonymousData[]): readonly RunVolumeJson[] {
  const hasRecord = ({ nodeId, name }: UnstoredMount): boolean =>
    [name, `${name}/`].some((one) => view.volumeAt(nodeId, one))
  const mounts = unstoredMounts(view, anonymous).filter((mount) => !hasRecord(mount))
  return [...new Map(mounts.map((mount) => [`${mount.nodeId} ${mount.name}`, mount])).values()].map((mount) => ({
    Name: mount.name,
    Node: nodeName(view, mount.nodeId),
    State: 'skipped',
    Reason: reasonOf(view, mount),
  }))
}

function reasonOf(view: StoreView, { kind, nodeId, name }: UnstoredMount): string {
  switch (kind) {
    case 'bind':
      return bindReason(view, nodeId, name)
    case 'storage':
      return 'it is on shared storage, or has a driver of its own'
    case 'anonymous':
      return 'it is an anonymous volume, which ends with its task: mount a named volume at exactly this path'
  }
}
