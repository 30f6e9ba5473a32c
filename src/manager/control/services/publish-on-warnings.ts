// Warns of mistakes in the label that names the node of a service's ports. They close a port, or leave open one that the user meant to limit.

import { hostsOfPorts, listedPorts, PUBLISH_ON_LABEL, portEntryName } from '../../../api/networks/publish-on.ts'
import { nodesOfPin, portsText } from '../../../api/projects/limited-ports.ts'
import { publishPin } from '../../../api/projects/node-pin.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { StoreView } from '../../store/types.ts'

export function publishOnWarnings(view: StoreView, spec: ServiceSpec, before?: ServiceSpec): readonly string[] {
  const { Labels, EndpointSpec: { Ports: ports = [] } = {} } = spec
  if (Labels?.[PUBLISH_ON_LABEL] === before?.Labels?.[PUBLISH_ON_LABEL] || ports.length === 0) return []
  const names = new Set(ports.map(portEntryName))
  return [
    ...listedPorts(Labels)
      .filter((name) => !names.has(name))
      .map((name) => `${PUBLISH_ON_LABEL} lists ${name} without effect: the service has the ${portsText(ports)}`),
    ...hostsOfPorts(Labels)
      .filter((host) => nodesOfPin(publishPin(Labels, host), view.list('node')).length === 0)
      .map((host) => `${PUBLISH_ON_LABEL} names ${host}, which is no node, so those ports are closed on all nodes`),
  ]
}
