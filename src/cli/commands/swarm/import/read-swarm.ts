// Reads a running Swarm through its API, without changing it.

import type {
  InfoJson,
  NetworkJson,
  NodeJson,
  SecretJson,
  ServiceJson,
  SwarmJson,
  TaskJson,
} from '../../../../api/responses/docker-json.ts'
import { PROXY_SERVICE } from '../../../../api/routes/route.ts'
import type { ConfigSpec, NodeSpec, SecretSpec, ServiceSpec } from '../../../../api/spec.ts'
import type { WantedNetwork } from '../../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../../api/volumes/json.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { type ApiClient, DaemonError, orUndefined } from '../../../docker/client.ts'
import { CLUSTER_VIEW, MISSING_HEADER, NODE_LABEL } from '../../../docker/cluster-view.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { SwarmFile, SwarmSettings } from './swarm-file.ts'

/** The option with a network's VXLAN ids. Each Swarm chooses them itself, so they are not copied to another cluster. */
const OWN_OPTION = 'com.docker.network.driver.overlay.vxlanid_list'

export interface SwarmReading {
  readonly file: Omit<SwarmFile, 'sealed' | 'places'>
  /** The ids of the secrets, by name. */
  readonly secretIds: ReadonlyMap<string, string>
  readonly services: readonly ServiceJson[]
  readonly nodes: readonly NodeJson[]
  /** This daemon's node, on which a temporary task can run. */
  readonly node: NodeJson | undefined
  /** Texts for the user about settings that are missing from `file` or may change. */
  readonly notes: readonly string[]
}

/** @throws {CliError} if the daemon is not a manager */
export async function readSwarm(client: ApiClient): Promise<SwarmReading> {
  const info = await client.json<InfoJson>('GET', '/info')
  if (!info.Swarm?.ControlAvailable) throw new CliError(noManager(info.Swarm?.LocalNodeState))
  const { Spec, DefaultAddrPool, SubnetSize, DataPathPort } = await client.json<SwarmJson & SwarmSettings>(
    'GET',
    '/swarm',
  )
  const nodes = await client.json<readonly NodeJson[]>('GET', '/nodes')
  const networks = await client.json<readonly (NetworkJson & WantedNetwork)[]>('GET', '/networks')
  const secrets = await client.json<readonly SecretJson[]>('GET', '/secrets')
  const configs = await client.json<readonly SecretJson[]>('GET', '/configs')
  const all = await client.json<readonly ServiceJson[]>('GET', '/services')
  // The proxy's service is not imported: each cluster creates its own, and an imported copy would occupy its name and ports.
  const services = all.filter(({ Spec }) => Spec.Name !== PROXY_SERVICE)
  const networkNames = await namesOf(client, networks, services)
  const byHost = groupBy(nodes, ({ Description }) => Description?.Hostname ?? '')
  const configNames = new Map(configs.map(({ ID, Spec: { Name = '' } }) => [ID, Name]))
  return {
    file: {
      swarm: { Spec, ...given({ DefaultAddrPool, SubnetSize, DataPathPort }) },
      nodes: new Map(
        [...byHost].flatMap(([host, [node, ...others]]) =>
          node && others.length === 0 ? [[host, withoutName(node.Spec) as NodeSpec]] : [],
        ),
      ),
      networks: new Map(
        networks
          .filter(({ Scope, Ingress }) => Scope === 'swarm' && !Ingress)
          .map((each) => [each.Name, network(each)]),
      ),
      secrets: named<SecretSpec>(secrets),
      configs: named<ConfigSpec>(configs),
      services: new Map(
        services.map(({ Spec }) => [Spec.Name ?? '', byName(withoutName(Spec), networkNames, configNames)]),
      ),
    },
    secretIds: new Map(secrets.map(({ ID, Spec: { Name = '' } }) => [Name, ID])),
    services,
    nodes,
    node: nodes.find(({ ID }) => ID === info.Swarm?.NodeID),
    notes: [
      ...[...byHost]
        .filter(([, group]) => group.length > 1)
        .map(([host, { length }]) => `${length} nodes are called ${host}: their labels and roles are left out`),
      ...services.flatMap(chosenPorts),
      ...(services.length < all.length
        ? [`the service ${PROXY_SERVICE} is left out: each cluster creates its own`]
        : []),
    ],
  }
}

function noManager(state: string | undefined): string {
  if (state === 'locked') return 'the Swarm is locked: unlock it first ("docker swarm unlock")'
  if (state === 'active') return 'this node is a worker: import the Swarm on one of its managers'
  return 'this Docker Engine is in no Swarm. Run this on a manager of the Swarm that is to be imported, or name it with -H'
}

const given = <T extends object>(fields: T): Partial<T> =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined && value !== null)) as Partial<T>

function withoutName<T extends { readonly Name?: string }>({ Name: _name, ...rest }: T): Omit<T, 'Name'> {
  return rest
}

const named = <T extends SecretSpec>(objects: readonly SecretJson[]): ReadonlyMap<string, Omit<T, 'Name'>> =>
  new Map(objects.map(({ Spec }) => [Spec.Name ?? '', withoutName(Spec as T)]))

/** The settings that a user can give when creating the network. Fields that the Swarm has added are left out. */
function network(all: NetworkJson & WantedNetwork): Omit<WantedNetwork, 'Name'> {
  const { Id, Name, Created, Scope, Ingress, Containers, Services, Peers, Status, Options, ...rest } =
    all as typeof all & Readonly<Record<'Containers' | 'Services' | 'Peers' | 'Status', unknown>>
  const options = Object.entries(Options ?? {}).filter(([name]) => name !== OWN_OPTION)
  return { ...rest, ...(options.length > 0 ? { Options: Object.fromEntries(options) } : {}) } as typeof rest
}

/**
 * The names of the networks, by id. Services can also use networks that the listing does not contain, such as the host
 * network.
 */
async function namesOf(
  client: ApiClient,
  networks: readonly NetworkJson[],
  services: readonly ServiceJson[],
): Promise<ReadonlyMap<string, string>> {
  const names = new Map(networks.map(({ Id, Name }) => [Id, Name]))
  for (const { Spec } of services) {
    for (const { Target = '' } of [...(Spec.TaskTemplate?.Networks ?? []), ...(Spec.Networks ?? [])]) {
      if (names.has(Target)) continue
      const found = await orUndefined(client.json<NetworkJson>('GET', `/networks/${encodeURIComponent(Target)}`))
      names.set(Target, found?.Name ?? Target)
    }
  }
  return names
}

/** Replaces the ids of networks, secrets and configs by names, because each cluster has other ids. */
function byName(
  spec: ServiceSpec,
  networks: ReadonlyMap<string, string>,
  configs: ReadonlyMap<string, string>,
): ServiceSpec {
  const onNetworks = <T extends { readonly Networks?: ServiceSpec['Networks'] }>(part: T): T =>
    part.Networks
      ? { ...part, Networks: part.Networks.map((each) => ({ ...each, Target: networks.get(each.Target ?? '') ?? '' })) }
      : part
  const template = spec.TaskTemplate
  const container = template?.ContainerSpec
  if (!template || !container) return onNetworks(spec)
  const { Secrets, Configs, Privileges } = container
  const credentials = Privileges?.CredentialSpec
  return {
    ...onNetworks(spec),
    TaskTemplate: {
      ...onNetworks(template),
      ContainerSpec: {
        ...container,
        ...(Secrets ? { Secrets: Secrets.map(({ SecretID: _id, ...rest }) => rest) } : {}),
        ...(Configs ? { Configs: Configs.map(({ ConfigID: _id, ...rest }) => rest) } : {}),
        ...(credentials?.Config
          ? {
              Privileges: {
                ...Privileges,
                CredentialSpec: { ...credentials, Config: configs.get(credentials.Config) ?? '' },
              },
            }
          : {}),
      },
    },
  }
}

/** Notes about published ports that the Swarm has chosen, because another cluster may choose others. */
function chosenPorts({ Spec, Endpoint }: ServiceJson): readonly string[] {
  return (Spec.EndpointSpec?.Ports ?? [])
    .filter(({ PublishedPort, PublishMode }) => !PublishedPort && PublishMode !== 'host')
    .map(({ TargetPort, Protocol = 'tcp' }) => {
      const now = Endpoint?.Ports?.find((port) => port.TargetPort === TargetPort && port.Protocol === Protocol)
      return `service ${Spec.Name}: port ${TargetPort}/${Protocol} is at ${now?.PublishedPort ?? 'a port'} by the Swarm's own choice, and may get another one: to keep it, write "PublishedPort: ${now?.PublishedPort ?? 'PORT'}" into the file`
    })
}

/** The volumes of all nodes; undefined on a Docker Engine. */
export function volumeRecords(client: ApiClient): Promise<readonly VolumeJson[] | undefined> {
  return orUndefined(client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes'))
}

/** The names of the volumes on the daemon's own node. */
export async function ownVolumes(client: ApiClient): Promise<ReadonlySet<string>> {
  type Listing = { readonly Volumes: readonly { readonly Name: string }[] | null }
  const listing = await orUndefined(client.json<Listing>('GET', '/volumes'))
  return new Set((listing?.Volumes ?? []).map(({ Name }) => Name))
}

interface Container {
  readonly Id: string
  readonly Names?: readonly string[]
  readonly Labels?: Readonly<Record<string, string>> | null
  readonly NetworkSettings?: { readonly Networks?: Readonly<Record<string, unknown>> | null } | null
}

/** An attachment task. Docker's Swarm has one for each of its networks that a running plain container uses. */
interface Attachment extends Pick<TaskJson, 'NodeID'> {
  readonly Spec?: { readonly NetworkAttachmentSpec?: { readonly ContainerID?: string } }
  readonly NetworksAttachments?: readonly { readonly Network?: { readonly Spec?: { readonly Name?: string } } }[]
}

const TASK_LABEL = 'com.docker.swarm.task.id'

/**
 * Names the containers that belong to no service and use a network of the Swarm. They lose that network when their node leaves, and an
 * import does not connect them again. Returns one note for each container and network. swarmd lists the containers of all nodes. A Docker
 * Engine lists only its own, and knows the ids of the running ones on other nodes.
 * @param own the daemon's node
 */
export async function plainContainerNotes(
  client: ApiClient,
  networks: SwarmFile['networks'],
  nodes: readonly NodeJson[],
  own: NodeJson | undefined,
): Promise<readonly string[]> {
  if (![...networks.values()].some(({ Attachable }) => Attachable)) return []
  const { containers, problem } = await listContainers(client)
  const attachments = await client.json<readonly Attachment[]>('GET', '/tasks', {
    filters: { runtime: { attachment: true } },
  })
  const notes = (container: string, host: string | undefined, names: readonly string[]) =>
    names
      .filter((name) => networks.has(name))
      .map(
        (name) =>
          `container ${container} on node ${host} belongs to no service and will lose the network ${name}: create it again in the new cluster`,
      )
  const listed = containers
    .filter(({ Labels }) => Labels?.[TASK_LABEL] === undefined)
    .flatMap(({ Id, Names, Labels, NetworkSettings }) =>
      notes(
        Names?.[0]?.split('/').at(-1) ?? Id.slice(0, 12),
        Labels?.[NODE_LABEL] ?? own?.Description?.Hostname,
        Object.keys(NetworkSettings?.Networks ?? {}),
      ),
    )
  const elsewhere = attachments.flatMap(({ NodeID, Spec, NetworksAttachments = [] }) => {
    const id = Spec?.NetworkAttachmentSpec?.ContainerID
    if (!id || containers.some(({ Id }) => Id === id)) return []
    const host = nodes.find(({ ID }) => ID === NodeID)?.Description?.Hostname ?? NodeID
    const names = NetworksAttachments.map(({ Network }) => Network?.Spec?.Name ?? '')
    return notes(id.slice(0, 12), host, names)
  })
  return [
    ...[...listed, ...elsewhere].toSorted(),
    ...(problem ? [`the list of plain containers that will lose their networks is incomplete: ${problem}`] : []),
  ]
}

/** Lists the containers. A failure is returned as `problem` and not thrown, because a silent node must not prevent saving the Swarm. */
async function listContainers(
  client: ApiClient,
): Promise<{ readonly containers: readonly Container[]; readonly problem: string }> {
  try {
    const response = await client.stream('GET', '/containers/json', { headers: CLUSTER_VIEW, query: { all: '1' } })
    const containers = JSON.parse(Buffer.concat(await response.toArray()).toString()) as readonly Container[]
    const silent = response.headers[MISSING_HEADER]
    return { containers, problem: silent ? `no answer from ${silent}` : '' }
  } catch (error) {
    if (error instanceof DaemonError) return { containers: [], problem: error.message }
    throw error
  }
}
