// Reports services whose processes the kernel keeps killing, or whose published ports lead nowhere. These are only hints, because the
// tasks still run and may serve.

import type { HintJson } from '../../api/observe/problems.ts'
import { closedPortLines } from '../diagnosis/closed-ports.ts'
import { limitKills } from '../diagnosis/limit-kills.ts'
import type { StoreView } from '../store/types.ts'
import { command } from './problem.ts'
import type { ReplicaCount } from './replica-count.ts'

export function taskHints(view: StoreView, counts: readonly ReplicaCount[], nowMs: number): readonly HintJson[] {
  return counts.flatMap(({ service }) => {
    const tasks = view.tasksOfService(service.id)
    const hint = ([Summary]: readonly string[], Advice: string): readonly HintJson[] =>
      Summary ? [{ Summary, Advice, Command: command('why', '--type', 'service', service.spec.Name ?? '') }] : []
    return [
      ...hint(
        limitKills(view, tasks),
        'Raise the limit, or let the program use less memory, for example with fewer workers.',
      ),
      ...hint(
        closedPortLines(tasks, nowMs),
        'Correct the target of the published port, or the address on which the program listens.',
      ),
    ]
  })
}
