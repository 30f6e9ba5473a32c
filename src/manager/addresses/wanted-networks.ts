// Finds the cluster networks that a service and its tasks use according to their specs.

import { isNodeLocal } from '../../api/networks/node-local-network.ts'
import { hasIngressMode } from '../../api/object-facts.ts'
import type { Network, Service, Task } from '../../api/objects.ts'
import type { EndpointSpec, NetworkAttachmentConfig } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'

export interface WantedNetwork {
  readonly networkId: string
  readonly aliases: readonly string[]
  readonly isNodeLocal?: true
}

/** Networks that every engine has. Specs refer to them by name, and to all other networks by id. */
export const PREDEFINED_NETWORKS = new Set(['host', 'none', 'bridge'])

function publishesIngress(spec: EndpointSpec | undefined): boolean {
  return (spec?.Ports ?? []).some(hasIngressMode)
}

export function wantedNetwork(view: StoreView, networkId: string, aliases: readonly string[]): WantedNetwork {
  return { networkId, aliases, ...(isNodeLocal(view.get('network', networkId)) && { isNodeLocal: true }) }
}

/**
 * The networks of a spec. If ports are published through the ingress network, that network comes first, as in Swarm.
 */
function wanted(
  view: StoreView,
  networks: readonly NetworkAttachmentConfig[],
  onIngress: boolean,
): readonly WantedNetwork[] {
  const ingress = onIngress ? view.ingressNetwork() : undefined
  const own = networks.flatMap(({ Target = '', Aliases = [] }): readonly WantedNetwork[] =>
    PREDEFINED_NETWORKS.has(Target) && !view.get('network', Target) ? [] : [wantedNetwork(view, Target, Aliases)],
  )
  const all: readonly WantedNetwork[] = [...(ingress ? [{ networkId: ingress.id, aliases: [] }] : []), ...own]
  return all.filter((one, at) => all.findIndex((other) => other.networkId === one.networkId) === at)
}

/** The ids of the networks on which the service needs a virtual address. */
export function networksWithVip(view: StoreView, { spec }: Pick<Service, 'spec'>): readonly string[] {
  if (spec.EndpointSpec?.Mode === 'dnsrr') return []
  const networks = spec.TaskTemplate?.Networks ?? []
  return wanted(view, networks, publishesIngress(spec.EndpointSpec))
    .filter((one) => !one.isNodeLocal)
    .map(({ networkId }) => networkId)
}

/** networks of the task: those of its spec, and the ingress network if its service publishes ports or has routes */
export function networksOfTask(view: StoreView, service: Service, task: Task): readonly WantedNetwork[] {
  const endpoint = task.hasKeptVersion ? task.endpoint?.spec : service.spec.EndpointSpec
  return wanted(view, task.spec.Networks ?? [], publishesIngress(endpoint) || task.httpRole !== undefined)
}

export function networkName(network: Network | undefined, id: string): string {
  return network?.spec.Name ?? id
}
