// Connects plain containers, which belong to no service, to cluster networks: `docker run --network`, `docker create` and `docker network
// connect`. The managers allocate the addresses, swarmd creates the networks on this node's engine, and then the engine gets the request
// with these addresses and networks.

import { tryJson } from '../../../lib/encoding/try-json.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import { randomName } from '../../../manager/control/services/random-name.ts'
import { restoreOwnName } from '../../../overlay/driver/own-name.ts'
import { DNS_ADDRESS } from '../../../overlay/records/data-plane-config.ts'
import { fallbackDnsEntries, NAME_SERVER_LABEL } from '../../../overlay/records/driver-options.ts'
import { START_MS } from '../../../worker/docker/attachments-in-use.ts'
import { unlessRefused } from '../../../worker/docker/docker-over.ts'
import { clusterNameOf } from '../../../worker/docker/part-names.ts'
import type { EndpointSettings } from '../../../worker/docker/task-networks.ts'
import type { Attached } from '../../../worker/network/attachments.ts'
import type { EngineAnswer } from '../../engine/engine.ts'
import { asList, asObject, asText, type JsonObject } from '../../engine/engine-json.ts'
import { type NetworkPart, networkPartOf, noSuchNetwork } from '../../engine/network-parts.ts'
import type { AttachmentAccess, NetworkAccess } from '../cluster-access.ts'
import { type Call, sendEmpty, sendJsonText, sendText } from '../http/call.ts'
import { nodeRoute, type Route } from '../http/router.ts'
import type { ServerContext } from '../server-context.ts'
import { ContainerEgress, publishesOnHost } from './container-egress.ts'
import { findPart } from './find-part.ts'
import { passThrough } from './pass-through.ts'
import { withClusterSocket } from './plain-socket.ts'
import { SpareNameServers } from './spare-name-servers.ts'

type Server = ServerContext<NetworkAccess>

export function plainContainerRoutes(server: Server): readonly Route[] {
  const egress = new ContainerEgress(server)
  const spares = new SpareNameServers(server)
  return [
    nodeRoute('POST', '/containers/create', { action: 'administer', object: 'container' }, (call) =>
      create(server, spares, call),
    ),
    nodeRoute('POST', '/networks/{id}/connect', { action: 'administer', object: 'network' }, (call) =>
      connect(server, egress, call),
    ),
    nodeRoute('POST', '/networks/{id}/disconnect', { action: 'administer', object: 'network' }, (call) =>
      disconnect(server, egress, call),
    ),
    nodeRoute('POST', '/containers/{id}/start', { action: 'administer', object: 'container' }, (call) =>
      start(server, egress, call),
    ),
    nodeRoute('POST', '/containers/{id}/restart', { action: 'administer', object: 'container' }, (call) =>
      start(server, egress, call),
    ),
  ]
}

const NOT_USER_DEFINED: ReadonlySet<string> = new Set(['', 'default', 'bridge', 'host', 'none'])
const ENGINES_OWN: ReadonlySet<string> = new Set(['bridge', 'host', 'none'])
const NAME_ATTEMPTS = 5
/** From this API version (Engine 28) on, the engine starts a container's program only after swarmd-net has taken over 127.0.0.11. */
const WAITS_FOR_RESOLVER_MINOR = 48

function isUserDefined(mode: string): boolean {
  return !NOT_USER_DEFINED.has(mode) && !mode.startsWith('container:')
}

async function create(server: Server, spares: SpareNameServers, call: Call): Promise<void> {
  const attachments = server.cluster.attachments()
  const sent = asObject(tryJson(call.body.toString('utf8')))
  const body = await withClusterSocket(sent, server.plainSocket)
  const host = asObject(body.HostConfig)
  const mode = asText(host.NetworkMode)
  const endpoints = asObject(asObject(body.NetworkingConfig).EndpointsConfig)
  const asked = [...new Set([mode, ...Object.keys(endpoints)])].filter(isUserDefined)
  const found = attachments && !mode.startsWith('container:') ? await sorted(server, asked) : { cluster: [], own: [] }
  const given = asText(call.query.get('name'))
  const name = given || randomName(server.random, () => false)
  const hostname = asText(body.Hostname)
  const who = { containerName: name, hostname, endpoints }
  const granted = attachments ? await attachAll(server, attachments, found.cluster, who) : []
  if (attachments === undefined || granted.length === 0) {
    if (body === sent) return passThrough(server.engine, call.request, call.response, call.body)
    passOn(call, await createNamed(server, call, { body, name, isChosen: given === '' }))
    return
  }
  await withAttachments(attachments, granted, async () => {
    const own = [...found.own, ...(ENGINES_OWN.has(mode) ? [mode] : [])]
    const networks = await attachments.lease(holderOf(granted), networkNeedsOf(granted, { endpoints, host, own }))
    const settings = new Map(
      networks.endpoints.map(([network, ours]) => [network, merged(userSettings(granted, endpoints, network), ours)]),
    )
    const [anyPart = ''] = settings.keys()
    const modePart = [...settings.keys()].find((part) => grantedAs(granted, part)?.term === mode)
    const first = modePart ?? (settings.has(mode) ? mode : anyPart)
    // swarmd's name server goes into the container's `Dns` list only if the container's first queries need it, because the list can never
    // change and that server is unreachable outside the cluster's networks. The user's servers follow it in the list, or else the engine's
    // defaults.
    const needsOurs = own.length === 0 && (await server.engine.limits()).newestMinor < WAITS_FOR_RESOLVER_MINOR
    const users = asList(host.Dns)
    const later = needsOurs && users.length === 0 ? fallbackDnsEntries(await spares.current()) : users
    const ours = needsOurs ? networks.nameServer : undefined
    const rewritten = {
      ...body,
      ...(ours && ours !== DNS_ADDRESS && { Labels: { ...asObject(body.Labels), [NAME_SERVER_LABEL]: ours } }),
      HostConfig: {
        ...host,
        ...(ours && { Dns: [ours, ...later] }),
        NetworkMode: first,
      },
      NetworkingConfig: { EndpointsConfig: { [first]: settings.get(first) ?? {} } },
    }
    const answer = await createNamed(server, call, { body: rewritten, name, isChosen: given === '' })
    const id = asText(asObject(tryJson(answer.body)).Id)
    for (const [network, value] of settings) {
      if (network === first || answer.status !== 201) continue
      const connected = await connectTo(server, network, { Container: id, EndpointConfig: value })
      if (connected.status === 200) continue
      await server.engine.docker().getContainer(id).remove({ force: true, v: true }).catch(unlessRefused)
      return passOn(call, connected)
    }
    return passOn(call, answer)
  })
}

/** Creates the container. If swarmd chose its name and another container already has that name, tries another one. */
async function createNamed(
  server: Server,
  call: Call,
  request: { readonly body: JsonObject; readonly name: string; readonly isChosen: boolean },
): Promise<EngineAnswer> {
  const path = await server.engine.versionedPath(call.version, '/containers/create')
  for (let attempt = 1, { name } = request; ; attempt++) {
    const query = new URLSearchParams(call.query)
    query.set('name', name)
    const answer = await server.engine.post(`${path}?${query.toString()}`, request.body)
    if (answer.status !== 409 || !request.isChosen || attempt === NAME_ATTEMPTS) return answer
    name = randomName(server.random, () => false) + server.random.below(1_000_000)
  }
}

async function connect(server: Server, egress: ContainerEgress, call: Call): Promise<void> {
  const answer = await connectToCluster(server, egress, call.id, asObject(tryJson(call.body.toString('utf8'))))
  if (answer) passOn(call, answer)
  else await passThrough(server.engine, call.request, call.response, call.body)
}

/** Starts a container. If it has left all networks, the engine uses the one it was created with, so it first gets an address there. */
async function start(server: Server, egress: ContainerEgress, call: Call): Promise<void> {
  const attachments = server.cluster.attachments()
  const container = attachments && (await inspectContainer(server, call.id))
  if (asObject(container?.State).Running === false) await attachments?.prepareStart(asText(container?.Id))
  const mode = asText(asObject(container?.HostConfig).NetworkMode)
  const willStart = asObject(container?.State).Running !== true || call.request.url?.split('?')[0]?.endsWith('/restart')
  const isAlone = Object.keys(asObject(asObject(container?.NetworkSettings).Networks)).length === 0
  const rejoins = willStart && isAlone && isUserDefined(mode)
  const answer = rejoins ? await connectToCluster(server, egress, mode, { Container: call.id }) : undefined
  if (answer && answer.status !== 200) passOn(call, answer)
  else await passThrough(server.engine, call.request, call.response, call.body)
  // `prepareStart` has registered the container's DNS names. A failed start causes no engine event, so `tidy` must remove them.
  if (call.response.statusCode < 400) return
  void attachments?.tidy()
  server.clock.setTimer(START_MS, () => void server.cluster.attachments()?.tidy())
}

/**
 * Connects a container to the cluster network `term`. Returns undefined if the cluster has no such network, or the engine has no such
 * container.
 */
async function connectToCluster(
  server: Server,
  egress: ContainerEgress,
  term: string,
  body: JsonObject,
): Promise<EngineAnswer | undefined> {
  const attachments = server.cluster.attachments()
  const found = attachments ? await sorted(server, [term]) : { cluster: [], own: [] }
  const container = found.cluster.length > 0 ? await inspectContainer(server, asText(body.Container)) : undefined
  const endpoints = { [term]: body.EndpointConfig }
  const containerName = asText(container?.Name).replace(/^\//, '')
  const attachedTo = asObject(asObject(container?.NetworkSettings).Networks)
  const name = found.cluster[0]?.part?.name ?? ''
  if (asText(asObject(attachedTo[name]).EndpointID) !== '')
    throw new CodedError('CONFLICT', `${containerName} is already attached to network ${name}`)
  const hostname = asText(asObject(container?.Config).Hostname)
  const who = { containerName, hostname, endpoints }
  const granted = attachments && container ? await attachAll(server, attachments, found.cluster, who) : []
  const [first] = granted
  if (attachments === undefined || first === undefined) return undefined
  let answer: EngineAnswer | undefined
  await withAttachments(attachments, granted, async () => {
    // `bridge` is a placeholder for the container's existing networks. It keeps `lease` from adding the egress network, which is left to
    // ContainerEgress.
    const own = ['bridge']
    const networks = await attachments.lease(holderOf(granted), networkNeedsOf(granted, { endpoints, host: {}, own }))
    const [network = '', ours = {}] = networks.endpoints[0] ?? []
    const EndpointConfig = merged(userSettings(granted, endpoints, network), ours)
    // Connecting a stopped container again must replace its old settings for the network. The engine does that only for networks of its own
    // Swarm mode, so the container is disconnected first.
    const path = await server.engine.versionedUrl(`/networks/${encodeURIComponent(network)}/disconnect`)
    const leave = () => server.engine.post(path, { Container: body.Container })
    if (attachedTo[network] !== undefined && asObject(container?.State).Running !== true) await leave()
    answer = await connectTo(server, network, { ...body, EndpointConfig })
    if (answer.status !== 200) return false
    let isWhole = false
    try {
      answer = (await egress.settle(attachments, asText(container?.Id), first.attached.network)) ?? answer
      isWhole = answer.status === 200
    } finally {
      if (!isWhole) await leave()
    }
    return isWhole
  })
  // The engine sends no event if the container is not running, so `tidy` must remove the container's DNS names.
  if (asObject(container?.State).Running !== true) void attachments.tidy()
  return answer
}

async function disconnect(server: Server, egress: ContainerEgress, call: Call): Promise<void> {
  const local = (await localNetwork(server, call.id)) ?? {}
  const part = networkPartOf(local) ?? (local.Id === undefined ? await findPart(server, call.id) : undefined)
  if (part?.hidden) throw noSuchNetwork(call.id)
  const attachments = server.cluster.attachments()
  if (part === undefined && (attachments === undefined || local.Id === undefined)) {
    await passThrough(server.engine, call.request, call.response, call.body)
    return
  }
  const body = asObject(tryJson(call.body.toString('utf8')))
  const network = part?.engineId ?? encodeURIComponent(call.id)
  const answer = await server.engine.post(
    await server.engine.versionedPath(call.version, `/networks/${network}/disconnect`),
    body,
  )
  const container = answer.status === 200 ? await inspectContainer(server, asText(body.Container)) : undefined
  const refusal = container && attachments && (await egress.settle(attachments, asText(container.Id)))
  if (container && part) await keepOwnName(server, container)
  passOn(call, refusal ?? answer)
}

async function keepOwnName(server: Server, container: JsonObject): Promise<void> {
  const endpoints = Object.values(asObject(asObject(container.NetworkSettings).Networks)).map(asObject)
  const parts = await server.parts.of(endpoints.map(({ NetworkID }) => asText(NetworkID)))
  const addresses = endpoints
    .filter(({ NetworkID }) => !parts.get(asText(NetworkID))?.hidden)
    .flatMap(({ IPAddress, GlobalIPv6Address }) => [asText(IPAddress), asText(GlobalIPv6Address)].filter(Boolean))
  await restoreOwnName(container, addresses)
}

interface Granted {
  /** the network as the user named it */
  readonly term: string
  readonly attached: Attached
}

interface ClusterNetwork {
  readonly term: string
  /** name or id in the cluster */
  readonly network: string
  /** the engine's local network for this cluster network, or for an earlier one with the same name; undefined if the engine has neither */
  readonly part: NetworkPart | undefined
}

/** Divides the names into networks that may belong to the cluster (`cluster`) and networks that only the engine has (`own`). */
async function sorted(server: Server, names: readonly string[]) {
  const cluster: ClusterNetwork[] = []
  const own: string[] = []
  for (const term of names) {
    const local = await localNetwork(server, term)
    const part = local && networkPartOf(local)
    if (part?.hidden) throw noSuchNetwork(term)
    // If the user gave a name, the managers get that name, because the engine's network may be left over from a removed cluster network of
    // the same name. If the user gave the engine's id of the network, the managers get the cluster's id.
    const network = part === undefined || part.name === term ? term : part.clusterId
    if (local === undefined || part !== undefined) cluster.push({ term, network, part })
    else own.push(term)
  }
  return { cluster, own }
}

/**
 * Attaches the container to all networks or, after an error, to none. If the cluster does not know one of the networks, returns an empty
 * list: the caller then passes the request to the engine, which reports that the network does not exist.
 */
async function attachAll(
  server: Server,
  attachments: AttachmentAccess,
  networks: readonly ClusterNetwork[],
  who: { readonly containerName: string; readonly hostname: string; readonly endpoints: JsonObject },
): Promise<readonly Granted[]> {
  const { containerName, hostname, endpoints } = who
  const granted: Granted[] = []
  try {
    for (const { term, network } of networks) {
      const settings = asObject(endpoints[term])
      const { IPv4Address, IPv6Address } = asObject(settings.IPAMConfig)
      const addresses = [asText(IPv4Address), asText(IPv6Address)].filter((address) => address !== '')
      // The container that last had the requested address may have just been removed, so unused attachments are released first.
      if (addresses.length > 0) await attachments.tidy()
      const named = [...asList(settings.Aliases).map(asText), hostname]
      const aliases = [...new Set(named)].filter((alias) => alias !== '' && alias !== containerName)
      granted.push({ term, attached: await attachments.attach({ network, containerName, aliases, addresses }) })
    }
    return granted
  } catch (error) {
    for (const { attached } of granted) await attachments.detach(attached.attachmentId)
    if (errorCode(error) !== 'NO_SUCH_OBJECT') throw error
    // One of these networks no longer exists in the cluster, but the engine may still have its local network for it. The local networks are
    // removed, so that the engine reports that the network does not exist.
    for (const { part } of networks) if (part !== undefined) await server.parts.remove(part)
    return []
  }
}

/** Runs `work`, then releases the attachments, unless `work` returns true to say that the container now uses them. */
async function withAttachments(
  attachments: AttachmentAccess,
  granted: readonly Granted[],
  work: () => Promise<boolean>,
): Promise<void> {
  let isUsed = false
  try {
    isUsed = await work()
  } catch (error) {
    throw errorCode(error) === 'TASK_FAILED' && error instanceof Error
      ? new CodedError('FORBIDDEN', error.message, { cause: error })
      : error
  } finally {
    attachments.release(holderOf(granted))
    for (const { attached } of granted) {
      if (isUsed) attachments.settled(attached.attachmentId)
      else await attachments.detach(attached.attachmentId)
    }
  }
}

function holderOf(granted: readonly Granted[]): string {
  return granted.map(({ attached }) => attached.attachmentId).join()
}

function networkNeedsOf(
  granted: readonly Granted[],
  {
    endpoints,
    host,
    own,
  }: { readonly endpoints: JsonObject; readonly host: JsonObject; readonly own: readonly string[] },
) {
  return {
    attachments: granted.map(({ term, attached }) => ({
      networkId: attached.network.id,
      addresses: attached.addresses,
      aliases: asList(asObject(endpoints[term]).Aliases).map(asText),
    })),
    networks: new Map(granted.map(({ attached }) => [attached.network.id, attached.network])),
    others: own,
    publishesOnHost: publishesOnHost(host),
    nameServers: asList(host.Dns).map(asText),
  }
}

/**
 * The user's endpoint settings for a network.
 * @param network the engine's name of the network
 */
function userSettings(granted: readonly Granted[], endpoints: JsonObject, network: string): JsonObject {
  return asObject(endpoints[grantedAs(granted, network)?.term ?? network])
}

/**
 * Finds the attachment to a network.
 * @param part the name of the engine's local network for the cluster network
 */
function grantedAs(granted: readonly Granted[], part: string): Granted | undefined {
  return granted.find(({ attached: { network } }) => network.spec.Name === clusterNameOf(part, network.id))
}

function merged(users: JsonObject, ours: EndpointSettings): JsonObject {
  return {
    ...users,
    ...ours,
    ...(ours.IPAMConfig && { IPAMConfig: { ...asObject(users.IPAMConfig), ...ours.IPAMConfig } }),
    ...(ours.DriverOpts && { DriverOpts: { ...asObject(users.DriverOpts), ...ours.DriverOpts } }),
  }
}

async function connectTo(server: Server, network: string, body: JsonObject): Promise<EngineAnswer> {
  const path = await server.engine.versionedUrl(`/networks/${encodeURIComponent(network)}/connect`)
  return server.engine.post(path, body)
}

/** Sends the engine's answer to the client. @returns whether the engine has executed the request */
function passOn(call: Call, { status, body }: EngineAnswer): boolean {
  if (status === 201) sendJsonText(call, status, body.trim())
  else if (status === 200) sendEmpty(call, status)
  else sendText(call, status, 'application/json', body)
  return status < 300
}

async function localNetwork(server: Server, term: string): Promise<JsonObject | undefined> {
  const found = await server.engine.docker().getNetwork(encodeURIComponent(term)).inspect().catch(unlessRefused)
  return found && asObject(found)
}

async function inspectContainer(server: Server, term: string): Promise<JsonObject | undefined> {
  const found = await server.engine.docker().getContainer(encodeURIComponent(term)).inspect().catch(unlessRefused)
  return found && asObject(found)
}
