// Connects a plain container to the egress network, and disconnects it. This hidden network carries the container's outbound traffic and
// its published ports. As with Docker's `docker_gwbridge`, a container is connected when it joins its first non-internal overlay network,
// and disconnected when it leaves the last one.

import type { Network } from '../../../api/objects.ts'
import { TASK_ID_LABEL } from '../../../worker/docker/container-body.ts'
import { unlessRefused } from '../../../worker/docker/docker-over.ts'
import type { EngineAnswer } from '../../engine/engine.ts'
import { asList, asObject, asText, type JsonObject } from '../../engine/engine-json.ts'
import { networkPartOf } from '../../engine/network-parts.ts'
import type { AttachmentAccess, NetworkAccess } from '../cluster-access.ts'
import type { ServerContext } from '../server-context.ts'

/**
 * What one of a container's networks means for its outbound traffic. `egress`: the hidden egress network. `open overlay`: an overlay that
 * is not internal. `gateway`: a local network that is not internal. `closed`: an internal network. `unknown`: an overlay whose record has
 * not reached this node.
 */
type Role = 'egress' | 'open overlay' | 'gateway' | 'closed' | 'unknown'

/**
 * Decides from a container's networks whether to connect it to the egress network, or to disconnect it. An existing connection is kept when
 * the container joins a bridge network, so that its open TCP connections continue.
 */
function egressChange(roles: readonly Role[]): 'add' | 'remove' | undefined {
  if (roles.includes('open overlay')) return roles.includes('egress') || roles.includes('gateway') ? undefined : 'add'
  return roles.includes('egress') && !roles.includes('unknown') ? 'remove' : undefined
}

export function publishesOnHost(host: JsonObject): boolean {
  return Object.keys(asObject(host.PortBindings)).length > 0 || host.PublishAllPorts === true
}

export class ContainerEgress {
  readonly #server: ServerContext<NetworkAccess>
  /** The latest connect or disconnect of each container, by container id. The container's next change waits for this promise. */
  readonly #turns = new Map<string, Promise<unknown>>()

  constructor(server: ServerContext<NetworkAccess>) {
    this.#server = server
  }

  /**
   * Connects the container to the egress network, or disconnects it, as needed. Call this when it has joined or left another network.
   * @param joined the network that it has joined, whose record may not have reached this node yet
   * @returns the engine's refusal, if there is one
   */
  settle(attachments: AttachmentAccess, id: string, joined?: Network): Promise<EngineAnswer | undefined> {
    const done = (this.#turns.get(id) ?? Promise.resolve()).then(() => this.#change(attachments, id, joined))
    const turn: Promise<unknown> = done
      .catch(() => {}) // the caller gets the error
      .then(() => this.#turns.get(id) === turn && this.#turns.delete(id))
    this.#turns.set(id, turn)
    return done
  }

  async #change(attachments: AttachmentAccess, id: string, joined?: Network): Promise<EngineAnswer | undefined> {
    const docker = this.#server.engine.docker()
    const container = asObject(await docker.getContainer(id).inspect().catch(unlessRefused))
    if (asObject(asObject(container.Config).Labels)[TASK_ID_LABEL] !== undefined) return undefined
    const names = Object.keys(asObject(asObject(container.NetworkSettings).Networks))
    const networks = asList(await docker.listNetworks().catch(unlessRefused))
      .map(asObject)
      .filter(({ Name }) => names.includes(asText(Name)))
      .map((network) => ({ name: asText(network.Name), role: this.#roleOf(network, joined) }))
    const change = egressChange(networks.map(({ role }) => role))
    if (change === undefined) return undefined
    const present = networks.find(({ role }) => role === 'egress')
    if (present) return this.#post(`/networks/${present.name}/disconnect`, { Container: id })
    const holder = `way out of ${id}`
    try {
      const { endpoints } = await attachments.lease(holder, {
        attachments: [],
        networks: new Map(),
        others: [],
        isOnOpenOverlay: true,
        publishesOnHost: publishesOnHost(asObject(container.HostConfig)),
        nameServers: [],
      })
      const [name, EndpointConfig] = endpoints[0] ?? []
      return await this.#post(`/networks/${name}/connect`, { Container: id, EndpointConfig })
    } finally {
      attachments.release(holder)
    }
  }

  #roleOf(network: JsonObject, joined: Network | undefined): Role {
    const part = networkPartOf(network)
    if (part?.hidden) return 'egress'
    if (part === undefined || part.isNodeLocal) return network.Internal === true ? 'closed' : 'gateway'
    const isInternal =
      part.clusterId === joined?.id
        ? joined.spec.Internal === true
        : this.#server.cluster.records()?.networks.get(part.clusterId)?.internal
    if (isInternal === undefined) return 'unknown'
    return isInternal ? 'closed' : 'open overlay'
  }

  async #post(path: string, body: JsonObject): Promise<EngineAnswer | undefined> {
    const { engine } = this.#server
    const answer = await engine.post(await engine.versionedUrl(path), body)
    return answer.status === 200 ? undefined : answer
  }
}
