// Decides whether a one-off command must do without its service's host name. A container resolves its own host name to itself, so with
// `hostname: db`, the command `psql -h db` would not reach the server.

import type { Service, Task } from '../../../api/objects.ts'
import { isRunService, isRunServiceOf } from '../../../api/projects/run-service.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { StoreView } from '../../store/types.ts'
import { isRunning, isStarting } from '../../tasks/slots.ts'

/**
 * Whether the host name, or its first label, is a name under which others reach a running or starting task of the service. Its ports do not
 * count, because a server may open them at any later time.
 */
export function hostnameHidesServer(view: StoreView, service: Service): boolean {
  const hostname = service.spec.TaskTemplate?.ContainerSpec?.Hostname?.toLowerCase()
  if (!hostname) return false
  const own = [hostname, hostname.split('.')[0]]
  return deployedServices(view, service).some((deployed) =>
    view
      .tasksOfService(deployed.id)
      .filter((task) => isRunning(task) || isStarting(task))
      .some((task) => namesOf(deployed, task).some((name) => own.includes(name.toLowerCase()))),
  )
}

/** During an update, a task has other names than its service's spec, which its successor will have. */
function namesOf({ spec: { Name = '', TaskTemplate = {} } }: Service, task: Task): readonly string[] {
  return [TaskTemplate, task.spec].flatMap(({ ContainerSpec, Networks = [] }) =>
    Networks.flatMap(({ Aliases = [] }) => [Name, ...Aliases, ContainerSpec?.Hostname ?? task.keptHostname ?? Name]),
  )
}

/** After an edit of the file, `compose run` uses a temporary service, which has neither aliases nor tasks. */
function deployedServices(view: StoreView, service: Service): readonly Service[] {
  const { Name = '', Labels } = service.spec
  if (!isRunService(service.spec)) return [service]
  return view.servicesOfStack(Labels?.[STACK_LABEL] ?? '').filter(({ spec }) => isRunServiceOf(Name, spec.Name ?? ''))
}
