// The places of an import file: the node that has the data of each slot. Volumes stay on their machines when a Swarm is
// taken over, so the new cluster has to start each slot where the old one left its data.

import { type DataMount, dataMounts } from '../../../../api/data-mounts.ts'
import type { ServiceSpec } from '../../../../api/spec.ts'

/** Host names by slot. */
export type SlotPlaces = ReadonlyMap<number, string>

/** The host of each slot, by the name of the service. */
export type Places = ReadonlyMap<string, SlotPlaces>

/** Directories of the running system, which services mount to reach the engine or devices. */
const SYSTEM_PATH = /^\/(?:var\/run|run|dev|proc|sys)(?:\/|$)/

/** The mounts with data that only one node has. Read-only bind mounts are settings of the node, not data of the service. */
export function localData(serviceName: string, service: ServiceSpec, slot: number): readonly DataMount[] {
  const { TaskTemplate: spec = {}, Labels: serviceLabels = {} } = service
  return dataMounts({ spec, serviceId: '', serviceName, serviceLabels, slot }).filter(
    ({ isBind, writes, name }) => !isBind || (writes && !SYSTEM_PATH.test(name)),
  )
}

/** Whether the name of a volume contains the slot's number, so that slots cannot stand in for each other. */
export function hasVolumePerSlot(serviceName: string, service: ServiceSpec): boolean {
  return localData(serviceName, service, 1).some(({ isPerSlot }) => isPerSlot)
}

/** Only replicated services have stable slots. */
export function isReplicated({ Mode }: ServiceSpec): boolean {
  return !(Mode?.Global ?? Mode?.GlobalJob ?? Mode?.ReplicatedJob)
}

export function replicasOf({ Mode }: ServiceSpec): number {
  return Mode?.Replicated?.Replicas ?? 1
}

/** Sorted, without duplicates. */
export function hostsOf(places: SlotPlaces): readonly string[] {
  return [...new Set(places.values())].toSorted()
}
