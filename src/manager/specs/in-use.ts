// Refuses the removal of a network, secret or config that something still uses.

import { serviceGroups } from '../../api/kinds/groups.ts'
import { heldPorts, isAttachment } from '../../api/object-facts.ts'
import type { Config, Network, Secret, Service } from '../../api/objects.ts'
import { compareTaskStates, isToRun } from '../../api/spec.ts'
import { invalidArgument, managerRefusal } from '../../api/validation/refusal.ts'
import { acmeLabelUsing } from '../http/acme-client.ts'
import { servicesRoutingWith } from '../http/route-objects.ts'
import type { StoreView } from '../store/types.ts'
import { releaseAwaiting } from './release-needs.ts'

/** @throws {CodedError} FAILED_PRECONDITION */
export function checkUnused(view: StoreView, network: Network, stopped: ReadonlySet<string>): void {
  // If only an earlier spec has the network, the refusal names its task, as Docker's does.
  const hasItNow = (service: Service): boolean =>
    serviceGroups({ ...service, liveSpecs: undefined }).includes(`network/${network.id}`)
  const [user] = network.spec.Ingress
    ? view.list('service').filter((service) => heldPorts(service).some((port) => port.PublishMode !== 'host'))
    : view.servicesUsingNetwork(network.id).filter(hasItNow)
  if (user !== undefined) {
    throw managerRefusal(
      'FAILED_PRECONDITION',
      network.spec.Ingress
        ? `ingress network cannot be removed because service ${user.id} depends on it`
        : `network ${network.id} is in use by service ${user.id}`,
    )
  }
  const task = view
    .tasksUsingNetwork(network.id)
    .filter(({ id }) => !stopped.has(id))
    // `docker stack rm` removes a network right after its services, before the orchestrator has told their tasks to stop.
    .filter((each) => isAttachment(each) || view.get('service', each.serviceId) !== undefined)
    .find((each) => isToRun(each.desiredState) && compareTaskStates(each.status.state, 'running') <= 0)
  if (task !== undefined) {
    throw managerRefusal('FAILED_PRECONDITION', `network ${network.id} is in use by task ${task.id}`)
  }
  const release = releaseAwaiting(view, network.id)
  if (release) throw managerRefusal('FAILED_PRECONDITION', `network ${network.id} is in use by ${release}`)
}

/**
 * @param others further services that count as users
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function requireUnused(view: StoreView, object: Secret | Config, others: readonly Service[] = []): void {
  const { kind } = object
  const mounting = kind === 'secret' ? view.servicesUsingSecret(object.id) : view.servicesUsingConfig(object.id)
  const users = [...new Set([...mounting, ...servicesRoutingWith(view, object), ...others])]
  if (users.length > 0) {
    const names = users.map((service) => service.spec.Name).join(', ')
    const services = users.length === 1 ? 'service' : 'services'
    throw invalidArgument(`${kind} '${object.spec.Name}' is in use by the following ${services}: ${names}`)
  }
  const label = acmeLabelUsing(view, object)
  if (label) throw invalidArgument(`${kind} '${object.spec.Name}' is in use by the cluster label ${label}`)
  const release = releaseAwaiting(view, object.id)
  if (release) throw invalidArgument(`${kind} '${object.spec.Name}' is in use by ${release}`)
}
