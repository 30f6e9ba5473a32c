// Checks the ports, routes and addresses of a deployment against the state that it wants, so that its services can take them from each other.

import { LIMITS } from '../../../api/limits.ts'
import { ownPorts } from '../../../api/object-facts.ts'
import type { Service } from '../../../api/objects.ts'
import { ADMIN } from '../../../api/rbac/rights.ts'
import type { PortConfig, ServiceSpec } from '../../../api/spec.ts'
import { ANY_STACK } from '../../../api/stacks/stack-plan.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import { checkPorts } from '../../addresses/port-checks.ts'
import { portKeyOf } from '../../addresses/ports.ts'
import { routeReader } from '../../http/service-routes.ts'
import { afterWrite } from '../../releases/hand-over.ts'
import { releasedServices } from '../../releases/history.ts'
import { checkAddressLabels } from '../../specs/address-labels.ts'
import { checkExternalPod } from '../../specs/external-checks.ts'
import { routeClash } from '../../specs/route-checks.ts'
import { newService } from '../../specs/service-changes.ts'
import { AssumedServices, withoutClaimsOf } from '../../store/assumed-view.ts'
import type { StoreView } from '../../store/types.ts'
import { naming } from './stack-checks.ts'

interface Deployed {
  readonly Prune?: boolean
  readonly Services: readonly { readonly Spec: ServiceSpec }[]
}

/** @throws {CodedError} INVALID_ARGUMENT with the service that asks for a port, route or address which another one will have */
export function checkClaims(view: StoreView, stack: string, wanted: Deployed): void {
  const services = wantedServices(view, stack, wanted)
  const specs = wanted.Services.map(({ Spec }) => Spec)
  const isAtOnce = isRelease(view, stack, wanted)
  // If two services conflict, the later one is refused.
  for (const spec of isAtOnce ? specs.toReversed() : specs) {
    const name = spec.Name ?? ''
    const [others, current] = [services.viewFor(name), view.byName('service', name)]
    naming('service', name, () => {
      checkAddressLabels(others, spec, current)
      checkExternalPod(others, spec, current?.spec)
      const clash = routeClash(spec, current?.spec, () => others.list('service'), routeReader(view))
      if (clash) throw invalidArgument(clash)
      // An import changes the cluster, for example the ingress network, before its steps run.
      if (stack !== ANY_STACK) checkPorts(others, { EndpointSpec: { Ports: newPorts(spec, current) } })
    })
    if (!isAtOnce) services.assume(planned(view, spec))
  }
}

/** The services with which those of the deployment must not conflict: without the pruned ones, and with the wanted specs. */
export function wantedServices(view: StoreView, stack: string, wanted: Deployed): AssumedServices {
  const names = new Set(wanted.Services.map(({ Spec }) => Spec.Name))
  const pruned = wanted.Prune ? view.servicesOfStack(stack).filter(({ spec }) => !names.has(spec.Name)) : []
  const services = new AssumedServices(withoutClaimsOf(view, pruned))
  if (isRelease(view, stack, wanted)) for (const { Spec } of wanted.Services) services.assume(planned(view, Spec))
  return services
}

/** Whether the deployment is a release. Otherwise the services are written one by one, in their order. */
export function isRelease(view: StoreView, stack: string, { Services }: Deployed): boolean {
  const names = new Set([...releasedServices(view, stack).keys(), ...Services.map(({ Spec }) => Spec.Name)])
  return stack !== ANY_STACK && names.size <= LIMITS.releaseServices
}

function planned(view: StoreView, spec: ServiceSpec): Service {
  const current = view.byName('service', spec.Name ?? '')
  return current ? afterWrite(view, current, spec) : newService({ wallMs: 0, rights: ADMIN }, '', spec, '')
}

/** The ports that the spec adds. In a conflict, the service that already has the port must not be the one that is refused. */
function newPorts(spec: ServiceSpec, current: Service | undefined): readonly PortConfig[] {
  const portAndMode = (port: PortConfig): string => `${portKeyOf(port)} ${port.PublishMode === 'host'}`
  const held = new Set(current ? ownPorts(current).map(portAndMode) : [])
  return (spec.EndpointSpec?.Ports ?? []).filter((port) => !held.has(portAndMode(port)))
}
