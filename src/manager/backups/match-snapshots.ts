// Finds the volume that each snapshot of a run belongs to now. A name is not enough: replicas have volumes of one name, and a name may
// have passed to another stack. Pure.

import type { Snapshot, VolumeSubject } from '../../api/backups/snapshot-tags.ts'
import type { Volume } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import type { StoreView } from '../store/types.ts'
import { backedUpFolders, isBackedUpFolder, isDefaultFolder } from '../tasks/default-folders.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { lineageOf } from '../volumes/records/volume-users.ts'

export type VolumeSnapshot = Snapshot<VolumeSubject>

export interface Match {
  readonly snapshot: VolumeSnapshot
  /** undefined if the cluster no longer has the volume */
  readonly volume: Volume | undefined
}

/** @param run the snapshots of one run, the oldest first. If the run has stored a volume twice, the later snapshot counts. */
export function matchSnapshots(view: StoreView, run: readonly VolumeSnapshot[]): readonly Match[] {
  const latest = new Map(run.map((snapshot) => [`${snapshot.name}/${snapshot.line}`, snapshot]))
  return [...groupBy([...latest.values()], ({ name }) => name)].flatMap(([name, snapshots]) => {
    // A claimed volume comes first, because an unused one of the same line is only left over.
    const free = new Set(view.volumesNamed(name).toSorted((a, b) => b.slots.length - a.slots.length))
    const isAlone = snapshots.length === 1 && free.size === 1
    const found = new Map<VolumeSnapshot, Volume>()
    // After a volume was removed and created again, its data has another line.
    const rules: readonly ((snapshot: VolumeSnapshot, volume: Volume) => boolean)[] = [
      ({ line, id }, volume) => line === (lineageOf(volume)?.line ?? volume.id) || volume.restore?.snapshotId === id,
      (snapshot, volume) =>
        isOfStack(view, snapshot, volume) &&
        volume.slots.some(({ service, slot }) => service === snapshot.service && slot === snapshot.slot),
      (snapshot, volume) =>
        isOfStack(view, snapshot, volume) &&
        (isAlone || (snapshot.slot === 0 && snapshot.node === nodeName(view, volume.nodeId))),
    ]
    for (const belongs of rules) {
      for (const snapshot of snapshots.filter((one) => !found.has(one))) {
        const volume = [...free].find((one) => belongs(snapshot, one))
        if (volume && free.delete(volume)) found.set(snapshot, volume)
      }
    }
    return snapshots.map((snapshot) => ({ snapshot, volume: found.get(snapshot) }))
  })
}

/** Whether the snapshot is of a folder that only the default has included, then or now. */
export function isByDefault(view: StoreView, { snapshot, volume }: Match): boolean {
  return snapshot.isByDefault === true || (volume !== undefined && isDefaultFolder(view, volume))
}

/** Whether a service has the snapshot's folder backed up now. */
export function isBackedUpNow(view: StoreView, { snapshot: { name, service, slot }, volume }: Match): boolean {
  if (volume) return isBackedUpFolder(view, volume)
  return backedUpFolders(view, view.byName('service', service), slot).includes(name)
}

/** The stacks that use the volume now, or else those that have used it, or else the one that has created it. Empty text: no stack. */
export function stacksOf(view: StoreView, { slots, guest, spec }: Volume): readonly string[] {
  const users = [...slots, ...(guest ? [guest] : [])]
  const present = users.flatMap(({ service }) => view.byName('service', service) ?? [])
  if (present.length > 0) return present.map((service) => service.spec.Labels?.[STACK_LABEL] ?? '')
  const former = users.flatMap(({ stack }) => stack ?? [])
  return former.length > 0 ? former : [spec.Labels[STACK_LABEL] ?? '']
}

function isOfStack(view: StoreView, { stack }: VolumeSnapshot, volume: Volume): boolean {
  return stacksOf(view, volume).includes(stack)
}
