// A service that has moved out of the cluster keeps its volumes for a rollback, but starts no task on them and does not wait for them.

import { externalHost, standsForText } from '../../../api/services/external-host.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import type { VolumeGroup } from '../records/volume-users.ts'

/** Whether the volumes have users, and all of them stand for outside hosts. */
export function hasOnlyExternalUsers(view: StoreView, volumes: VolumeGroup): boolean {
  const users = claimants(volumes).flatMap((name) => wholeView(view).byName('service', name) ?? [])
  return users.length > 0 && users.every(({ spec }) => externalHost(spec) !== undefined)
}

/** Says that the users do not need the volumes; undefined unless `hasOnlyExternalUsers`, or if the caller sees no user. */
export function unneededText(view: StoreView, volumes: VolumeGroup): string | undefined {
  if (!hasOnlyExternalUsers(view, volumes)) return undefined
  const users = claimants(volumes).flatMap((name) => standsForText(view.byName('service', name)?.spec) ?? [])
  if (users.length === 0) return undefined
  return `${users.join(', and ')}, and ${users.length > 1 ? 'they need' : 'needs'} this data only to move back in`
}

function claimants(volumes: VolumeGroup): readonly string[] {
  return [...new Set(volumes.flatMap(({ slots }) => slots.map(({ service }) => service)))].sort()
}
