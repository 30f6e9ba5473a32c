// On each node that uses a cluster network, Docker Engine has a network of its own for it: the node's "part" of the cluster network. This
// file finds the parts in the engine's list of networks, including hidden networks that only swarmd uses.

import { CodedError } from '../../lib/errors.ts'
import { EGRESS_NETWORK_ID } from '../../overlay/records/desired-state.ts'
import { NETWORK_ID_KEY, OUR_DRIVER, PORTS_NETWORK_ID } from '../../overlay/records/driver-options.ts'
import { unlessRefused } from '../../worker/docker/docker-over.ts'
import { clusterNameOf } from '../../worker/docker/part-names.ts'
import type { Engine } from './engine.ts'
import { asList, asObject, asText, type JsonObject } from './engine-json.ts'

export interface NetworkPart {
  /** the engine's id of the part: 64 hexadecimal digits, never reused */
  readonly engineId: string
  /** name in the cluster */
  readonly name: string
  /** id in the cluster */
  readonly clusterId: string
  /** used by swarmd only, and never shown to clients */
  readonly hidden: boolean
  /** whether the engine's network uses one of the engine's drivers instead of swarmd's */
  readonly isNodeLocal?: boolean
}

const HIDDEN_IDS: ReadonlySet<string> = new Set([EGRESS_NETWORK_ID, PORTS_NETWORK_ID])
/** Maximum size of the cache, which also keeps networks that have been removed. */
const KNOWN_MAX = 10_000

/**
 * Finds out which cluster network one of the engine's networks stands for.
 * @param network from the engine's list of networks
 * @returns undefined if it stands for none
 */
export function networkPartOf(network: JsonObject): NetworkPart | undefined {
  const clusterId = asText(asObject(network.Labels)[NETWORK_ID_KEY])
  if (clusterId === '') return undefined
  return {
    engineId: asText(network.Id),
    name: clusterNameOf(asText(network.Name), clusterId),
    clusterId,
    hidden: HIDDEN_IDS.has(clusterId),
    isNodeLocal: !OUR_DRIVER.test(asText(network.Driver)),
  }
}

export class NetworkParts {
  readonly #engine: Engine
  /**
   * Parts by the engine's id of the network. undefined: this network of the engine is no part of a cluster network, or
   * it was removed before swarmd asked for it.
   */
  readonly #known = new Map<string, NetworkPart | undefined>()

  constructor(engine: Engine) {
    this.#engine = engine
  }

  /**
   * Finds the cluster networks to which these networks of the engine belong. Other networks of the engine are left out.
   * Asks the engine only if it does not know an id yet.
   */
  async of(engineIds: Iterable<string>): Promise<ReadonlyMap<string, NetworkPart>> {
    const ids = [...engineIds]
    if (ids.some((id) => !this.#known.has(id))) {
      const answered = await this.#read()
      for (const id of answered ? ids : []) if (!this.#known.has(id)) this.#known.set(id, undefined)
    }
    return new Map(
      ids.flatMap((id): readonly [string, NetworkPart][] => {
        const part = this.#known.get(id)
        return part ? [[id, part]] : []
      }),
    )
  }

  /** Finds this node's part of a cluster network by the network's id or a prefix of the id. */
  async find(clusterId: string): Promise<NetworkPart | undefined> {
    if (clusterId === '') return undefined
    const parts = await this.list()
    return (
      parts.find((part) => part.clusterId === clusterId) ??
      parts.find((part) => !part.hidden && part.clusterId.startsWith(clusterId))
    )
  }

  async list(): Promise<readonly NetworkPart[]> {
    return (await this.#read()) ?? []
  }

  /** Removes the engine's local network for a cluster network. The engine refuses this while a running container uses the network. */
  async remove({ engineId }: NetworkPart): Promise<void> {
    await this.#engine.docker().getNetwork(engineId).remove().catch(unlessRefused)
  }

  /** Fetches the list of parts from the engine and caches it; undefined if the engine answers with an error. */
  async #read(): Promise<readonly NetworkPart[] | undefined> {
    const listed = await this.#engine.docker().listNetworks().catch(unlessRefused)
    if (!listed) return undefined
    if (this.#known.size > KNOWN_MAX) this.#known.clear()
    const networks = asList(listed).map(asObject)
    for (const network of networks) this.#known.set(asText(network.Id), networkPartOf(network))
    return networks.flatMap((network) => networkPartOf(network) ?? [])
  }
}

export function noSuchNetwork(term: string): CodedError {
  return new CodedError('NO_SUCH_OBJECT', `network ${term} not found`, { details: { kind: 'network', input: term } })
}
