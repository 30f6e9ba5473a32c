// The bind source in which a database server keeps its data.

import { type BindSource, bindSources } from './bind-sources.ts'
import type { SlotSpec } from './data-mounts.ts'
import { databaseServer } from './database-server.ts'

/** undefined if the slot is no database server, or has its data in a volume. */
export function databaseSource(slot: SlotSpec): BindSource | undefined {
  const mount = databaseServer(slot.spec.ContainerSpec)?.mount
  const sources = mount ? bindSources({ ...slot, spec: { ContainerSpec: { Mounts: [mount] } } }) : []
  return sources.find(({ holdsData }) => holdsData)
}
