// Finds out why the engine has refused to start a container. `docker system prune` removes containers that have not started, and networks
// on which none runs.

import { unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

/** Whether the container, or one of its networks, was removed or is being removed. */
export async function isPruned(engine: EngineClient, containerId: string): Promise<boolean> {
  const docker = engine.docker()
  const found = await docker.getContainer(containerId).inspect().catch(unlessGone)
  if (!found || ['removing', 'dead'].includes(found.State.Status)) return true
  for (const [name, { NetworkID }] of Object.entries(found.NetworkSettings.Networks ?? {})) {
    const network = await docker
      .getNetwork(encodeURIComponent(NetworkID || name))
      .inspect()
      .catch(unlessGone)
    if (!network) return true
  }
  return false
}
