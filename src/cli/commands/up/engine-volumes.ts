// Joins the volumes of the nodes with those of this machine's engine, which may be the engine of a node. Pure.

import type { Labels } from '../../../api/spec.ts'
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

/** A volume that is in both lists counts once, as the node's. */
export function engineVolumes(ofNodes: readonly ListedVolume[], own: readonly ListedVolume[]): readonly EngineVolume[] {
  const known = new Set(ofNodes.map(identity))
  return [...ofNodes, ...own.filter((one) => !known.has(identity(one)))].map((one) => ({
    name: withoutNode(one.Name),
    node: one.Labels?.[NODE_LABEL] ?? '',
    hasOptions: one.Driver !== 'local' || Object.keys(one.Options ?? {}).length > 0,
  }))
}

/** A volume has no id, and its time has whole seconds. So only the labels may tell Compose's volume from the cluster's. */
function identity({ Name, CreatedAt, Labels }: ListedVolume): string {
  const keys = Object.keys(Labels ?? {}).filter((key) => key !== NODE_LABEL)
  return JSON.stringify([withoutNode(Name), CreatedAt, keys.sort().map((key) => [key, Labels?.[key]])])
}

function withoutNode(name: string): string {
  return name.slice(name.indexOf('/') + 1)
}
