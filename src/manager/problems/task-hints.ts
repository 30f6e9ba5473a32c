// Reports services whose processes the kernel keeps killing, whose published ports lead nowhere, that crash now and then, or that are
// paused. These are only hints, because the tasks still run and may serve.

import type { Task } from '../../api/objects.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { closedPortLines } from '../diagnosis/closed-ports.ts'
import { limitKills } from '../diagnosis/limit-kills.ts'
import { rareCrashes } from '../diagnosis/rare-crashes.ts'
import { slotName } from '../diagnosis/why-history.ts'
import type { StoreView } from '../store/types.ts'
import { isLive } from '../tasks/slots.ts'
import { command } from './problem.ts'
import type { ReplicaCount } from './replica-count.ts'

export function taskHints(view: StoreView, counts: readonly ReplicaCount[], nowMs: number): readonly HintJson[] {
  return counts.flatMap(({ service, loops }) => {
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
      ...hint(loops.length > 0 ? [] : rareCrashes(view, tasks, nowMs), 'Read why its tasks have failed.'),
      ...tasks.filter((task) => isLeftPaused(view, task) && isLive(task)).map((task) => pausedHint(view, task)),
    ]
  })
}

function isLeftPaused(view: StoreView, { nodeId, status }: Task): boolean {
  return view.get('node', nodeId)?.description.LeftPaused?.includes(status.container?.ContainerID ?? '') === true
}

function pausedHint(view: StoreView, task: Task): HintJson {
  const { Hostname = task.nodeId } = view.get('node', task.nodeId)?.description ?? {}
  const id = task.status.container?.ContainerID ?? ''
  return {
    Summary: `the container of ${slotName(view, task)} is paused, and answers nobody`,
    Advice: `Unless a copy or backup of its data is under way, run this on node ${Hostname}.`,
    Command: shellText(['docker', 'unpause', id.slice(0, 12)]),
  }
}
