// Reports a single database server that has got more replicas. This is only a hint, because the user may want separate databases.

import { acceptingAdvice, SPLIT_DATA, scalingBack } from '../../api/database/empty-replicas-text.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { storedObject, wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { hasEmptyReplicas } from '../tasks/empty-replicas.ts'
import type { ReplicaCount } from './replica-count.ts'

export function emptyReplicaHints(view: StoreView, counts: readonly ReplicaCount[]): readonly HintJson[] {
  return counts.flatMap(({ service, desired }) => {
    const { spec, wasSingle } = storedObject(view, service)
    if (!wasSingle || !hasEmptyReplicas(wholeView(view), spec)) return []
    const { Name = '' } = spec
    return {
      Summary: `${Name} is a single database server with ${desired} replicas: ${SPLIT_DATA}`,
      Advice: `${acceptingAdvice(Name)} To bring all clients back to the first replica, run:`,
      Command: scalingBack(Name),
    }
  })
}
