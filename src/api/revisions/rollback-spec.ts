// A rollback leaves a service's ports on the nodes where they are open now, so that it neither widens exposure nor closes a site.

import { EVERY_NODE, PUBLISH_ON_LABEL, placeOfPort, portEntryName } from '../networks/publish-on.ts'
import type { ServiceSpec } from '../spec.ts'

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
  return [`the ports of ${written.Name} stay on their nodes, because a rollback does not change ${PUBLISH_ON_LABEL}`]
}

/** A port that is closed now returns on the node that either label names, or else on Compose's, unless both open it everywhere. */
function labelAfter(earlier: ServiceSpec, deployed: ServiceSpec): string | undefined {
  const open = new Set(deployed.EndpointSpec?.Ports?.map(portEntryName))
  const places = (earlier.EndpointSpec?.Ports ?? []).map((port) => {
    const [name, now] = [portEntryName(port), placeOfPort(deployed.Labels, port)]
    const before = placeOfPort(earlier.Labels, port)
    const limit = [now, before].find((place) => place !== undefined && place !== EVERY_NODE)
    return { name, now, place: open.has(name) || now === before ? now : limit }
  })
  if (places.every(({ now, place }) => place === now)) return deployed.Labels?.[PUBLISH_ON_LABEL]
  if (places.every(({ place }) => place === places[0]!.place)) return places[0]!.place
  return places.flatMap(({ name, place }) => (place === undefined ? [] : `${name}=${place}`)).join()
}
