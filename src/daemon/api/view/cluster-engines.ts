// Sends requests to the Docker APIs of all nodes, for clients that see the whole cluster (cluster-view.ts). Managers cannot connect to
// nodes, so each node opens the connection when a manager asks for it.

import type { ServerResponse } from 'node:http'
import type { Node } from '../../../api/objects.ts'
import { CodedError } from '../../../lib/errors.ts'
import { type Clock, sleep } from '../../../lib/time/clock.ts'
import { filterText, parseFilters } from '../../../manager/control/filters.ts'
import { type Target, versionPrefix } from '../../engine/api-version.ts'
import { Engine } from '../../engine/engine.ts'
import type { StreamAccess } from '../cluster-access.ts'

/** Response header of a listing: hostnames of the nodes that did not answer in time. */
const MISSING_HEADER = 'X-Swarmd-Missing-Nodes'
/** Name of the label (of a listed object) and of the attribute (of an event) that contains the hostname of the node. */
export const NODE_LABEL = 'io.swarmctl.node'

const ANSWER_MS = 5_000
const ENGINES_KEPT = 10_000

export interface NodeAnswer {
  readonly node: Node
  readonly engine: Engine
  /** the HTTP status of the node's answer; 0 if the node did not answer in time */
  readonly status: number
  readonly body: string
}

export class ClusterEngines {
  readonly #cluster: Pick<StreamAccess, 'dialNode'>
  readonly #clock: Clock
  /** The engine client of each node, by node id. Clients are cached, because each remembers which API versions its node supports. */
  readonly #engines = new Map<string, Engine>()

  constructor(cluster: Pick<StreamAccess, 'dialNode'>, clock: Clock) {
    this.#cluster = cluster
    this.#clock = clock
  }

  of(node: Pick<Node, 'id' | 'description'>): Engine {
    const name = `node ${hostnameOrId(node)}`
    const known = this.#engines.get(node.id)
    if (known?.name === name) return known
    if (this.#engines.size >= ENGINES_KEPT) this.#engines.clear()
    const engine = new Engine({ kind: 'dialed', name, dial: () => this.#cluster.dialNode(node.id) }, this.#clock)
    this.#engines.set(node.id, engine)
    return engine
  }

  /**
   * Sends a request to all these nodes.
   * @param path includes the API version; a node that lacks this version is asked in its newest version
   * @param json the body of a POST
   */
  async ask(
    nodes: readonly Node[],
    path: string,
    withinMs = ANSWER_MS,
    method: 'GET' | 'POST' | 'DELETE' = 'GET',
    json?: object,
  ): Promise<readonly NodeAnswer[]> {
    return await Promise.all(
      nodes.map(async (node) => {
        const engine = this.of(node)
        const over = new AbortController()
        try {
          const late = sleep(this.#clock, withinMs, over.signal).then(() => ({ status: 0, body: '' }))
          const asked = engine
            .versionedUrl(path)
            .then((url) => (json ? engine.post(url, json) : engine.get(url, method, over.signal)))
          const { status, body } = await Promise.race([asked, late])
          return { node, engine, status, body }
        } catch {
          return { node, engine, status: 0, body: '' }
        } finally {
          over.abort()
        }
      }),
    )
  }
}

type Nodes = { list(kind: 'node'): readonly Node[] }

/** Nodes that are connected to the cluster, so that their API can be reached. */
export function readyNodes(view: Nodes): readonly Node[] {
  return view.list('node').filter(({ status }) => status.state === 'ready')
}

export function hostnameOrId({ id, description }: Pick<Node, 'id' | 'description'>): string {
  return description.Hostname ?? id
}

export function isNamed({ id, description, spec }: Node, name: string): boolean {
  return id === name || description.Hostname === name || spec.Name === name
}

/**
 * Sets a header with the hostnames of the nodes that did not answer. They are URL-encoded, because a hostname may contain characters that
 * are invalid in a header.
 */
export function setMissingNodesHeader(response: ServerResponse, answers: readonly NodeAnswer[]): void {
  const missing = answers.filter(({ status }) => status === 0).map(({ node }) => encodeURIComponent(hostnameOrId(node)))
  if (missing.length > 0) response.setHeader(MISSING_HEADER, missing.join(','))
}

export interface NodeQuery {
  /** the nodes that the client's filter `label=io.swarmctl.node=NAME` selects */
  readonly nodes: readonly Node[]
  /** path of the request to these nodes' engines. It contains the API version, but not the filter by node, which engines do not know. */
  readonly path: string
}

/**
 * Selects the nodes that a client's request concerns, and builds the request for their engines.
 * @param over filters that replace the client's filters of the same name
 * @param parameters query parameters that replace the client's
 */
export function nodeQuery(
  view: Nodes,
  target: Target,
  over: Readonly<Record<string, readonly string[]>> = {},
  parameters: Readonly<Record<string, string>> = {},
): NodeQuery {
  const version = versionPrefix(target.minor)
  const filters = new Map(parseFilters(target.query.get('filters') ?? ''))
  const labels = filters.get('label') ?? []
  const chosen = labels.flatMap((label) =>
    label.startsWith(`${NODE_LABEL}=`) ? [label.slice(NODE_LABEL.length + 1)] : [],
  )
  const nodes = readyNodes(view).filter((node) => chosen.every((name) => isNamed(node, name)))
  const isSame = chosen.length === 0 && Object.keys(over).length === 0 && Object.keys(parameters).length === 0
  if (isSame) return { nodes, path: `${version}${target.path}${target.search}` }
  filters.set(
    'label',
    labels.filter((label) => !label.startsWith(`${NODE_LABEL}=`)),
  )
  for (const [name, values] of Object.entries(over)) filters.set(name, values)
  const query = new URLSearchParams(target.query)
  query.set('filters', filterText(filters))
  for (const [name, value] of Object.entries(parameters)) query.set(name, value)
  return { nodes, path: `${version}${target.path}?${query.toString()}` }
}

/** @throws {CodedError} NODE_UNREACHABLE if no node has answered */
export function requireAnswer(answers: readonly NodeAnswer[]): void {
  if (answers.length === 0 || answers.some(({ status }) => status !== 0)) return
  const names = answers.map(({ node }) => hostnameOrId(node)).join(', ')
  throw new CodedError('NODE_UNREACHABLE', `no answer from ${names}`, { retryable: true })
}

/**
 * Returns the first error response if no engine succeeded. One is enough for the client, because all engines refuse a
 * request for the same reason, such as an unknown filter.
 */
export function refusalOf(answers: readonly NodeAnswer[]): NodeAnswer | undefined {
  return answers.some(({ status }) => status === 200) ? undefined : answers.find(({ status }) => status >= 400)
}
