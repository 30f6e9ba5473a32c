// After `backup recover`: the services whose constraints name the host names, ids or labels of lost nodes, and how to mend each.

import { type NodePin, pinKey } from '../../api/projects/node-pin.ts'
import { projectCommand } from '../../api/projects/project-command.ts'
import type { Constraint } from '../../api/validation/constraint.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import type { StoreView } from '../store/types.ts'
import { nodeMeets, serviceConstraints } from '../tasks/constraint.ts'

/** One text for each constraint that no node meets. */
export function unplacedServices(view: StoreView): readonly string[] {
  const nodes = view.list('node')
  return view.list('service').flatMap(({ spec, jobStatus, schedule }) => {
    if (jobStatus?.isIdle && !schedule) return []
    const { Name = '' } = spec
    return serviceConstraints(spec).flatMap((constraint) => {
      if (nodes.some((node) => nodeMeets(node, [constraint]))) return []
      const { text, pin } = constraint
      if (pin) return pinAdvice(view, Name, pin)
      const removal = shellText(['swarmctl', 'service', 'update', '--detach', '--constraint-rm', text, Name])
      return `${Name} needs a node with ${text}: ${[...remedies(constraint), `run \`${removal}\``].join(', or ')}.`
    })
  })
}

function pinAdvice(view: StoreView, service: string, pin: NodePin): string {
  const name = view.cluster()?.pinnedHostnames?.[pinKey(pin)] ?? pin.name
  const up = `${projectCommand('up', pin.stack)} --node NODE`
  return `${service} needs the node ${name}: join a machine with that host name, or run \`${up}\` in the project's folder.`
}

function remedies({ key, operator, value }: Constraint): readonly string[] {
  const [, label] = /^node\.labels\.(.+)/i.exec(key) ?? []
  if (label !== undefined && operator === '==')
    return [`run \`${shellText(['swarmctl', 'node', 'update', '--label-add', `${label}=${value}`, 'NODE'])}\``]
  return key.toLowerCase() === 'node.id' ? [] : ['join such a machine']
}
