// Says where a program listens, if that is not where its published ports and routes lead. It may just be slow, so this is only a warning.

import type { RouteJson } from '../../../api/http/route-json.ts'
import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { closedPorts, portsText, targetPorts } from '../../../api/tasks/listening.ts'

/** In some services only the active replica listens, so a port must be closed in all. */
export function deadAddressWarnings(
  { ID, Spec }: ServiceJson,
  tasks: readonly TaskJson[],
  routes: readonly RouteJson[],
): readonly string[] {
  const reports = tasks
    .filter(({ ServiceID, DesiredState }) => ServiceID === ID && DesiredState === 'running')
    .map(({ Status }) => Status.Listening)
  const routed = routes.flatMap(({ ServiceID, Port }) => (ServiceID === ID && Port > 0 ? Port : []))
  const closed = [...new Set([...targetPorts(Spec.EndpointSpec), ...routed])].filter((port) =>
    reports.every((one) => one && closedPorts({ ports: [port] }, { listeningPorts: one.Ports }).length > 0),
  )
  const [first] = reports
  if (!first || closed.length === 0) return []
  const instead =
    first.Ports.length > 0
      ? `only on ${portsText(first.Ports)}.\nCheck the container's port in the Compose file`
      : first.OnLoopback
        ? 'only on its loopback address (127.0.0.1).\nLet the program listen on 0.0.0.0'
        : 'on no port.\nIt may still be starting'
  return [`Clients do not reach ${Spec.Name} at its ${portsText(closed)}: so far it listens ${instead}`]
}
