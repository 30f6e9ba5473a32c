// Decides whose logs a request asks for. Tasks that are no longer in the store are included only with `kept=1`: the docker CLI looks up the
// task of each line, and stops at one that it does not find.

import type { LogSubject } from '../../../../api/logs/kept-logs.ts'
import type { Task } from '../../../../api/objects.ts'
import { STACK_LABEL } from '../../../../api/stacks/stack-plan.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { requireContainerService } from '../../../../manager/control/services/services.ts'
import { find } from '../../../../manager/store/lookup.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { type Call, flagParameter, parameter } from '../../http/call.ts'

export interface LogSource {
  /** the id of the service; when its log is followed, tasks that start later are included */
  readonly serviceId?: string
  /** the matching tasks that are still in the store */
  readonly tasks: readonly Task[]
  readonly tty: boolean
  /** the service, job run or task whose kept logs the nodes are asked for */
  readonly subject?: LogSubject
  /** the error to answer with if no node has kept logs */
  readonly notFound?: CodedError
}

export function serviceSource(call: Call, view: StoreView): LogSource {
  return orKept(call, 'removed-service', () => {
    const service = find(view, 'service', call.id)
    requireContainerService(service)
    const { id, spec } = service
    const iteration = parameter(call, 'iteration')
    if (iteration !== '') {
      if (!/^\d{1,15}$/.test(iteration)) throw refusal('iteration must be a number')
      const jobIteration = Number(iteration)
      const tasks = view.tasksOfService(id).filter((task) => task.jobIteration === jobIteration)
      return { tasks, tty: false, subject: { kind: 'run', serviceId: id, jobIteration } }
    }
    const earlier = flagParameter(call, 'earlier') && { name: spec.Name ?? '', stack: spec.Labels?.[STACK_LABEL] }
    const subject: LogSubject = { kind: 'service', id, ...earlier }
    const tty = spec.TaskTemplate?.ContainerSpec?.TTY ?? false
    return { serviceId: id, tasks: view.tasksOfService(id), tty, ...(flagParameter(call, 'kept') && { subject }) }
  })
}

export function taskSource(call: Call, view: StoreView): LogSource {
  return orKept(call, 'task', () => {
    const task = find(view, 'task', call.id)
    return { tasks: [task], tty: task.spec.ContainerSpec?.TTY ?? false }
  })
}

function orKept(call: Call, kind: 'removed-service' | 'task', stored: () => LogSource): LogSource {
  try {
    return stored()
  } catch (error) {
    if (!(error instanceof CodedError) || error.code !== 'NO_SUCH_OBJECT' || !flagParameter(call, 'kept')) throw error
    return { tasks: [], tty: false, subject: { kind, text: call.id }, notFound: error }
  }
}
