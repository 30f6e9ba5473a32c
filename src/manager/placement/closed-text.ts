// Says why a node with a task's data takes no task.

import type { Node } from '../../api/objects.ts'
import { isDown } from '../tasks/slots.ts'

/** The cause and what to do, as the end of a sentence that names the node. Empty if the node takes tasks. */
export function closedText(node: Node): string {
  if (isDown(node)) return ', which is down: start that node'
  const { Availability } = node.spec
  if (Availability !== 'drain' && Availability !== 'pause') return ''
  return `, which is ${Availability === 'drain' ? 'drained' : 'paused'}: make that node active`
}
