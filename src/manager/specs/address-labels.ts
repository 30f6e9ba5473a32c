// Checks service labels with addresses: addresses of published ports, and static addresses on networks. When a client other than swarmctl
// removes a port or a network, it leaves the label for it behind. Such a label has no effect and must not block an update, so only changed
// labels are checked.

import { labelOfPort, namesPort, PUBLISH_LABEL_PREFIX } from '../../api/networks/publish-addresses.ts'
import { staticAddresses } from '../../api/networks/static-addresses.ts'
import type { Service } from '../../api/objects.ts'
import type { Labels, PortConfig, ServiceSpec } from '../../api/spec.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { addressHolder, rival, unsuitableAddress } from '../addresses/static-addresses.ts'
import { withoutOldClaims } from '../store/assumed-view.ts'
import { findOptional } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'

/**
 * @param current the service before the update
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkAddressLabels(view: StoreView, spec: ServiceSpec, current?: Service): void {
  const problem = addressLabelsProblem(view, spec, current)
  if (problem !== undefined) throw invalidArgument(problem)
}

/**
 * What is wrong with the first invalid address label of the spec, as text for users; undefined if all are valid. Labels
 * may name networks that do not exist yet.
 */
function addressLabelsProblem(view: StoreView, spec: ServiceSpec, current?: Service): string | undefined {
  const given = newLabels(spec, current)
  return publishProblem(spec, given) ?? staticProblem(view, spec, given, current)
}

function newLabels(spec: ServiceSpec, current: Service | undefined): Labels {
  const known = current?.spec.Labels ?? {}
  return Object.fromEntries(Object.entries(spec.Labels ?? {}).filter(([label, value]) => known[label] !== value))
}

function publishProblem({ EndpointSpec }: ServiceSpec, given: Labels): string | undefined {
  const ports = EndpointSpec?.Ports ?? []
  const used = new Set(ports.map(labelOfPort))
  const unused = Object.keys(given).find(
    (label) => label.startsWith(PUBLISH_LABEL_PREFIX) && namesPort(label) && !used.has(label),
  )
  if (unused === undefined) return undefined
  return `label ${printable(unused)}: the service does not publish this port: ${portsText(ports)}`
}

function portsText(ports: readonly PortConfig[]): string {
  const numbers = ports.flatMap(({ PublishedPort, Protocol = 'tcp' }) =>
    PublishedPort ? [`${PublishedPort}/${Protocol}`] : [],
  )
  return numbers.length > 0 ? `${numbers.join(', ')} are published` : 'it publishes none of its own choice'
}

function staticProblem(
  view: StoreView,
  spec: ServiceSpec,
  given: Labels,
  current: Service | undefined,
): string | undefined {
  const targets = (spec.TaskTemplate?.Networks ?? []).map(({ Target = '' }) => Target)
  const isDnsrr = spec.EndpointSpec?.Mode === 'dnsrr'
  for (const { label, network: name, addresses } of staticAddresses(spec.Labels)) {
    const shown = `label ${printable(label)}`
    const network = findOptional(view, 'network', name)
    const names = network ? [name, network.id, network.spec.Name ?? ''] : [name]
    const isOn = names.some((one) => targets.includes(one))
    // Unchanged labels are checked too, because the update may have changed the endpoint mode to dnsrr.
    if (isOn && isDnsrr) {
      return `${shown}: a service with endpoint mode dnsrr has no virtual address`
    }
    if (given[label] === undefined) continue
    if (!isOn) return `${shown}: the service does not use this network`
    const problem =
      network &&
      (unsuitableAddress(network, addresses) ??
        addressHolder(withoutOldClaims(view), network, addresses, current?.id) ??
        rival(view, network, addresses, current?.id))
    if (problem) return `${shown}: ${problem}`
  }
  return undefined
}
