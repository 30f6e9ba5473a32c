// Changes the cluster's spec.

import type { SwarmJson } from '../../../api/docker-json.ts'
import type { ApiClient } from '../../docker/client.ts'

/** `rotate` says which tokens or keys to replace: rotateWorkerToken, rotateManagerToken, rotateManagerUnlockKey. */
export async function updateSwarm(
  client: ApiClient,
  change: (swarm: SwarmJson) => SwarmJson['Spec'],
  rotate: Readonly<Record<string, boolean>> = {},
): Promise<{ readonly before: SwarmJson['Spec']; readonly after: SwarmJson['Spec'] }> {
  const swarm = await client.json<SwarmJson>('GET', '/swarm')
  const after = change(swarm)
  await client.text('POST', '/swarm/update', {
    query: {
      version: String(swarm.Version?.Index ?? 0),
      rotateWorkerToken: false,
      rotateManagerToken: false,
      rotateManagerUnlockKey: false,
      ...rotate,
    },
    body: after,
  })
  return { before: swarm.Spec, after }
}
