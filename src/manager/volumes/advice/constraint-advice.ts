// Says how to change a constraint that ties a service to a lost node. Until then, no other node takes a copy or backup of its volume. Pure.

import type { Service, Volume } from '../../../api/objects.ts'
import { projectCommand } from '../../../api/projects/project-command.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeMeets, type StoredConstraint, serviceConstraints } from '../../tasks/constraint.ts'
import { isDown } from '../../tasks/slots.ts'
import { movingGroup } from '../moves/moving-group.ts'
import { groupOf } from '../records/volume-users.ts'

const MAX_SERVICES = 3

/** A clause for each of the first few services that need the volume and have such a constraint. */
export function constraintAdvice(view: StoreView, volume: Volume): readonly string[] {
  const lost = view.get('node', volume.nodeId)
  if (!isDown(lost)) return []
  const others = view.list('node').filter((node) => !isDown(node))
  const isOfLostNode = (constraint: StoredConstraint): boolean =>
    (!lost || nodeMeets(lost, [constraint])) && !others.some((node) => nodeMeets(node, [constraint]))
  const serviceIds = new Set(movingGroup(view, groupOf(view, volume)).tasks.map(({ serviceId }) => serviceId))
  return [...serviceIds]
    .flatMap((id) => view.get('service', id) ?? [])
    .sort((a, b) => compareText(a.spec.Name ?? '', b.spec.Name ?? ''))
    .flatMap((service) => {
      const unmet = serviceConstraints(service.spec).filter(isOfLostNode)
      return unmet.length > 0 ? adviceFor(service, unmet) : []
    })
    .slice(0, MAX_SERVICES)
}

function adviceFor({ spec: { Name = '', Labels = {} } }: Service, unmet: readonly StoredConstraint[]): string {
  const constraints = unmet.map(({ text }) => text)
  const fact = `no other node meets the constraint ${constraints.join(' and ')} of ${Name}`
  if (unmet.some(({ pin }) => pin))
    return `${fact}, which \`--node\` has set: run \`${projectCommand('up', Labels[STACK_LABEL])} --node NODE\` in the project's folder, with another node`
  // The update cannot converge before the data is back, so the command must not wait for that.
  const removals = constraints.flatMap((constraint) => ['--constraint-rm', constraint])
  const command = shellText(['swarmctl', 'service', 'update', '--detach', ...removals, Name])
  return Labels[STACK_LABEL]
    ? `${fact}: change it in the Compose file and deploy that again, or remove it until the next deployment with \`${command}\``
    : `${fact}: remove it with \`${command}\``
}
