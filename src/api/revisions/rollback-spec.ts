// A rollback leaves a service's ports on the nodes where they are open now, so that it neither widens exposure nor closes a site.

import { EVERY_NODE, PUBLISH_ON_LABEL } from '../networks/publish-on.ts'
import type { PortConfig, ServiceSpec } from '../spec.ts'

/** The spec that a rollback from `deployed` to `earlier` writes; `earlier` itself if that changes nothing about it. */
export function rollbackSpec(earlier: ServiceSpec, deployed: ServiceSpec): ServiceSpec {
  const { [PUBLISH_ON_LABEL]: before, ...Labels } = earlier.Labels ?? {}
  const now = deployed.Labels?.[PUBLISH_ON_LABEL]
  if (now === before) return earlier
  const open = new Set(deployed.EndpointSpec?.Ports?.map(keyOf))
  const keepsPort = earlier.EndpointSpec?.Ports?.some((port) => open.has(keyOf(port)))
  // If all its ports are closed now, they return with the limit that they had.
  if (!keepsPort && (now === undefined || now === EVERY_NODE)) return earlier
  return { ...earlier, Labels: now === undefined ? Labels : { ...Labels, [PUBLISH_ON_LABEL]: now } }
}

/** Empty unless the rollback writes another spec than `earlier`. */
export function keptPortsWarning(earlier: ServiceSpec, written: ServiceSpec): readonly string[] {
  if (earlier.Labels?.[PUBLISH_ON_LABEL] === written.Labels?.[PUBLISH_ON_LABEL]) return []
  return [`the ports of ${written.Name} stay on their nodes, because a rollback does not change ${PUBLISH_ON_LABEL}`]
}

function keyOf({ Protocol = 'tcp', PublishedPort, TargetPort }: PortConfig): string {
  return `${PublishedPort || `*->${TargetPort}`}/${Protocol}`
}
