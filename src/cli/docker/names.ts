// Converts between the ids and the names of nodes and services. Listings and logs show the id of an object that is gone or cannot be read.

import type { InfoJson, NodeJson } from '../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { CliError } from '../line/cli-error.ts'
import { type ApiClient, DaemonError } from './client.ts'
import { ConnectionError } from './connection-error.ts'

interface NamedNode {
  readonly Spec?: { readonly Name?: string }
  readonly Description?: { readonly Hostname?: string }
}

interface NamedService {
  readonly Spec?: ServiceSpec
}

export class NameResolver {
  readonly #client: ApiClient
  readonly #resolve: boolean
  readonly #cache = new Map<string, Promise<unknown>>()

  /** @param resolve false keeps all ids instead of requesting names (--no-resolve) */
  constructor(client: ApiClient, resolve: boolean) {
    this.#client = client
    this.#resolve = resolve
  }

  /** The node's name if it has one, else its hostname. */
  async node(id: string): Promise<string> {
    const node = (await this.#once(`/nodes/${id}`, id)) as NamedNode | undefined
    return node?.Spec?.Name || node?.Description?.Hostname || id
  }

  async service(id: string): Promise<string> {
    const service = await this.#service(id)
    return service ? (service.Spec?.Name ?? '') : id
  }

  /** The service's spec; undefined if the service cannot be read, or with --no-resolve. */
  async serviceSpec(id: string): Promise<ServiceSpec | undefined> {
    return (await this.#service(id))?.Spec
  }

  async #service(id: string): Promise<NamedService | undefined> {
    return (await this.#once(`/services/${id}`, id)) as NamedService | undefined
  }

  /**
   * Requests each object only once. Returns undefined if the object is gone or cannot be read, or with --no-resolve.
   */
  #once(path: string, id: string): Promise<unknown> {
    if (!this.#resolve || id === '') return Promise.resolve(undefined)
    let known = this.#cache.get(path)
    if (!known) {
      known = this.#client.json<unknown>('GET', path).catch((error: unknown) => {
        if (error instanceof DaemonError || error instanceof ConnectionError) return undefined
        throw error
      })
      this.#cache.set(path, known)
    }
    return known
  }
}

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
