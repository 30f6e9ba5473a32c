// Checks the spec of a service that runs in the network namespace of another (tasks/pods.ts).

import { networkOwnerName } from '../../api/services/service-labels.ts'
import { SERVICE } from '../../api/settings/services.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'

/** @throws {CodedError} INVALID_ARGUMENT */
export function checkJoiner(spec: ServiceSpec): void {
  const owner = networkOwnerName(spec.Labels)
  if (owner === undefined) return
  const { label } = SERVICE.networkOf
  const stack = spec.Labels?.[STACK_LABEL]
  if (!stack || !owner.startsWith(`${stack}_`) || owner === spec.Name)
    throw invalidArgument(
      `${label}: both services must be in one stack: give the full name of another, as in STACK_NAME`,
    )
  const { Networks = [], ContainerSpec: { Hostname, DNSConfig, Hosts } = {} } = spec.TaskTemplate ?? {}
  const own = Object.entries({
    networks: Networks.some(({ Target }) => Target !== 'host'),
    'published ports': spec.EndpointSpec?.Ports?.length,
    'a host name': Hostname,
    'name servers': DNSConfig?.Nameservers?.length,
    'extra hosts': Hosts?.length,
  }).find(([, isSet]) => isSet)
  if (own) throw ownNetworkSetting(owner, own[0])
}

export function ownNetworkSetting(owner: string, what: string): Error {
  return invalidArgument(`a service that shares the network of ${owner} cannot have ${what}: move that to ${owner}`)
}
