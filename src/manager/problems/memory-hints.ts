// Reports services whose processes the kernel keeps killing. This is only a hint, because their tasks still run and may serve.

import type { HintJson } from '../../api/observe/problems.ts'
import { limitKills } from '../diagnosis/limit-kills.ts'
import type { StoreView } from '../store/types.ts'
import { command } from './problem.ts'
import type { ReplicaCount } from './replica-count.ts'

/** At most one hint for each service. */
export function memoryHints(view: StoreView, counts: readonly ReplicaCount[]): readonly HintJson[] {
  if (!view.list('node').some(({ description }) => description.KilledAtLimit)) return []
  return counts.flatMap(({ service }) => {
    const [Summary] = limitKills(view, view.tasksOfService(service.id))
    if (!Summary) return []
    return {
      Summary,
      Advice: 'Raise the limit, or let the program use less memory, for example with fewer workers.',
      Command: command('why', '--type', 'service', service.spec.Name ?? ''),
    }
  })
}
