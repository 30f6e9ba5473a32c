// Says what keeps the names and routes of a service from leading to its outside host, for `why` and `status`.

import { downNodeAdvice } from '../../api/external/last-task-text.ts'
import type { Node, Service } from '../../api/objects.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { countText } from '../../lib/text/count-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { redactedText, wholeView } from '../rbac/scoped-view.ts'
import { refusedHost } from '../specs/external-checks.ts'
import type { StoreView } from '../store/types.ts'
import { hasEndpoints } from '../tasks/serving.ts'
import { isDown } from '../tasks/slots.ts'
import { nodeReference } from '../volumes/records/volume-texts.ts'

export type Obstacle = Omit<HintJson, 'Command'>

const MAX_NAMED = 20

export function externalObstacles(view: StoreView, service: Service): readonly Obstacle[] {
  const host = externalHost(service.spec)
  if (host === undefined) return []
  const { Name } = service.spec
  const whole = wholeView(view)
  const obstacles: Obstacle[] = []
  const tasks = whole.tasksOfService(service.id).filter(hasEndpoints)
  const lost = whole.list('node').filter((node) => isDown(node) && tasks.some(({ nodeId }) => nodeId === node.id))
  const waits = `the name of ${Name} leads to ${host} only after its last task has ended`
  const [down] = lost
  if (down)
    obstacles.push({
      Summary: `${waits}, and a task may still run on ${downNodeNames(lost)}`,
      Advice: `${downNodeAdvice({ reference: nodeReference(whole, down.id), isManager: down.spec.Role === 'manager' })}. Otherwise the wait ends after 24 hours.`,
    })
  else if (tasks.length > 0)
    obstacles.push({
      Summary: `${waits}; it still has ${countText(tasks.length, 'task')}`,
      Advice: 'A task is killed at the end of its grace period.',
    })
  const refused = refusedHost(whole, host)
  if (refused)
    obstacles.push({
      Summary: redactedText(view, `${Name} cannot lead to its host: ${refused}`),
      Advice: 'Give the label another host, or the network another subnet.',
    })
  return obstacles
}

/** "n2 (down), n3 (down)" */
function downNodeNames(nodes: readonly Node[]): string {
  return someOf(nodes.map((node) => `${node.description.Hostname || node.id} (down)`).sort(), MAX_NAMED)
}
