// Refuses a second replica of a database server that has data and cannot replicate it. The new one would take clients while it is empty.

import { emptyReplicasRefusal } from '../../../api/database/empty-replicas-text.ts'
import { settingValue } from '../../../api/settings/setting.ts'
import { VOLUME } from '../../../api/settings/volumes.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import type { StoreView } from '../../store/types.ts'
import { cannotReplicate, hasEmptyReplicas } from '../../tasks/empty-replicas.ts'
import { replicas } from '../../tasks/service-settings.ts'
import { slotsWithData } from '../../volumes/claims/seniority.ts'

/**
 * A service whose further replicas have data already may return to it.
 * @param view the whole store
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkScaleUp(view: StoreView, spec: ServiceSpec): void {
  const { Name = '', Labels } = spec
  const current = view.byName('service', Name)
  if (!current || replicas(current.spec) > 1 || settingValue(VOLUME.emptyReplicas, Labels) !== undefined) return
  if (hasEmptyReplicas(view, spec) && cannotReplicate(spec) && slotsWithData(view, current).length === 1)
    throw invalidArgument(emptyReplicasRefusal(Name))
}
