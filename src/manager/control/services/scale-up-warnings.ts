// Warns when a single database server gets more replicas.

import { emptyReplicasWarning } from '../../../api/database/empty-replicas-text.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import { hasBeenSingle, hasEmptyReplicas } from '../../tasks/empty-replicas.ts'
import { replicas } from '../../tasks/service-settings.ts'

export function scaleUpWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const { Name = '' } = spec
  const current = view.byName('service', Name)
  const grows = current && hasBeenSingle(current) && replicas(spec) > replicas(current.spec)
  return grows && hasEmptyReplicas(wholeView(view), spec) ? [emptyReplicasWarning(Name)] : []
}
