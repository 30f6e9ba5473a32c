// Finds the containers that share a network with a service under Compose, and no longer do when the service is in the cluster.

import { isSocketMount } from '../../../api/mounts/socket-checks.ts'
import type { Labels, ServiceSpec } from '../../../api/spec.ts'
import { COMPOSE_PROJECT_LABEL } from '../../../api/stacks/stack-plan.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { SWARMD_SOCKET } from '../../docker/address.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import { CLUSTER_VIEW, NODE_LABEL } from '../../docker/cluster-view.ts'
import { PROGRAM } from '../../line/program.ts'
import type { DesiredStack } from '../stack/desired-stack.ts'
import { type ComposeContainer, placeText } from './installation.ts'

interface Listed {
  readonly Names: readonly string[]
  readonly Labels?: Labels | null
  readonly NetworkSettings?: { readonly Networks?: Readonly<Record<string, { readonly NetworkID?: string }>> | null }
}

const NAMED_CONTAINERS = 5
/** Containers do not find each other by name there. */
const BUILT_IN = ['bridge', 'host', 'none']

/**
 * Names the running containers outside the project on the networks of these containers, such as a proxy.
 * @param local this machine's engine
 */
export async function neighbourWarnings(
  client: ApiClient,
  local: ApiClient | undefined,
  { stack, model }: { readonly stack: string; readonly model: ComposeModel },
  moving: readonly ComposeContainer[],
): Promise<readonly string[]> {
  if (moving.length === 0) return []
  const list = async <T>(engine: ApiClient | undefined, path: string, headers = {}): Promise<readonly T[]> =>
    (await engine?.json<readonly T[]>('GET', path, { headers }).catch(ignoreDaemonError)) ?? []
  const [onNodes, here, networks] = await Promise.all([
    list<Listed>(client, '/containers/json', CLUSTER_VIEW),
    list<Listed>(moving.some(({ node }) => node === '') ? local : undefined, '/containers/json'),
    list<{ readonly Id: string; readonly Scope: string }>(client, '/networks'),
  ])
  const ofCluster = new Set(networks.flatMap(({ Id, Scope }) => (Scope === 'swarm' ? Id : [])))
  const isJoined = ({ NetworkSettings }: Listed): boolean =>
    [...model.networks.values()].some(({ name = '' }) =>
      ofCluster.has(NetworkSettings?.Networks?.[name]?.NetworkID ?? ''),
    )
  const others = [...onNodes, ...here].filter((one) => one.Labels?.[COMPOSE_PROJECT_LABEL] !== stack && !isJoined(one))
  const names = new Set(moving.flatMap((one) => one.networks).filter((name) => !BUILT_IN.includes(name)))
  return [...names].sort().flatMap((network) => {
    const members = moving.filter((one) => one.networks.includes(network))
    const left = others.filter(({ Labels, NetworkSettings }) => {
      const id = NetworkSettings?.Networks?.[network]?.NetworkID
      return id && !ofCluster.has(id) && members.some(({ node }) => node === (Labels?.[NODE_LABEL] ?? ''))
    })
    if (left.length === 0) return []
    const services = [...new Set(members.map(({ service }) => service))].join(', ')
    const neighbours = left.map(({ Names: [name = ''] }) => name.slice(name.lastIndexOf('/') + 1)).sort()
    return printable(
      `WARNING: ${services} will lose ${someOf(neighbours, NAMED_CONTAINERS)}, because the network ${network} on ${placeText(members[0]!)} is not the cluster's. To keep them together, run \`${PROGRAM} network create -d overlay --attachable NAME\` with a new name, and give both sides that external network. Move the other side too: while it stays under Compose, only \`DOCKER_HOST=unix://${SWARMD_SOCKET} docker compose up -d --force-recreate\` can start it there`,
    )
  })
}

/** A program that only watches containers usually mounts the socket read-only. One that starts them has to name their network. */
export function siblingWarnings(
  { services, networks }: DesiredStack,
  current: readonly ServiceSpec[],
): readonly string[] {
  return services.flatMap(({ Spec: { Name, TaskTemplate: { ContainerSpec: container = {}, Networks = [] } = {} } }) => {
    const socket = container.Mounts?.find(isSocketMount)
    if (!socket || current.some((one) => one.Name === Name)) return []
    const isNamed = (network: string): boolean => container.Env?.some((text) => text.includes(network)) === true
    const closed = networks.own.flatMap(({ Name: network, Attachable }) =>
      !Attachable && (isNamed(network) || (!socket.ReadOnly && Networks.some(({ Target }) => Target === network)))
        ? network
        : [],
    )
    if (closed.length === 0) return []
    return `service ${Name} binds the Docker socket. Containers that it starts cannot join the network ${closed.join(', ')}. If they must, give that network \`attachable: true\` before the first up, or after \`${PROGRAM} down\``
  })
}
