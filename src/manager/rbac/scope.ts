// Decides which objects exist for a restricted caller.

import type { Certificate, Network, ObjectKind, ObjectsByKind, StoreObject, Volume } from '../../api/objects.ts'
import { type Rights, sees } from '../../api/rbac/rights.ts'
import type { Annotations, Labels } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { routeTable } from '../http/route-table.ts'
import { HOST_PREFIX, ROOT_ID } from '../http/web-certificates.ts'
import type { StoreView } from '../store/types.ts'

type Rule<T> = (object: T, rights: Rights, view: StoreView) => boolean

const isLabelled: Rule<{ readonly spec: { readonly Labels?: Labels } }> = ({ spec }, rights) =>
  sees(rights, spec.Labels?.[STACK_LABEL])

const VISIBLE: { readonly [K in ObjectKind]: Rule<ObjectsByKind[K]> } = {
  cluster: () => true,
  node: () => true,
  service: isLabelled,
  // A task belongs to its service's current stack. After the service is removed, the task's copy of the service's labels decides.
  task: ({ serviceId, serviceLabels }, rights, view) =>
    sees(rights, (view.get('service', serviceId)?.spec.Labels ?? serviceLabels)[STACK_LABEL]),
  network: seesNetwork,
  secret: labelledOrAllowed('secrets'),
  config: labelledOrAllowed('configs'),
  certificate: seesCertificate,
  volume: seesVolume,
  user: () => false,
  stack: ({ name }, rights) => sees(rights, name),
  audit: () => false,
  release: ({ stack }, rights) => sees(rights, stack),
  revision: ({ stack }, rights) => sees(rights, stack),
  channel: () => false,
  repository: () => false,
}

/** @param view the whole store */
export function isVisible(view: StoreView, rights: Rights, object: StoreObject): boolean {
  return rights.role === 'admin' || (VISIBLE[object.kind] as Rule<StoreObject>)(object, rights, view)
}

function labelledOrAllowed(kind: 'networks' | 'secrets' | 'configs'): Rule<{ readonly spec: Annotations }> {
  return (object, rights, view) =>
    isLabelled(object, rights, view) ||
    (rights.stacks ?? []).some((stack) =>
      view.byName('stack', stack)?.exceptions[kind].includes(object.spec.Name ?? ''),
    )
}

/** Tasks are shown with their networks, so a network that an admin has given to a visible service is visible too. */
function seesNetwork(network: Network, rights: Rights, view: StoreView): boolean {
  return (
    labelledOrAllowed('networks')(network, rights, view) ||
    network.spec.Ingress === true ||
    view.servicesUsingNetwork(network.id).some((service) => isLabelled(service, rights, view))
  )
}

function seesCertificate({ id }: Certificate, rights: Rights, view: StoreView): boolean {
  if (!id.startsWith(HOST_PREFIX)) return id === ROOT_ID
  const entries = routeTable(view).get(id.slice(HOST_PREFIX.length))?.entries ?? []
  return rights.stacks === undefined || entries.some(({ service }) => isLabelled(service, rights, view))
}

/** A folder or a manually created volume has no stack label. It belongs to the stacks whose services use it. */
function seesVolume(volume: Volume, rights: Rights, view: StoreView): boolean {
  const { spec, slots, guest, owner } = volume
  if (isLabelled(volume, rights, view) || (owner !== undefined && sees(rights, owner))) return true
  return (
    spec.Labels[STACK_LABEL] === undefined &&
    [...slots, ...(guest ? [guest] : [])].some((claim) => seesClaim(view, rights, claim))
  )
}

export function seesClaim(view: StoreView, rights: Rights, { service, stack }: NonNullable<Volume['guest']>): boolean {
  return sees(rights, stack ?? view.byName('service', service)?.spec.Labels?.[STACK_LABEL])
}
