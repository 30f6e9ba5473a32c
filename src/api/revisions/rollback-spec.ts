// A rollback leaves a service's ports on the nodes where they are open now, so that it neither widens exposure nor closes a site.

import { EVERY_NODE, labelOfPlaces, PUBLISH_ON_LABEL, placeOfPort, portEntryName } from '../networks/publish-on.ts'
import type { PortConfig, ServiceSpec } from '../spec.ts'

/** The spec that a rollback from `deployed` to `earlier` writes; `earlier` itself if that changes nothing about it. */
export function rollbackSpec(earlier: ServiceSpec, deployed: ServiceSpec): ServiceSpec {
  const { [PUBLISH_ON_LABEL]: before, ...Labels } = earlier.Labels ?? {}
  const label = deployed.Labels?.[PUBLISH_ON_LABEL] === before ? before : labelAfter(earlier, deployed)
  if (label === before) return earlier
  return { ...earlier, Labels: label === undefined ? Labels : { ...Labels, [PUBLISH_ON_LABEL]: label } }
}

/** Empty unless the rollback writes another spec than `earlier`. */
export function keptPortsWarning(earlier: ServiceSpec, written: ServiceSpec): readonly string[] {
  if (earlier.Labels?.[PUBLISH_ON_LABEL] === written.Labels?.[PUBLISH_ON_LABEL]) return []
  return [`the ports of ${written.Name} stay on their nodes, so the rollback does not restore ${PUBLISH_ON_LABEL}`]
}

/** A port that is closed now returns on the node that either label names, or else on Compose's, unless both open it everywhere. */
function labelAfter(earlier: ServiceSpec, deployed: ServiceSpec): string | undefined {
  const open = new Set(deployed.EndpointSpec?.Ports?.map(portEntryName))
  const ports = earlier.EndpointSpec?.Ports ?? []
  const placeAfter = (port: PortConfig): string | undefined => {
    const [now, before] = [placeOfPort(deployed.Labels, port), placeOfPort(earlier.Labels, port)]
    if (open.has(portEntryName(port)) || now === before) return now
    return [now, before].find((place) => place !== undefined && place !== EVERY_NODE)
  }
  const isKept = ports.every((port) => placeAfter(port) === placeOfPort(deployed.Labels, port))
  return isKept ? deployed.Labels?.[PUBLISH_ON_LABEL] : labelOfPlaces(ports, placeAfter)
}
