// The folders in which a database server may find its data, and which of them the operator has given up. Only the folder of a removed
// service can be given up.

import type { DatabaseSource } from '../../api/database/source.ts'
import { EMPTY_FOLDER, overlaps } from '../../api/mounts/bind-sources.ts'
import type { SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { Node, Volume } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { VolumeSlot } from '../../api/volumes/record.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { claimedDirectories, leftDirectories } from './bind-data.ts'
import { nodeSuitsTask } from './constraint.ts'
import { isDown } from './slots.ts'

type Data = Pick<DatabaseSource, 'directory' | 'mayBeSmall'>

/** The slot's own folder. Without one, those of removed services, because it may have been renamed: the last used first. */
export function formerFolders(view: StoreView, slot: SlotSpec, path: string): readonly Volume[] {
  const isAtPath = ({ spec }: Volume): boolean => overlaps(spec.Name, path)
  const own =
    claimedDirectories(view, slot).find(isAtPath) ??
    leftDirectories(view, slot).find((record) => isAtPath(record) && isOfPresentService(slot, record))
  if (own) return [own]
  const isOfRemoved = (claim: VolumeSlot): boolean => claim.slot === slot.slot && !view.byName('service', claim.service)
  return view
    .volumesNamed(path)
    .filter(({ hasDatabase, slots }) => hasDatabase && slots.length > 0 && slots.every(isOfRemoved))
    .sort((a, b) => compareText(b.usedAt, a.usedAt))
}

/** Whether the slot is a new database, which starts without this one of its `formerFolders`. */
export function isGivenUp(view: StoreView, slot: SlotSpec, record: Volume, data: Data): boolean {
  if (isOfPresentService(slot, record)) return false
  if (record.retiredNode) return true
  const home = view.get('node', record.nodeId)
  const isGone = home !== undefined && lacksDatabase(home, data)
  const isExcluded = !admits(home, slot)
  if (record.slots.some(({ service }) => service === slot.serviceName)) return isGone && isExcluded && !isDown(home)
  return isGone || (!isOfStack(slot, record) && (isExcluded || (home?.spec.Availability === 'drain' && !isDown(home))))
}

/** Whether the node reports the directory as missing, or as too small for a database. Its disk may only be unmounted. */
export function lacksDatabase(
  { description: { BindSources, BindContents } }: Node,
  { directory, mayBeSmall }: Data,
): boolean {
  const digest = BindContents?.[directory]
  return BindSources?.[directory] === 'missing' || (mayBeSmall ? digest === EMPTY_FOLDER : Boolean(digest))
}

export function admits(node: Node | undefined, slot: SlotSpec): boolean {
  return node !== undefined && nodeSuitsTask(node, slot)
}

export function isOfStack({ serviceLabels }: SlotSpec, { slots }: Volume): boolean {
  return slots.some(({ stack = '' }) => stack === (serviceLabels[STACK_LABEL] ?? ''))
}

export function claimsOf({ slots, leftBy = [] }: Volume): readonly VolumeSlot[] {
  return [...slots, ...leftBy]
}

/** A service that was removed and deployed again has its old name, but a new id. */
function isOfPresentService(slot: SlotSpec, record: Volume): boolean {
  return claimsOf(record).some(({ serviceId }) => serviceId === slot.serviceId)
}
