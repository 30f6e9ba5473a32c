// Listings for clients that see the whole cluster (cluster-view.ts): the containers, images and volumes of all nodes in one answer. The
// label io.swarmctl.node of an object names its node. Names that are unique only on one node are shown as `node/name`.

import type { ServerResponse } from 'node:http'
import type { Node } from '../../../api/objects.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import type { StoreView } from '../../../manager/store/types.ts'
import { TASK_ID_LABEL } from '../../../worker/docker/container-body.ts'
import { PEER_MINOR, type Target } from '../../engine/api-version.ts'
import { asList, asObject, asText, type JsonObject } from '../../engine/engine-json.ts'
import { flagParameter } from '../http/call.ts'
import {
  type ClusterEngines,
  hostnameOrId,
  NODE_LABEL,
  type NodeAnswer,
  nodeQuery,
  refusalOf,
  requireAnswer,
  setMissingNodesHeader,
} from './cluster-engines.ts'
import { DISK_LISTS_MINOR, diskUsage } from './disk-usage.ts'

/** Time limit for /system/df. It is long, because the engine reads every file of its containers and volumes to measure them. */
const MEASURED_MS = 60_000

const PATHS = ['/containers/json', '/images/json', '/volumes', '/system/df', '/info'] as const
export type ListingPath = (typeof PATHS)[number]

export function listingPath(method: string, path: string): ListingPath | undefined {
  return method === 'GET' ? PATHS.find((each) => each === path) : undefined
}

/** Answers a listing with the objects of all nodes. Objects on the node `self`, which the client asked, keep their plain names. */
export async function sendListing(
  engines: ClusterEngines,
  { view, self }: { readonly view: StoreView; readonly self: string },
  kind: ListingPath,
  target: Target,
  response: ServerResponse,
): Promise<void> {
  const lists = { ...target, minor: Math.min(target.minor ?? PEER_MINOR, DISK_LISTS_MINOR) }
  const { nodes, path } = nodeQuery(view, kind === '/system/df' ? lists : target)
  const answers = await engines.ask(nodes, path, kind === '/system/df' ? MEASURED_MS : undefined)
  requireAnswer(answers)
  setMissingNodesHeader(response, answers)
  const refused = refusalOf(answers)
  response.writeHead(refused?.status ?? 200, { 'content-type': 'application/json' })
  response.end(refused?.body ?? JSON.stringify(listingOf(kind, answers.map(parsed), self, target)))
}

/** A node's answer with its body parsed. Bodies are large, so each is parsed only once. */
interface ParsedAnswer extends Pick<NodeAnswer, 'node' | 'status'> {
  readonly json: unknown
}

function parsed({ node, status, body }: NodeAnswer): ParsedAnswer {
  return { node, status, json: tryJson(body) }
}

function listingOf(kind: ListingPath, answers: readonly ParsedAnswer[], self: string, target: Target): unknown {
  switch (kind) {
    case '/containers/json': {
      const limit = Number(target.query.get('limit') ?? 0)
      const containers = itemsOf(answers, (each, node) => shownContainer(each, node, self))
      const sorted = containers.toSorted((a, b) => Number(b.Created) - Number(a.Created))
      return limit > 0 ? sorted.slice(0, limit) : sorted
    }
    case '/images/json':
      return itemsOf(answers, labelled).toSorted((a, b) => Number(b.Created) - Number(a.Created))
    case '/volumes':
      return {
        Volumes: itemsOf(answers, (each, node) => shownVolume(each, node, self), part('Volumes')),
        Warnings: joined(answers, 'Warnings'),
      }
    case '/system/df': {
      const lists = {
        LayersSize: sum(answers, 'LayersSize'),
        Images: itemsOf(answers, labelled, part('Images')),
        Containers: itemsOf(answers, (each, node) => shownContainer(each, node, self), part('Containers')),
        Volumes: itemsOf(answers, (each, node) => shownVolume(each, node, self), part('Volumes')),
        // Entries of the build cache have no labels, so the hostname is in the field `Node`.
        BuildCache: itemsOf(answers, (each, node) => ({ ...each, Node: hostnameOrId(node) }), part('BuildCache')),
        BuilderSize: sum(answers, 'BuilderSize'),
      }
      return diskUsage(lists, target.minor ?? PEER_MINOR, flagParameter(target, 'verbose'))
    }
    case '/info': {
      const own = answers.find(({ node, status }) => node.id === self && status === 200)
      const base = own ?? answers.find(({ status }) => status === 200)
      const totals = Object.fromEntries(COUNTS.map((name) => [name, sum(answers, name)]))
      return { ...asObject(base?.json), ...totals }
    }
  }
}

/** Fields of /info that are added up over all nodes. */
const COUNTS = [
  'Containers',
  'ContainersRunning',
  'ContainersPaused',
  'ContainersStopped',
  'Images',
  'NCPU',
  'MemTotal',
]

/**
 * Joins the lists in all answers.
 * @param item adds the node to an item of the list
 * @param listOf finds the list in an answer's body
 */
function itemsOf(
  answers: readonly ParsedAnswer[],
  item: (each: JsonObject, node: Node) => JsonObject,
  listOf: (body: unknown) => unknown = (body) => body,
): readonly JsonObject[] {
  return answers
    .filter(({ status }) => status === 200)
    .flatMap(({ node, json }) => asList(listOf(json)).map((each) => item(asObject(each), node)))
}

function part(name: string): (body: unknown) => unknown {
  return (body) => asObject(body)[name]
}

function sum(answers: readonly ParsedAnswer[], name: string): number {
  return answers.reduce((total, { json }) => total + (Number(part(name)(json)) || 0), 0)
}

function joined(answers: readonly ParsedAnswer[], name: string): readonly unknown[] | null {
  const all = answers.flatMap(({ json }) => asList(part(name)(json)))
  return all.length === 0 ? null : all
}

function labelled(object: JsonObject, node: Node): JsonObject {
  return { ...object, Labels: { ...asObject(object.Labels), [NODE_LABEL]: hostnameOrId(node) } }
}

/**
 * Shows a container with its node. Names of tasks' containers are unique in the cluster; other containers on other nodes are shown as
 * `node/name`.
 */
function shownContainer(container: JsonObject, node: Node, self: string): JsonObject {
  const isTask = asObject(container.Labels)[TASK_ID_LABEL] !== undefined
  const names = asList(container.Names).map(asText)
  return {
    ...labelled(container, node),
    Names: isTask || node.id === self ? names : names.map((name) => `/${hostnameOrId(node)}${name}`),
  }
}

/** Volumes with the same name on two nodes are different volumes, so those of other nodes are shown as `node/name`. */
function shownVolume(volume: JsonObject, node: Node, self: string): JsonObject {
  const name = asText(volume.Name)
  return { ...labelled(volume, node), Name: node.id === self ? name : `${hostnameOrId(node)}/${name}` }
}
