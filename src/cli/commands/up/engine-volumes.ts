// Joins the volumes of the nodes with those of this machine's engine, which may be the engine of a node. Pure.

import type { Labels } from '../../../api/spec.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { NODE_LABEL } from '../../docker/cluster-view.ts'

export interface EngineVolume {
  readonly name: string
  /** the host name of its node; empty on this machine's engine, if that is not a node */
  readonly node: string
  readonly hasOptions: boolean
}

export interface ListedVolume {
  readonly Name: string
  readonly CreatedAt?: string
  readonly Driver: string
  readonly Labels?: Labels | null
  readonly Options?: Labels | null
}

/** In the order in which they were read. Docker 20.10 changes a volume's time with each new file, so this machine is asked twice. */
export interface Listings {
  readonly ownBefore: readonly ListedVolume[]
  readonly ofNodes: readonly ListedVolume[]
  readonly own: readonly ListedVolume[]
}

/** The nodes that list a volume which may be one of this machine. */
export function lookalikeNodes(listings: Listings): readonly string[] {
  return [...new Set(lookalikes(listings).map(({ node }) => node))]
}

/**
 * A volume that both this machine and a node list counts once, as the node's.
 * @param otherMachines the nodes that are known not to be this machine
 */
export function engineVolumes(listings: Listings, otherMachines: readonly string[]): readonly EngineVolume[] {
  const known = new Set(lookalikes(listings).flatMap(({ node, name }) => (otherMachines.includes(node) ? [] : name)))
  return [...listings.ofNodes, ...listings.own.filter(({ Name }) => !known.has(Name))].map(engineVolume)
}

/** A volume has no id, so its name, labels and time must do. */
function lookalikes({ ownBefore, ofNodes, own }: Listings): readonly EngineVolume[] {
  const byIdentity = (list: readonly ListedVolume[]): ReadonlyMap<string, ListedVolume> =>
    new Map(list.map((one) => [identity(one), one]))
  const [before, after] = [byIdentity(ownBefore), byIdentity(own)]
  const isAlike = (one: ListedVolume): boolean => {
    const last = after.get(identity(one))
    if (!last) return false
    return timeOf(before.get(identity(one)) ?? last) <= timeOf(one) && timeOf(one) <= timeOf(last)
  }
  return ofNodes.filter(isAlike).map(engineVolume)
}

function engineVolume({ Name, Labels, Driver, Options }: ListedVolume): EngineVolume {
  return {
    name: withoutNode(Name),
    node: Labels?.[NODE_LABEL] ?? '',
    hasOptions: Driver !== 'local' || Object.keys(Options ?? {}).length > 0,
  }
}

function identity({ Name, Labels }: ListedVolume): string {
  const keys = Object.keys(Labels ?? {}).filter((key) => key !== NODE_LABEL)
  return JSON.stringify([withoutNode(Name), keys.sort().map((key) => [key, Labels?.[key]])])
}

/** A plugin's volume may have no time. */
function timeOf({ CreatedAt = '' }: ListedVolume): number {
  return parseTime(CreatedAt) || 0
}

function withoutNode(name: string): string {
  return name.slice(name.indexOf('/') + 1)
}
