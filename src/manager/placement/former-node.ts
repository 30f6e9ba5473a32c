// Prefers the former node of a service that relies on its host. Unlike with a constraint, tasks go elsewhere if they do not fit there.

import type { Task } from '../../api/objects.ts'
import { formerNodePin, isPinnedTo } from '../../api/projects/node-pin.ts'
import type { NodeInfo } from './node-info.ts'

export function formerNodePreference({ serviceLabels }: Task): readonly ((info: NodeInfo) => boolean)[] {
  const pin = formerNodePin(serviceLabels)
  return pin ? [({ node }) => isPinnedTo(pin, node)] : []
}
