// Checks a service's container options (labels) against the cluster's settings.

import { containerLabel, powerfulLabel } from '../../api/services/container-labels.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { allowsHostAccess } from '../../api/settings/cluster-settings.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import type { StoreView } from '../store/types.ts'

const MAC_ADDRESS = containerLabel('mac-address')

/**
 * Call this when a service is created or updated. Existing services keep running if the cluster's setting changes
 * later.
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkContainerOptions(view: StoreView, spec: ServiceSpec): void {
  const problem = containerOptionsProblem(view, spec)
  if (problem !== undefined) throw invalidArgument(problem)
}

/** Why this cluster refuses the labels; undefined if it accepts them. */
export function containerOptionsProblem(view: StoreView, spec: ServiceSpec): string | undefined {
  const powerful = powerfulLabel(spec.Labels)
  if (powerful && !allowsHostAccess(view.cluster()?.spec)) {
    return `label ${powerful.label}: this cluster forbids services access to the nodes (${powerful.summary}); to allow it for everyone who can create services: swarmctl swarm update --label-add ${CLUSTER.hostAccess.label}=allow`
  }
  const networks = spec.TaskTemplate?.Networks ?? []
  if (spec.Labels?.[MAC_ADDRESS] !== undefined && networks.some(({ Target }) => Target !== 'bridge')) {
    return `label ${MAC_ADDRESS}: on networks of the cluster, and on host and none, addresses are not the service's; attach it to the network bridge alone`
  }
  return undefined
}
