// Lays out a stack in three columns: routes and ports, services, and networks and volumes.

import type { RouteJson } from '../../api/http/route-json.ts'
import type { OverviewService } from '../../api/observe/overview.ts'
import type { VolumeJson } from '../../api/volumes/json.ts'
import { groupBy } from '../../lib/collections/group-by.ts'

export interface Box {
  readonly key: string
  readonly kind: 'route' | 'port' | 'service' | 'network' | 'volume'
  readonly name: string
  readonly column: 0 | 1 | 2
  /** the box's vertical position, counted from 0; may be fractional, if that makes the edges shorter */
  readonly row: number
}

export interface StackGraph {
  readonly rows: number
  readonly boxes: readonly Box[]
  /** the pairs of connected boxes, each with its left box first */
  readonly edges: readonly (readonly [Box, Box])[]
}

interface Tie {
  readonly kind: Box['kind']
  readonly name: string
  readonly service: Box
}

export function stackGraph(
  services: readonly OverviewService[],
  routes: readonly RouteJson[],
  volumes: readonly VolumeJson[],
): StackGraph {
  // Services with the same networks are placed next to each other, so that few edges cross.
  const ordered = [...groupBy(services, ({ Networks }) => Networks.toSorted().join()).values()].flat()
  const ties = (kind: Box['kind'], namesOf: (service: OverviewService) => readonly string[]): readonly Tie[] =>
    ordered.flatMap((each, row) => [...new Set(namesOf(each))].map((name) => ({ kind, name, service: middle[row]! })))
  const middle = ordered.map(({ ID, Name }, row): Box => ({ key: ID, kind: 'service', name: Name, column: 1, row }))
  const left = side(0, [
    ...ties('route', ({ ID }) => routes.filter(({ ServiceID }) => ServiceID === ID).map(({ URL }) => URL)),
    ...ties('port', ({ Ports }) => Ports),
  ])
  const right = side(2, [
    ...ties('network', ({ Networks }) => Networks),
    ...ties('volume', (service) => volumes.filter((volume) => usesVolume(service, volume)).map(({ Name }) => Name)),
  ])
  const boxes = [...left.map(({ box }) => box), ...middle, ...right.map(({ box }) => box)]
  return {
    rows: boxes.reduce((rows, { row }) => Math.max(rows, row + 1), 0),
    boxes,
    edges: [
      ...left.flatMap(({ box, services }) => services.map((service) => [box, service] as const)),
      ...right.flatMap(({ box, services }) => services.map((service) => [service, box] as const)),
    ],
  }
}

export function usesVolume({ Name }: OverviewService, { Slots }: VolumeJson): boolean {
  return Slots.some((slot) => slot.replace(/\.[^.]*$/, '') === Name)
}

/**
 * Lays out the left or the right column. Each box is placed at the mean row of the services that it is connected to, or lower if that row
 * is taken.
 */
function side(column: 0 | 2, ties: readonly Tie[]): readonly { box: Box; services: readonly Box[] }[] {
  const wishes = [...groupBy(ties, ({ kind, name }) => `${kind} ${name}`)].map(([key, own]) => {
    const services = own.map(({ service }) => service)
    return { key, tie: own[0]!, services, wanted: services.reduce((sum, { row }) => sum + row, 0) / services.length }
  })
  let free = 0
  return wishes
    .sort((a, b) => a.wanted - b.wanted)
    .map(({ key, tie: { kind, name }, services, wanted }) => {
      const row = Math.max(free, wanted)
      free = row + 1
      return { box: { key, kind, name, column, row }, services }
    })
}
