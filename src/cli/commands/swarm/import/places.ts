// The `places` of an import file say which node has the data of each slot. Volumes stay on their machines when a Swarm is imported, so the
// new cluster has to start each slot on the node where the old cluster left its data.

import { type DataMount, dataMounts, type SlotSpec } from '../../../../api/mounts/data-mounts.ts'
import type { Placement, ServiceSpec } from '../../../../api/spec.ts'
import { parseConstraint } from '../../../../api/validation/constraint.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'

/** Host names by slot. */
export type SlotPlaces = ReadonlyMap<number, string>

/** The host of each slot, by the name of the service. */
export type Places = ReadonlyMap<string, SlotPlaces>

/** Directories of the running system, which services mount to reach the engine or devices. */
const SYSTEM_PATH = /^\/(?:var\/run|run|dev|proc|sys)(?:\/|$)/

/** The mounts with data that only one node has. Read-only bind mounts are settings of the node, not data of the service. */
export function localData(serviceName: string, service: ServiceSpec, slot: number): readonly DataMount[] {
  return dataMounts(slotSpec(serviceName, service, slot)).filter(
    ({ isBind, writes, name }) => !isBind || (writes && !SYSTEM_PATH.test(name)),
  )
}

export function slotSpec(serviceName: string, service: ServiceSpec, slot: number): SlotSpec {
  const { TaskTemplate: spec = {}, Labels: serviceLabels = {} } = service
  return { spec, serviceId: '', serviceName, serviceLabels, slot }
}

/** Whether the name of a volume contains the slot's number, so that slots cannot stand in for each other. */
export function hasVolumePerSlot(serviceName: string, service: ServiceSpec): boolean {
  return localData(serviceName, service, 1).some(({ isPerSlot }) => isPerSlot)
}

/** Whether the service is replicated, and so has stable slots. Global services and jobs have none. */
export function isReplicated({ Mode }: ServiceSpec): boolean {
  return !(Mode?.Global ?? Mode?.GlobalJob ?? Mode?.ReplicatedJob)
}

export function replicasOf({ Mode }: ServiceSpec): number {
  return Mode?.Replicated?.Replicas ?? 1
}

/** The hosts of all slots, sorted and without duplicates. */
export function hostsOf(places: SlotPlaces): readonly string[] {
  return [...new Set(places.values())].toSorted()
}

export type Pin =
  /** No constraint is needed, because the service already has one that names the node. */
  | { readonly kind: 'needless' }
  | { readonly kind: 'impossible'; readonly why: string }
  | {
      readonly kind: 'constraint'
      readonly constraint: string
      /** A label to put on the nodes that have data. The constraint tests this label, because it cannot say "host A or host B". */
      readonly nodeLabel?: string
      /** Limit of replicas per node, so that replicas that had separate volumes do not run on one node and share a volume. */
      readonly maxReplicas?: number
    }

/**
 * Builds a constraint that keeps a service on the nodes with its data, for clusters that do not do this themselves, such as Docker's Swarm.
 * @param places the hosts of the slots that the service will have; not empty
 */
export function pinOf(name: string, spec: ServiceSpec, places: SlotPlaces): Pin {
  const hosts = hostsOf(places)
  const named = namedHost(spec)
  if (named !== undefined) {
    if (hosts.every((host) => host.toLowerCase() === named.toLowerCase())) return { kind: 'needless' }
    return { kind: 'impossible', why: `its data is on ${hosts.join(', ')}, and its constraint asks for ${named}` }
  }
  const isPerSlot = hasVolumePerSlot(name, spec)
  if (isPerSlot && hosts.length > 1) {
    const slots = [...places].map(([slot, host]) => `${name}.${slot} on ${host}`).join(', ')
    return { kind: 'impossible', why: `each replica has its own volume (${slots}), and a constraint holds for all` }
  }
  const most = Math.max(...[...groupBy([...places.values()], (host) => host).values()].map(({ length }) => length))
  const limit = !isPerSlot && most < replicasOf(spec) ? { maxReplicas: most } : {}
  if (hosts.length === 1) return { kind: 'constraint', constraint: `node.hostname == ${hosts[0]}`, ...limit }
  const nodeLabel = `io.swarmctl.data.${name}`
  return { kind: 'constraint', constraint: `node.labels.${nodeLabel} == true`, nodeLabel, ...limit }
}

/** The host that a constraint of the service asks for. */
export function namedHost(spec: ServiceSpec): string | undefined {
  return constraintsOf(spec)
    .map(parseConstraint)
    .flatMap((parsed) => (parsed.kind === 'constraint' ? [parsed.constraint] : []))
    .find(({ key, operator }) => key.toLowerCase() === 'node.hostname' && operator === '==')?.value
}

export function constraintsOf({ TaskTemplate }: ServiceSpec): readonly string[] {
  return TaskTemplate?.Placement?.Constraints ?? []
}

export function withPin(spec: ServiceSpec, { constraint, maxReplicas }: Pin & { kind: 'constraint' }): ServiceSpec {
  const before = spec.TaskTemplate?.Placement
  const Placement: Placement = {
    ...before,
    Constraints: [...new Set([...constraintsOf(spec), constraint])],
    ...(maxReplicas && { MaxReplicas: Math.min(maxReplicas, before?.MaxReplicas || maxReplicas) }),
  }
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement } }
}
