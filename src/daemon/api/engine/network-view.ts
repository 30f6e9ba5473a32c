// Rewrites the engine's containers, networks and events as Docker would show them in a swarm: cluster networks get their cluster id and
// driver, and internal networks and swarmd's own settings are left out.

import { addressesHere } from '../../../api/networks/publish-addresses.ts'
import { parseAddress } from '../../../lib/ip/cidr.ts'
import { EGRESS_LINK_PREFIX, LINK_NAME_KEY } from '../../../overlay/driver/link-name.ts'
import { DNS_ADDRESS } from '../../../overlay/records/data-plane-config.ts'
import type { HostModePort } from '../../../overlay/records/desired-state.ts'
import {
  EGRESS_NETWORK_NAME,
  ENDPOINT_DNS_KEY,
  ENDPOINT_OTHERS_KEY,
  ENDPOINT_PORTS_KEY,
  ENDPOINT_REPLIES_KEY,
  ENDPOINT_SIBLINGS_KEY,
  NAME_SERVER_LABEL,
  NETWORK_VNI_KEY,
  NO_ENGINE_RESOLVER,
  OUR_DRIVER,
  PORTS_NETWORK_NAME,
  portsOf,
  upstreamsOf,
  usersServers,
} from '../../../overlay/records/driver-options.ts'
import { hostAddresses } from '../../../overlay/report/host-facts.ts'
import { NETWORK_COUNT_LABEL, TASK_ID_LABEL } from '../../../worker/docker/container-body.ts'
import { asList, asObject, asText, type JsonObject } from '../../engine/engine-json.ts'
import type { NetworkPart } from '../../engine/network-parts.ts'

const HIDDEN_NAMES: ReadonlySet<string> = new Set([EGRESS_NETWORK_NAME, PORTS_NETWORK_NAME])
const HIDDEN_LABELS: readonly string[] = [NETWORK_COUNT_LABEL, ENDPOINT_PORTS_KEY, NAME_SERVER_LABEL]
const VXLAN_OPTION = 'com.docker.network.driver.overlay.vxlanid_list'

export interface NetworkNames {
  /** the cluster network that each of the engine's networks stands for, by the engine's network id */
  readonly parts: ReadonlyMap<string, NetworkPart>
  /**
   * Returns the id of the cluster network with this name, or ''. Used for networks that `parts` lacks, because the
   * engine has already removed them.
   */
  readonly idOf: (name: string) => string
}

/**
 * The engine's ids of the networks that a container is on, or was on when it last ran. Accepts containers from /containers/json and from
 * /containers/{id}/json.
 */
export function networkIdsOf(container: JsonObject): readonly string[] {
  return Object.values(asObject(asObject(container.NetworkSettings).Networks))
    .map((settings) => asText(asObject(settings).NetworkID))
    .filter((id) => id !== '')
}

/** Rewrites a container from the engine for clients. @returns `container` itself if nothing changes */
export function shownContainer(container: JsonObject, names: NetworkNames): JsonObject {
  const networkSettings = asObject(container.NetworkSettings)
  const networks = Object.entries(asObject(networkSettings.Networks))
  const labels = asObject(container.Labels ?? asObject(container.Config).Labels)
  const taskId = asText(labels[TASK_ID_LABEL])
  const idOf = (name: string) => (taskId === '' ? '' : names.idOf(name))
  const shown = networks.flatMap(([name, settings]) => shownEndpoint(name, asObject(settings), { ...names, idOf }))
  const isChanged = shown.length < networks.length || shown.some(([, , changed]) => changed)
  const host = asObject(container.HostConfig)
  const hasOurServer = asList(host.Dns).includes(DNS_ADDRESS) || labels[NAME_SERVER_LABEL] !== undefined
  if (!isChanged && !hasOurServer && taskId === '') return container
  const isRunning = container.State === 'running' || asObject(container.State).Running === true
  const ports = isRunning ? portsOf(labels[ENDPOINT_PORTS_KEY]) : []
  const files = taskId === '' ? '/swarm/resolvers/' : `/task-files/${taskId}/`
  const visible = (mount: unknown) => !(asText(mount) || asText(asObject(mount).Source)).includes(files)
  const isCreatedOnCluster =
    hasOurServer ||
    networks.some(
      ([name, settings]) =>
        name === host.NetworkMode &&
        !names.parts.get(asText(asObject(settings).NetworkID))?.isNodeLocal &&
        shownEndpoint(name, asObject(settings), { ...names, idOf })[0]?.[2],
    )
  const modePart = names.parts.get(
    asText(asObject(asObject(networkSettings.Networks)[asText(host.NetworkMode)]).NetworkID),
  )
  const orNull = (list: readonly unknown[]) => (list.length > 0 || taskId === '' ? list : null)
  const isTask = taskId !== '' && networks.length > 0
  return {
    ...container,
    NetworkSettings: {
      ...networkSettings,
      Networks: Object.fromEntries(shown.map(([name, settings]) => [name, settings])),
      ...(networkSettings.Ports !== undefined && { Ports: withOwnPorts(asObject(networkSettings.Ports), ports) }),
    },
    ...(container.Ports !== undefined && { Ports: [...asList(container.Ports), ...ports.flatMap(listedPort)] }),
    ...(container.HostConfig !== undefined && {
      HostConfig: {
        ...host,
        ...(modePart && { NetworkMode: modePart.name }),
        ...(isTask && isChanged && { NetworkMode: 'default' }),
        // `Dns` shows only the user's name servers. The engine's list may begin with swarmd's name server; the user's servers then follow
        // it, or are stored in the driver options of one of the container's networks.
        ...(isCreatedOnCluster &&
          host.Dns !== undefined && { Dns: orNull(ownNameServers(networks, asList(host.Dns), labels)) }),
        ...(taskId !== '' && host.DnsOptions !== undefined && { DnsOptions: orNull(ownOptions(host.DnsOptions)) }),
        ...(taskId !== '' && host.PortBindings === null && { PortBindings: {} }),
        ...(taskId !== '' && host.Ulimits === null && { Ulimits: [] }),
        ...(host.Binds !== undefined && { Binds: shownBinds(host.Binds, visible) }),
        ...(host.Mounts !== undefined && { Mounts: asList(host.Mounts).filter(visible) }),
      },
    }),
    ...(container.Mounts !== undefined && { Mounts: asList(container.Mounts).filter(visible) }),
    ...(container.Labels !== undefined && { Labels: shownLabels(asObject(container.Labels)) }),
    ...(container.Config !== undefined && {
      Config: { ...asObject(container.Config), Labels: shownLabels(asObject(asObject(container.Config).Labels)) },
    }),
  }
}

function shownBinds(binds: unknown, visible: (bind: unknown) => boolean): readonly unknown[] | null {
  const shown = asList(binds).filter(visible)
  return shown.length > 0 ? shown : null
}

/** A port in the format of /containers/json. */
function listedPort({ protocol, published, target, addresses }: HostModePort): readonly JsonObject[] {
  return shownAddresses(addresses).map((IP) => ({ IP, PrivatePort: target, PublicPort: published, Type: protocol }))
}

/**
 * The addresses on which a port is published; 0.0.0.0 stands for all. A subnet or interface is shown as this node's addresses in it,
 * because docker 29 refuses the whole answer for anything but an address.
 */
function shownAddresses(wanted: readonly string[] = []): readonly string[] {
  if (wanted.length === 0) return ['0.0.0.0']
  return wanted.flatMap((one) => (parseAddress(one) ? [one] : addressesHere([one], hostAddresses())))
}

/** Adds host-mode ports in the format of an inspected container. */
function withOwnPorts(bindings: JsonObject, ports: readonly HostModePort[]): JsonObject {
  const targets = new Set(ports.map(({ protocol, target }) => `${target}/${protocol}`))
  const own = [...targets].map((key) => {
    const lead = ports.filter(({ protocol, target }) => `${target}/${protocol}` === key)
    const shown = lead.flatMap(({ published, addresses }) =>
      shownAddresses(addresses).map((HostIp) => ({ HostIp, HostPort: String(published) })),
    )
    return [key, shown] as const
  })
  return { ...bindings, ...Object.fromEntries(own) }
}

function ownOptions(options: unknown): readonly unknown[] {
  return asList(options).filter((option) => option !== NO_ENGINE_RESOLVER)
}

function ownNameServers(
  networks: readonly (readonly [string, unknown])[],
  engines: readonly unknown[],
  labels: JsonObject,
): readonly unknown[] {
  const options = networks.map(([, settings]) => asObject(asObject(settings).DriverOpts)[ENDPOINT_DNS_KEY])
  const option = options.find((one) => one !== undefined)
  const isMarked = engines[0] === DNS_ADDRESS || labels[NAME_SERVER_LABEL] !== undefined
  return option === undefined && isMarked ? usersServers(engines, labels) : upstreamsOf(option)
}

function shownEndpoint(
  name: string,
  settings: JsonObject,
  { parts, idOf }: NetworkNames,
): readonly (readonly [string, JsonObject, boolean])[] {
  const engineId = asText(settings.NetworkID)
  const part = parts.get(engineId)
  if (part?.hidden || HIDDEN_NAMES.has(name)) return []
  const NetworkID = part?.clusterId ?? idOf(name)
  if (NetworkID === '') return [[name, settings, false]]
  const {
    [ENDPOINT_DNS_KEY]: _dns,
    [ENDPOINT_OTHERS_KEY]: _others,
    [ENDPOINT_PORTS_KEY]: _ports,
    [ENDPOINT_REPLIES_KEY]: _replies,
    [ENDPOINT_SIBLINGS_KEY]: _siblings,
    ...rest
  } = asObject(settings.DriverOpts)
  const { [LINK_NAME_KEY]: linkName, ...unnamed } = rest
  const options = linkName === `${EGRESS_LINK_PREFIX}0` ? unnamed : rest
  const hasOnlyOurs = Object.keys(options).length === 0 && Object.keys(asObject(settings.DriverOpts)).length > 0
  const DriverOpts = settings.DriverOpts ? { DriverOpts: hasOnlyOurs ? null : options } : {}
  return [[part?.name ?? name, { ...settings, ...DriverOpts, NetworkID }, true]]
}

function shownLabels(labels: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(labels).filter(([key]) => !HIDDEN_LABELS.includes(key)))
}

/**
 * Shows the engine's local network for a cluster network (its "part") as if it were the cluster network itself. Workers use this, because
 * they know only what the engine knows.
 */
export function shownPart(local: JsonObject, part: NetworkPart): JsonObject {
  const options = asObject(local.Options)
  const named = { ...local, Name: part.name, Id: part.clusterId, Scope: 'swarm', Labels: {} }
  if (part.isNodeLocal) return named
  return {
    ...named,
    Driver: 'overlay',
    IPAM: { ...asObject(local.IPAM), Driver: 'default', Options: null },
    Ingress: part.name === 'ingress',
    Options: { [VXLAN_OPTION]: asText(options[NETWORK_VNI_KEY]) },
  }
}

/** The driver that clients see for a network that has this driver in the engine: swarmd's own driver is shown as `overlay`. */
export function shownDriver(driver: string): string {
  return OUR_DRIVER.test(driver) ? 'overlay' : driver
}

/** Rewrites an engine event; undefined means that clients do not see it. */
export function shownEvent(event: JsonObject, names: NetworkNames): JsonObject | undefined {
  const actor = asObject(event.Actor)
  const attributes = asObject(actor.Attributes)
  if (event.Type === 'container') {
    if (HIDDEN_LABELS.every((key) => attributes[key] === undefined)) return event
    return { ...event, Actor: { ...actor, Attributes: shownLabels(attributes) } }
  }
  if (event.Type !== 'network') return event
  const part = names.parts.get(asText(actor.ID))
  const name = asText(attributes.name)
  const isOurs = part !== undefined || OUR_DRIVER.test(asText(attributes.type))
  if (part?.hidden || HIDDEN_NAMES.has(name)) return undefined
  if (!isOurs) return event
  // event-hub.ts already reports when a cluster network is created or removed.
  if (event.Action === 'create' || event.Action === 'destroy') return undefined
  const ID = part?.clusterId ?? names.idOf(name)
  const Attributes = { ...attributes, ...(part && { name: part.name }), type: shownDriver(asText(attributes.type)) }
  return { ...event, Actor: { ...actor, ...(ID !== '' && { ID }), Attributes } }
}
