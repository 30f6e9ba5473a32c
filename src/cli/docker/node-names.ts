// How users refer to nodes on the command line.

import type { InfoJson, NodeJson } from '../../api/docker-json.ts'
import { CliError } from '../line/cli-error.ts'
import type { ApiClient } from './client.ts'

/** Replaces `self` by the id of the node that the daemon runs on; returns any other reference unchanged. */
export async function reference(client: ApiClient, ref: string): Promise<string> {
  if (ref !== 'self') return ref
  const info = await client.json<InfoJson>('GET', '/info')
  const id = info.Swarm?.NodeID
  if (id) return id
  // without a cluster, the node has no id: this request then fails with the daemon's explanation
  await client.json('GET', '/nodes')
  throw new CliError('node ID not found in /info')
}

export async function nodeNames(client: ApiClient): Promise<readonly string[]> {
  const nodes = await client.json<NodeJson[]>('GET', '/nodes')
  return nodes.map((node) => node.Description?.Hostname ?? node.ID)
}
