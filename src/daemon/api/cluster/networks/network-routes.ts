// /networks: shows the cluster's networks and the engine's own networks in one list. The node that the client asks decides which network a
// request means; only changes of cluster networks go to the leader.

import { isNodeLocal } from '../../../../api/networks/node-local-network.ts'
import type { Network } from '../../../../api/objects.ts'
import { STACK_LABEL } from '../../../../api/stacks/stack-plan.ts'
import { managerRefusal } from '../../../../api/validation/refusal.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { equalsOne, type Filters, parseFilters } from '../../../../manager/control/filters.ts'
import { type NetworkDetails, networkDetails } from '../../../../manager/control/networks/network-details.ts'
import { networkStatus } from '../../../../manager/control/networks/network-status.ts'
import {
  listNetworks,
  NETWORK_FILTERS,
  PRUNE_FILTERS,
  pruneNetworks,
  removeNetwork,
} from '../../../../manager/control/networks/networks.ts'
import { encodeNetwork, encodeNetworkSummary } from '../../../../manager/render/render.ts'
import { findOptional } from '../../../../manager/store/lookup.ts'
import { EGRESS_NETWORK_NAME, NETWORK_ID_KEY, PORTS_NETWORK_NAME } from '../../../../overlay/records/driver-options.ts'
import { unlessRefused } from '../../../../worker/docker/docker-over.ts'
import { asList, asObject, asText, type JsonObject } from '../../../engine/engine-json.ts'
import { networkPartOf, noSuchNetwork } from '../../../engine/network-parts.ts'
import type { NetworkAccess, StreamAccess } from '../../cluster-access.ts'
import { parsePruneTime, pruneEngineNetworks } from '../../engine/engine-prune.ts'
import { findPart, isLeftover } from '../../engine/find-part.ts'
import { shownDriver, shownPart } from '../../engine/network-view.ts'
import { passThrough } from '../../engine/pass-through.ts'
import {
  booleanParameter,
  type Call,
  parameter,
  sendAnswer,
  sendEmpty,
  sendJson,
  sendJsonText,
  sendList,
} from '../../http/call.ts'
import { nodeRoute, type Route } from '../../http/router.ts'
import { requireManager } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { createNetworkRoute } from './network-create.ts'
import { isOfCompose, localNetwork, managerState, optionalEngineAnswer } from './network-lookup.ts'
import { recordedDetails } from './recorded-details.ts'
import { inspectScopedNetwork, listScopedNetworks } from './scoped-networks.ts'
import { stoppedAttachments } from './stopped-attachments.ts'

type Server = ServerContext<NetworkAccess & StreamAccess>

const PREDEFINED: ReadonlySet<string> = new Set(['host', 'none', 'bridge'])
const HIDDEN_NETWORKS: ReadonlySet<string> = new Set([EGRESS_NETWORK_NAME, PORTS_NETWORK_NAME])

export function networkRoutes(server: Server): readonly Route[] {
  return [
    nodeRoute('GET', '/networks', { action: 'read', object: 'network' }, (call) =>
      (call.rights.role === 'admin' ? list : listScopedNetworks)(server, call),
    ),
    nodeRoute('GET', '/networks/{id}', { action: 'read', object: 'network' }, (call) =>
      (call.rights.role === 'admin' ? inspect : inspectScopedNetwork)(server, call),
    ),
    nodeRoute('POST', '/networks/prune', { action: 'administer', object: 'network' }, (call) => prune(server, call)),
    nodeRoute('POST', '/networks/create', { action: 'deploy', object: 'network' }, (call) =>
      createNetworkRoute(server, call),
    ),
    nodeRoute('DELETE', '/networks/{id}', { action: 'deploy', object: 'network' }, (call) => remove(server, call)),
  ]
}

/**
 * Encodes a cluster network, with the containers that are on this node. A node-local network gets this node's subnets and options too.
 * @param local the network that this node's engine has for the cluster network, if any
 */
function merged(network: Network, local: JsonObject | undefined): string {
  const encoded = encodeNetwork(network)
  if (local === undefined) return encoded
  const { IPAM, Options, EnableIPv6, Containers } = local
  const own = isNodeLocal(network) && { IPAM, Options, EnableIPv6 }
  return JSON.stringify({ ...asObject(tryJson(encoded)), ...own, Containers: Containers ?? {} })
}

/**
 * On a worker: lists the cluster networks for which this node's engine has a local network (a "part"). The client's filters are applied
 * here, because the engine does not know the cluster's ids and drivers.
 */
async function partsHere(server: Server, filters: Filters): Promise<readonly JsonObject[]> {
  const listed = await server.engine
    .docker()
    .listNetworks({ filters: { label: [NETWORK_ID_KEY] } })
    .catch(unlessRefused)
  const has = (name: string, text: string) => filters.get(name)?.some((value) => text.includes(value)) ?? true
  return asList(listed).flatMap((each) => {
    const local = asObject(each)
    const part = networkPartOf(local)
    const isAsked =
      part !== undefined &&
      !part.hidden &&
      (local.Name === part.name || !isLeftover(server, part)) &&
      !filters.has('label') &&
      !filters.has('dangling') &&
      has('name', part.name) &&
      has('id', part.clusterId) &&
      equalsOne(filters, 'driver', shownDriver(asText(local.Driver))) &&
      equalsOne(filters, 'scope', 'swarm') &&
      equalsOne(filters, 'type', 'custom')
    return isAsked ? [shownPart(local, part)] : []
  })
}

const NO_NETWORKS = { status: 200, body: '[]' }

async function list(server: Server, call: Call): Promise<void> {
  const filters = parseFilters(parameter(call, 'filters'), NETWORK_FILTERS)
  const asked = async () =>
    server.engine.get(`${await server.engine.versionedPath(call.version, '/networks')}${call.search}`)
  const answer = (await optionalEngineAnswer(call, asked)) ?? NO_NETWORKS
  if (answer.status !== 200) return sendAnswer(call, answer)
  const state = await managerState(server, call)
  const cluster = state === undefined ? [] : listNetworks(state.view, filters)
  const local = asList(tryJson(answer.body)).map(asObject)
  // The engine's list (`local`) also has its local networks for cluster networks. These are skipped, so that no network appears twice.
  const here = [
    ...(state === undefined ? await partsHere(server, filters) : []).map((each) => JSON.stringify(each)),
    ...local.filter((each) => networkPartOf(each) === undefined).map((each) => JSON.stringify(each)),
  ]
  const encode = call.version < 52 ? encodeNetwork : encodeNetworkSummary
  function* shown(): Iterable<string> {
    for (const network of cluster) yield encode(network)
    yield* here
  }
  await sendList(call, server.clock, shown())
}

/** Inspects the local network (the "part") that this node's engine has for a cluster network. */
async function partOf(server: Server, call: Call, term: string): Promise<JsonObject | undefined> {
  const part = await optionalEngineAnswer(call, () => findPart(server, term))
  return part === undefined || part.hidden ? undefined : localNetwork(server, call, part.engineId)
}

function ambiguous(term: string): CodedError {
  return new CodedError('AMBIGUOUS', `2 matches found based on name: network ${term} is ambiguous`)
}

interface Found {
  readonly cluster: Network | undefined
  readonly local: JsonObject | undefined
}

/**
 * Finds a network by its full id, then by its name, then by a prefix of its id. A stack's network comes before the one that Compose has
 * left under its name.
 * @throws {CodedError} AMBIGUOUS if the cluster and the engine otherwise each have a network of this name
 */
async function resolve(server: Server, call: Call, term: string, scope: string): Promise<Found> {
  const state = await managerState(server, call)
  const cluster = state === undefined || scope === 'local' ? undefined : findOptional(state.view, 'network', term)
  const found = scope === 'swarm' && state !== undefined ? undefined : await localNetwork(server, call, term)
  const part = found && networkPartOf(found)
  if (part !== undefined) {
    if (part.hidden) return { cluster, local: undefined }
    const owner = cluster ?? state?.view.get('network', part.clusterId)
    return owner !== undefined && owner.id !== part.clusterId
      ? { cluster: owner, local: undefined }
      : { cluster: owner, local: found }
  }
  if (cluster === undefined) return { cluster, local: found ?? (await partOf(server, call, term)) }
  const hasMovedIn =
    cluster.spec.Name === term && cluster.spec.Labels?.[STACK_LABEL] !== undefined && isOfCompose(found)
  const isClusters =
    found === undefined || cluster.id === term || (found.Id !== term && (found.Name !== term || hasMovedIn))
  if (isClusters) return { cluster, local: await partOf(server, call, cluster.id) }
  if (found.Id !== term && cluster.spec.Name === term) throw ambiguous(term)
  return { cluster: undefined, local: found }
}

async function inspect(server: Server, call: Call): Promise<void> {
  const { cluster, local } = await resolve(server, call, call.id, parameter(call, 'scope'))
  if (cluster !== undefined) {
    // The managers know neither the addresses nor the peers of a node-local network.
    const state = isNodeLocal(cluster) ? undefined : await managerState(server, call)
    const verbose = booleanParameter(call, 'verbose')
    const details = state === undefined ? {} : networkDetails(state.view, cluster, verbose)
    const status = state !== undefined && call.version >= 52 && { Status: networkStatus(state.view, cluster) }
    const shown = { ...asObject(tryJson(merged(cluster, local))), ...withEndpoints(details, local), ...status }
    sendJsonText(call, 200, JSON.stringify(shown))
    return
  }
  const part = local && networkPartOf(local)
  // The engine's network for a removed cluster network remains for a while. A manager hides it, because Compose would otherwise not create
  // the network again.
  if (part !== undefined && call.state().kind === 'manager') throw noSuchNetwork(call.id)
  if (part !== undefined) {
    const records = server.cluster.records()
    const details = records ? recordedDetails(records, part.clusterId, booleanParameter(call, 'verbose')) : {}
    sendJson(call, 200, { ...shownPart(local ?? {}, part), ...withEndpoints(details, local) })
  } else if (PREDEFINED.has(call.id) && parameter(call, 'scope') === 'swarm') {
    // Docker shows these predefined networks with scope `swarm` too, because every node has them. Services refer to them by name, so the
    // name is also shown as the id.
    sendJson(call, 200, { ...(await localNetwork(server, call, call.id)), Id: call.id, Scope: 'swarm', Containers: {} })
  } else if (HIDDEN_NETWORKS.has(call.id)) throw noSuchNetwork(call.id)
  else await passThrough(server.engine, call.request, call.response, call.body)
}

/** Adds the endpoint ids of this node's tasks, which only the engine knows. */
function withEndpoints(details: NetworkDetails, local: JsonObject | undefined): NetworkDetails {
  if (details.Services === undefined) return details
  const containers = Object.values(asObject(local?.Containers)).map(asObject)
  const ids = new Map(containers.map(({ Name, EndpointID }) => [asText(Name), asText(EndpointID)]))
  const services = Object.entries(details.Services).map(([name, service]) => {
    const Tasks = service.Tasks.map((task) => ({ ...task, EndpointID: ids.get(task.Name) ?? '' }))
    return [name, { ...service, Tasks }] as const
  })
  return { ...details, Services: Object.fromEntries(services) }
}

/**
 * Query parameter of a forwarded prune request: the local networks that the forwarding manager has already removed. The leader includes
 * them in its answer.
 */
const PRUNED_HERE = 'swarmd-pruned'

/** Prunes the engine's own networks first: if the engine refuses an unknown filter, nothing has been removed yet. */
async function prune(server: Server, call: Call): Promise<void> {
  let own: readonly unknown[] = call.forwarded ? parameter(call, PRUNED_HERE).split(',').filter(Boolean) : []
  if (!call.forwarded) {
    const answer = await pruneEngineNetworks(server, call)
    if (answer.status !== 200 || call.state().kind !== 'manager') return sendAnswer(call, answer)
    own = asList(asObject(tryJson(answer.body)).NetworksDeleted)
  }
  await releaseAttachments(server, call)
  const filters = parseFilters(parameter(call, 'filters'), PRUNE_FILTERS)
  const [until] = filters.get('until') ?? []
  const options = { filters, untilMs: until === undefined ? undefined : parsePruneTime(until, server.clock.wallMs()) }
  const separator = call.search === '' ? '?' : '&'
  const forwarded = `${PRUNED_HERE}=${encodeURIComponent(own.map(String).join(','))}`
  await server.onLeader(
    call,
    async (leader) => {
      const ids = leader.view.list('network').map(({ id }) => id)
      const stopped = await stoppedAttachments(server, leader.view, ids)
      const pruned = [...(await pruneNetworks(controlOf(server, leader, call), { ...options, stopped })), ...own]
      sendJson(call, 200, { NetworksDeleted: pruned.length === 0 ? null : pruned })
    },
    `/networks/prune${call.search}${separator}${forwarded}`,
  )
}

/** Releases the attachments of removed containers, because a network with attachments cannot be removed. */
async function releaseAttachments(server: Server, call: Call): Promise<void> {
  if (!call.forwarded && call.rights.role === 'admin') await server.cluster.attachments()?.tidy()
}

async function remove(server: Server, call: Call): Promise<void> {
  const state = await managerState(server, call)
  // A forwarded request names the network by its full id. The leader finds that id in the store, and so need not ask its own engine.
  const known = state?.view.get('network', call.id)
  const found = known === undefined ? await resolve(server, call, call.id, '') : undefined
  const id = (known ?? found?.cluster)?.id ?? call.removal.id
  if (id === undefined) {
    if (call.forwarded) throw managerRefusal('NOT_FOUND', `network ${call.id} not found`)
    if (found?.local !== undefined && networkPartOf(found.local) !== undefined) requireManager(call.state())
    if (HIDDEN_NETWORKS.has(call.id) || call.rights.role !== 'admin') throw noSuchNetwork(call.id)
    await passThrough(server.engine, call.request, call.response, call.body)
    return
  }
  requireManager(call.state())
  await releaseAttachments(server, call)
  await server.onLeader(
    call,
    async (leader) => {
      // Only admins may remove a network that stopped plain containers still use, because only admins manage plain containers.
      const stopped = call.rights.role === 'admin' ? await stoppedAttachments(server, leader.view, [id]) : undefined
      await removeNetwork(controlOf(server, leader, call), id, stopped)
      sendEmpty(call, 204)
    },
    `/networks/${id}`,
  )
}
