// Builds start and die events for a task's container in the engine's format, because restricted callers get no engine events.

import { type Task, taskName } from '../../../api/objects.ts'
import { isTerminal } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { ClusterEvent } from './events.ts'

export function containerEvent(old: Task, next: Task, nowMs: number): ClusterEvent | undefined {
  const { state, container } = next.status
  const id = container?.ContainerID
  if (!id || state === old.status.state || isTerminal(old.status.state)) return undefined
  if (state !== 'running' && !isTerminal(state)) return undefined
  const stack = next.serviceLabels[STACK_LABEL]
  return {
    type: 'container',
    action: state === 'running' ? 'start' : 'die',
    id,
    attributes: {
      ...(stack !== undefined && { [STACK_LABEL]: stack }),
      'com.docker.swarm.node.id': next.nodeId,
      'com.docker.swarm.service.id': next.serviceId,
      'com.docker.swarm.service.name': next.serviceName,
      'com.docker.swarm.task.id': next.id,
      'com.docker.swarm.task.name': taskName(next),
      ...(state !== 'running' && { exitCode: String(container.ExitCode ?? 0) }),
      image: next.spec.ContainerSpec?.Image ?? '',
      name: taskName(next),
    },
    wallMs: nowMs,
  }
}
