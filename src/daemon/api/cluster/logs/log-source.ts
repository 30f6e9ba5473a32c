// Decides whose logs a request asks for. Tasks that are no longer in the store are included only with `kept=1`: the docker CLI looks up the
// task of each line, and stops at one that it does not find.

import type { LogSubject, ServiceSubject } from '../../../../api/logs/kept-logs.ts'
import type { Service, Task } from '../../../../api/objects.ts'
import { STACK_LABEL } from '../../../../api/stacks/stack-plan.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { requireContainerService } from '../../../../manager/control/services/services.ts'
import { find } from '../../../../manager/store/lookup.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { slotKey } from '../../../../manager/tasks/slots.ts'
import { type Call, flagParameter, parameter } from '../../http/call.ts'
import { hasStarted, type ReplicaLog, replicaLogs } from './replica-logs.ts'

export interface LogSource {
  /** the id of the service; when its log is followed, tasks that start later are included */
  readonly serviceId?: string
  /** the matching tasks that are still in the store */
  readonly tasks: readonly Task[]
  readonly tty: boolean
  /** the service, job run or task whose kept logs the nodes are asked for */
  readonly subject?: LogSubject
  /** with `replicas=1`: which of the tasks and kept logs are read */
  readonly replicas?: Replicas
  /** the error to answer with if no node has kept logs */
  readonly notFound?: CodedError
}

export interface Replicas {
  readonly logs: readonly ReplicaLog[]
  readonly subject: ServiceSubject
  /** whether the request is for all versions of all replicas, also of those that the service no longer has */
  readonly isEvery: boolean
  /** whether a task that starts later belongs to a followed log */
  readonly isToCome: (task: Task) => boolean
}

export function serviceSource(call: Call, view: StoreView): LogSource {
  return orKept(call, 'removed-service', () => {
    const service = find(view, 'service', call.id)
    requireContainerService(service)
    const { id } = service
    const iteration = parameter(call, 'iteration')
    if (iteration !== '') {
      if (!/^\d{1,15}$/.test(iteration)) throw refusal('iteration must be a number')
      const jobIteration = Number(iteration)
      const tasks = view.tasksOfService(id).filter((task) => task.jobIteration === jobIteration)
      return { tasks, tty: false, subject: { kind: 'run', serviceId: id, jobIteration } }
    }
    if (flagParameter(call, 'replicas')) return replicaSource(call, view, service)
    const kept = flagParameter(call, 'kept') && { subject: subjectOf(call, service) }
    return { serviceId: id, tasks: view.tasksOfService(id), tty: hasTerminal(service), ...kept }
  })
}

export function taskSource(call: Call, view: StoreView): LogSource {
  return orKept(call, 'task', () => {
    const task = find(view, 'task', call.id)
    const service = flagParameter(call, 'replicas') && view.get('service', task.serviceId)
    if (service) return replicaSource(call, view, service, task)
    return { tasks: [task], tty: task.spec.ContainerSpec?.TTY ?? false }
  })
}

/** @param only a task of the one replica that is meant */
function replicaSource(call: Call, view: StoreView, service: Service, only?: Task): LogSource {
  if (parameter(call, 'grep') !== '') throw refusal('replicas and grep exclude each other')
  const isMeant = (task: Task): boolean => !only || slotKey(task) === slotKey(only)
  const tasks = view.tasksOfService(service.id).filter(isMeant)
  const started = new Set(tasks.filter(hasStarted).map(({ id }) => id))
  const withEarlier = flagParameter(call, 'earlier')
  const replicas: Replicas = {
    logs: replicaLogs(service, tasks, withEarlier),
    subject: subjectOf(call, service),
    isEvery: withEarlier && !only,
    isToCome: (task) => isMeant(task) && !started.has(task.id),
  }
  return { serviceId: service.id, tasks, tty: hasTerminal(service), replicas }
}

function subjectOf(call: Call, { id, spec }: Service): ServiceSubject {
  const earlier = flagParameter(call, 'earlier') && { name: spec.Name ?? '', stack: spec.Labels?.[STACK_LABEL] }
  return { kind: 'service', id, ...earlier }
}

function hasTerminal({ spec }: Service): boolean {
  return spec.TaskTemplate?.ContainerSpec?.TTY ?? false
}

function orKept(call: Call, kind: 'removed-service' | 'task', stored: () => LogSource): LogSource {
  try {
    return stored()
  } catch (error) {
    if (!(error instanceof CodedError) || error.code !== 'NO_SUCH_OBJECT' || !flagParameter(call, 'kept')) throw error
    return { tasks: [], tty: false, subject: { kind, text: call.id }, notFound: error }
  }
}
