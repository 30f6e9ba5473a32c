// Prefers the former node of a service that relies on its host. Unlike with a constraint, tasks go elsewhere if they do not fit there.

import type { Task } from '../../api/objects.ts'
import { formerNodeName } from '../../api/services/service-labels.ts'
import type { NodeInfo } from './node-info.ts'

export function formerNodePreference({ serviceLabels }: Task): readonly ((info: NodeInfo) => boolean)[] {
  const name = formerNodeName(serviceLabels)
  return name === undefined ? [] : [({ node }) => node.description.Hostname === name]
}
