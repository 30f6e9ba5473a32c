// After `backup recover`: the services whose constraints name the host names, ids or labels of lost nodes, and how to mend each.

import type { Constraint } from '../../api/validation/constraint.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import type { StoreView } from '../store/types.ts'
import { constraintsOf, nodeMeets } from '../tasks/constraint.ts'

/** One text for each constraint that no node meets. */
export function unplacedServices(view: StoreView): readonly string[] {
  const nodes = view.list('node')
  return view.list('service').flatMap(({ spec: { Name = '', TaskTemplate }, jobStatus, schedule }) => {
    if (jobStatus?.isIdle && !schedule) return []
    return (TaskTemplate?.Placement?.Constraints ?? []).flatMap((text) => {
      const [constraint] = constraintsOf([text])
      if (!constraint || nodes.some((node) => nodeMeets(node, [constraint]))) return []
      const removal = shellText(['swarmctl', 'service', 'update', '--detach', '--constraint-rm', text, Name])
      return `${Name} needs a node with ${text}: ${[...remedies(constraint), `run \`${removal}\``].join(', or ')}.`
    })
  })
}

function remedies({ key, operator, value }: Constraint): readonly string[] {
  const [, label] = /^node\.labels\.(.+)/i.exec(key) ?? []
  if (label !== undefined && operator === '==')
    return [`run \`${shellText(['swarmctl', 'node', 'update', '--label-add', `${label}=${value}`, 'NODE'])}\``]
  return key.toLowerCase() === 'node.id' ? [] : ['join such a machine']
}
