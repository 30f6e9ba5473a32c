// Warns when a new database server will not start on the folder of a removed one, although the user may expect that.

import type { SlotSpec } from '../../../api/mounts/data-mounts.ts'
import type { Volume } from '../../../api/objects.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { StoreView } from '../../store/types.ts'
import { hasDefaultBindRules } from '../../tasks/bind-data.ts'
import { dataSource } from '../../tasks/database-folder.ts'
import { admits, formerFolders, isGivenUp, isOfStack } from '../../tasks/former-folders.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { serviceKind } from '../../tasks/service-settings.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'

/** Empty if the service exists already. */
export function freshStartWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const isNew = !view.byName('service', spec.Name ?? '')
  if (!isNew || serviceKind(spec) !== 'replicated' || !hasDefaultBindRules(view, spec.Labels)) return []
  const slot = slotOf({ id: '', spec }, 1)
  const source = dataSource(view, slot)
  if (!source) return []
  const records = formerFolders(view, slot, source.path)
  const isFresh = (record: Volume): boolean => isGivenUp(view, slot, record, source)
  if (records.some((record) => !isFresh(record) && admits(view.get('node', record.nodeId), slot))) return []
  return records.flatMap((record) => warningOf(view, slot, record, isFresh(record)) ?? []).slice(0, 1)
}

function warningOf(view: StoreView, slot: SlotSpec, record: Volume, isFresh: boolean): string | undefined {
  const { nodeId, spec, slots, retiredNode } = record
  const home = view.get('node', nodeId)
  const former = `${slots[0]?.service} had its database in ${spec.Name} on node ${retiredNode ?? nodeName(view, nodeId)}`
  const afresh = `${slot.serviceName} starts afresh, unless another node has a database there`
  if (admits(home, slot))
    return isFresh && home?.spec.Availability === 'drain' ? `${former}, which is drained. ${afresh}` : undefined
  if (!isOfStack(slot, record)) return undefined
  if (retiredNode) return `${former}, which was removed. ${afresh}`
  // Nodes do not watch the folder of a removed service, so nobody knows yet whether it still exists.
  return home && `${former}, which the constraints exclude. If that folder was deleted, ${afresh}`
}
