// The label that names the node of a service's ports (api/projects/limited-ports.ts). The page reads it too, so it imports only types.
// Its value holds for all ports, as `n1` does, or for those that it lists: `80/tcp=every-node,5432/tcp=n1`.

import type { Labels, PortConfig } from '../spec.ts'

export const PUBLISH_ON_LABEL = 'io.swarmctl.publish-on'
/** The value that names no node. */
export const EVERY_NODE = 'every-node'

const PLACE = /^[\w.-]{1,253}$/
const ENTRY = /^(\*->)?\d{1,5}\/(tcp|udp|sctp)=[\w.-]{1,253}$/

export function isPublishOn(text: string): boolean {
  return PLACE.test(text) || text.split(',').every((entry) => ENTRY.test(entry))
}

/** `5432/tcp`, or by its target if the port has no published number: `*->80/tcp`. */
export function portEntryName({ Protocol = 'tcp', PublishedPort, TargetPort }: PortConfig): string {
  return `${PublishedPort || `*->${TargetPort}`}/${Protocol}`
}

/** A host name or EVERY_NODE; undefined if the label says nothing about this port of the spec. */
export function placeOfPort(labels: Labels | undefined, port: PortConfig): string | undefined {
  const text = labels?.[PUBLISH_ON_LABEL]
  if (!text?.includes('=')) return text
  return `,${text}`.split(`,${portEntryName(port)}=`)[1]?.split(',', 1)[0]
}

type PlaceOf = (port: PortConfig) => string | undefined

/** The shortest label that gives each of a service's ports its place; undefined if none has one. */
export function labelOfPlaces(ports: readonly PortConfig[], placeOf: PlaceOf): string | undefined {
  const [first, ...others] = ports.map(placeOf)
  return others.every((place) => place === first) ? first : listOfPlaces(ports, placeOf)
}

export function listOfPlaces(ports: readonly PortConfig[], placeOf: PlaceOf): string {
  return ports.flatMap((port) => (placeOf(port) ? `${portEntryName(port)}=${placeOf(port)}` : [])).join()
}

/** The ports that the label lists; empty if it holds for all. */
export function listedPorts(labels: Labels | undefined): readonly string[] {
  return labels?.[PUBLISH_ON_LABEL]?.match(/[^,=]+(?==)/g) ?? []
}

export function hostsOfPorts(labels: Labels | undefined): readonly string[] {
  const places = labels?.[PUBLISH_ON_LABEL]?.split(',').map((entry) => entry.slice(entry.indexOf('=') + 1))
  return [...new Set(places)].filter((place) => place !== '' && place !== EVERY_NODE)
}
