// Adds exposed ports to containers on cluster networks. The engine lists ports only for its bridge networks. But clients such as
// Prometheus' docker_sd_configs create one target for each listed port, and assume port 80 if a container has none.

import { OWN_PORTS_MARK, TASK_ID_LABEL } from '../../../worker/docker/container-body.ts'
import { unlessRefused } from '../../../worker/docker/docker-over.ts'
import type { Engine } from '../../engine/engine.ts'
import { asList, asObject, asText, type JsonObject } from '../../engine/engine-json.ts'

/** Maximum number of images and containers in the cache. */
const KNOWN_MAX = 5_000

/** Parses a key such as `80/tcp`. The engine lists each port of a range with its own key. */
function portOf(key: string): { readonly port: number; readonly protocol: string } {
  const [port = '', protocol = 'tcp'] = key.split('/')
  return { port: Number(port), protocol }
}

export class ExposedPorts {
  readonly #engine: Engine
  /** Cache of exposed ports, by the id of the image or container. The ports never change after an image or container was created. */
  readonly #known = new Map<string, readonly string[]>()

  constructor(engine: Engine) {
    this.#engine = engine
  }

  /**
   * Adds the exposed ports to a container that runs on a cluster network.
   * @param container from /containers/json
   */
  async listed(container: JsonObject): Promise<JsonObject> {
    const ports = asList(container.Ports)
    const shown = new Set(ports.map(asObject).map(({ PrivatePort, Type }) => `${PrivatePort}/${asText(Type)}`))
    const missing = (await this.#of(container)).filter((key) => !shown.has(key)).map(portOf)
    if (missing.length === 0) return container
    return {
      ...container,
      Ports: [...ports, ...missing.map(({ port, protocol }) => ({ PrivatePort: port, Type: protocol }))],
    }
  }

  /**
   * The exposed ports of a container. A task's container exposes the ports of its image, so one request to the engine serves all tasks with
   * the same image, unless `expose` has added some.
   */
  async #of(container: JsonObject): Promise<readonly string[]> {
    const labels = asObject(container.Labels)
    const isAsImage = TASK_ID_LABEL in labels && !(OWN_PORTS_MARK in labels)
    const id = asText(isAsImage ? container.ImageID : container.Id)
    const known = this.#known.get(id)
    if (known !== undefined) return known
    const docker = this.#engine.docker()
    const asked = isAsImage ? docker.getImage(id).inspect() : docker.getContainer(id).inspect()
    const inspected = await asked.catch(unlessRefused)
    if (!inspected) return [] // removed in the meantime
    const keys = exposedBy(asObject(inspected))
    if (this.#known.size >= KNOWN_MAX) this.#known.clear()
    this.#known.set(id, keys)
    return keys
  }
}

function exposedBy(inspected: JsonObject): readonly string[] {
  return Object.keys(asObject(asObject(inspected.Config).ExposedPorts)).sort()
}

/**
 * Adds the exposed ports to a container that runs on a cluster network.
 * @param container from /containers/{id}/json
 */
export function withExposedPorts(container: JsonObject): JsonObject {
  const settings = asObject(container.NetworkSettings)
  const exposed = Object.fromEntries(exposedBy(container).map((key) => [key, null]))
  return { ...container, NetworkSettings: { ...settings, Ports: { ...exposed, ...asObject(settings.Ports) } } }
}
