// Refuses a project's service whose replicas share a volume (tasks/shared-volumes.ts), but cannot run on one node. All but one of them
// would wait forever.

import { type DataMount, mayBeShared, writtenVolumes } from '../../api/mounts/data-mounts.ts'
import type { Node } from '../../api/objects.ts'
import type { Resources, ServiceSpec } from '../../api/spec.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { copySettings, WRITERS_LABEL } from '../../api/volumes/labels.ts'
import { printable } from '../../lib/text/escape-units.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsService } from '../tasks/constraint.ts'
import { labelsOf } from '../tasks/mount-settings.ts'
import { serviceRole } from '../tasks/service-role.ts'
import { replicas } from '../tasks/service-settings.ts'
import { isSplit, sharedVolumes, staysTogether } from '../tasks/shared-volumes.ts'
import { isSoleServer } from '../tasks/sole-server.ts'

export const SHARING_ALTERNATIVES =
  "{{.Task.Slot}} in the volume's name gives each replica its own, and a volume on shared storage, such as NFS, lets them spread"

interface Obstacle {
  readonly volume: string
  readonly cause: string
  readonly advice: string
}

/**
 * A service that has the obstacle already is not refused unless it grows, so that it can still be updated.
 * @param view the whole store
 * @param deployed the services that are deployed with this one
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkSharing(view: StoreView, spec: ServiceSpec, deployed: readonly ServiceSpec[] = []): void {
  const obstacle = isSplit(view, spec) ? undefined : sharingObstacle(view, spec, deployed)
  if (!obstacle) return
  const before = view.byName('service', spec.Name ?? '')?.spec
  if (before && replicas(spec) <= replicas(before) && staysTogether(view, before) && sharingObstacle(view, before))
    return
  const { volume, cause, advice } = obstacle
  throw invalidArgument(
    `${replicas(spec)} replicas would share the volume ${printable(volume)} on one node, as in Compose, but ${cause}. ${advice}`,
  )
}

/** Why the replicas cannot all run on the node of their volume; undefined if they can. */
export function sharingObstacle(
  view: StoreView,
  spec: ServiceSpec,
  deployed: readonly ServiceSpec[] = [],
): Obstacle | undefined {
  if (replicas(spec) < 2) return undefined
  const mounts = tyingMounts(view, spec, deployed)
  const [first] = mounts
  if (!first) return undefined
  const own = "Keep one replica, or give each its own volume with {{.Task.Slot}} in the volume's name"
  const server = isSoleServer(view, spec) ? serviceRole(view, spec)?.place?.mount.Source : undefined
  const database = mounts.find(({ source }) => source === server)
  if (database) return { volume: database.name, cause: 'only one database server runs on a directory', advice: own }
  const guarded = mounts.find((mount) => mount.writes && hasOneWriter(view, spec, mount))
  if (guarded) return { volume: guarded.name, cause: `the label ${WRITERS_LABEL}=1 allows one writer`, advice: own }
  const cause = nodeObstacle(view, spec)
  return cause
    ? { volume: first.name, cause, advice: `Change that, or keep one replica; ${SHARING_ALTERNATIVES}` }
    : undefined
}

/**
 * The shared volumes that are known to keep the replicas on one node. A plugin's volume may be in reach of all nodes, and one that nobody
 * writes to has only the image's files.
 */
export function tyingMounts(
  view: StoreView,
  spec: ServiceSpec,
  deployed: readonly ServiceSpec[] = [],
): readonly DataMount[] {
  const ofPlugins = (spec.TaskTemplate?.ContainerSpec?.Mounts ?? []).flatMap(({ Source, VolumeOptions }) =>
    mayBeShared(VolumeOptions?.DriverConfig) ? [Source] : [],
  )
  const isWritten = ({ name }: DataMount): boolean => {
    const claimed = view.volumesNamed(name).filter(({ slots }) => slots.length > 0)
    if (claimed.length > 0) return claimed.length === 1
    return deployed.some((other) => staysTogether(view, other) && writtenVolumes(other).includes(name))
  }
  return sharedVolumes(view, spec).filter(
    (mount) => !ofPlugins.includes(mount.source) && (mount.writes || isWritten(mount)),
  )
}

function hasOneWriter(view: StoreView, { Labels }: ServiceSpec, mount: DataMount): boolean {
  return copySettings({ ...Labels, ...labelsOf(mount, view.volumesNamed(mount.name)[0]) }).hasOneWriter
}

function nodeObstacle(view: StoreView, spec: ServiceSpec): string | undefined {
  const count = replicas(spec)
  const port = spec.EndpointSpec?.Ports?.find(
    ({ PublishMode, PublishedPort }) => PublishMode === 'host' && PublishedPort,
  )
  if (port) return `only one of them can publish port ${port.PublishedPort} in host mode`
  const limit = spec.TaskTemplate?.Placement?.MaxReplicas ?? 0
  if (limit > 0 && limit < count) return `max_replicas_per_node is ${limit}`
  const wanted = amountsOf(spec.TaskTemplate?.Resources?.Reservations)
  const holds = ({ description }: Node, times: number): boolean => {
    const has = amountsOf(description.Resources)
    return [...wanted].every(([kind, amount]) => amount * times <= (has.get(kind) ?? 0))
  }
  // If not even one replica fits, the service waits for a node as any other does.
  const nodes = view.list('node').filter((node) => nodeSuitsService(node, spec) && holds(node, 1))
  const isTooLarge = nodes.length > 0 && !nodes.some((node) => holds(node, count))
  return isTooLarge ? 'no node has the resources that they reserve together' : undefined
}

function amountsOf({
  NanoCPUs = 0,
  MemoryBytes = 0,
  GenericResources = [],
}: Resources = {}): ReadonlyMap<string, number> {
  const amounts = new Map([
    ['cpus', NanoCPUs],
    ['memory', MemoryBytes],
  ])
  for (const { DiscreteResourceSpec: discrete, NamedResourceSpec: named } of GenericResources) {
    const kind = `generic ${(discrete ?? named)?.Kind}`
    amounts.set(kind, (amounts.get(kind) ?? 0) + (discrete ? (discrete.Value ?? 0) : 1))
  }
  return amounts
}
