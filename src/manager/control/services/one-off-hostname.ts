// Decides whether a one-off command must do without its service's host name. A container resolves its own host name to itself, so with
// `hostname: db`, the command `psql -h db` would not reach the server.

import type { Service } from '../../../api/objects.ts'
import { isRunService, isRunServiceOf } from '../../../api/projects/run-service.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { StoreView } from '../../store/types.ts'
import { isRunning } from '../../tasks/slots.ts'

/** Whether the host name, or its first label, is a name under which a task of the service listens. */
export function hostnameHidesServer(view: StoreView, service: Service): boolean {
  const hostname = service.spec.TaskTemplate?.ContainerSpec?.Hostname?.toLowerCase()
  if (!hostname) return false
  const own = [hostname, hostname.split('.')[0]]
  return deployedServices(view, service).some(({ id, spec: { Name = '', TaskTemplate } }) => {
    const names = (TaskTemplate?.Networks ?? []).flatMap(({ Aliases = [] }) => [Name, ...Aliases])
    return (
      names.some((name) => own.includes(name.toLowerCase())) &&
      view.tasksOfService(id).some((task) => isRunning(task) && task.status.listeningPorts?.length)
    )
  })
}

/** After an edit of the file, `compose run` uses a temporary service, which has neither aliases nor tasks. */
function deployedServices(view: StoreView, service: Service): readonly Service[] {
  const { Name = '', Labels } = service.spec
  if (!isRunService(service.spec)) return [service]
  return view.servicesOfStack(Labels?.[STACK_LABEL] ?? '').filter(({ spec }) => isRunServiceOf(Name, spec.Name ?? ''))
}
