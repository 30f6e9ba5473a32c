// Checks a service's spec against the store: its networks, secrets and configs must exist.

import type { NetworkAttachmentConfig, ServiceSpec } from '../../api/spec.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { PREDEFINED_NETWORKS } from '../addresses/wanted-networks.ts'
import { find, findOptional } from '../store/lookup.ts'
import type { Change, StoreView } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'

/**
 * The spec with network names replaced by ids.
 * @throws {CodedError} NO_SUCH_OBJECT, INVALID_ARGUMENT
 */
export function withNetworkIds(view: StoreView, spec: ServiceSpec): ServiceSpec {
  const networks = spec.TaskTemplate?.Networks
  if (networks === undefined) return spec
  const Networks = networks.map((attachment): NetworkAttachmentConfig => {
    const target = attachment.Target ?? ''
    if (PREDEFINED_NETWORKS.has(target) && findOptional(view, 'network', target) === undefined) return attachment
    const network = find(view, 'network', target)
    if (network.spec.Ingress) {
      throw invalidArgument(
        `Service cannot be explicitly attached to the ingress network ${JSON.stringify(network.spec.Name)}`,
      )
    }
    return { ...attachment, Target: network.id }
  })
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks } }
}

/**
 * The checks to add to the service's transaction: the store refuses it if a secret, config or network in the spec has
 * changed in the meantime.
 * @throws {CodedError} INVALID_ARGUMENT (`secret not found: x`)
 */
export function referenceChecks(view: StoreView, spec: ServiceSpec): readonly Change[] {
  const container = spec.TaskTemplate?.ContainerSpec
  const networks = spec.TaskTemplate?.Networks ?? []
  return [
    ...networks.flatMap(({ Target = '' }) => view.get('network', Target) ?? []).map(unchanged),
    ...checksOf(
      view,
      'secret',
      container?.Secrets?.map((each) => [each.SecretID ?? '', each.SecretName ?? '']),
    ),
    ...checksOf(
      view,
      'config',
      container?.Configs?.map((each) => [each.ConfigID ?? '', each.ConfigName ?? '']),
    ),
  ]
}

function checksOf(
  view: StoreView,
  kind: 'secret' | 'config',
  references: readonly (readonly [string, string])[] | undefined,
): readonly Change[] {
  const missing: string[] = []
  const checks = new Map<string, Change>()
  for (const [id, name] of references ?? []) {
    const object = view.get(kind, id)
    if (object === undefined || object.spec.Name !== name) missing.push(name)
    else checks.set(id, unchanged(object))
  }
  if (missing.length > 0) {
    throw invalidArgument(`${missing.length === 1 ? kind : `${kind}s`} not found: ${missing.join(', ')}`)
  }
  return [...checks.values()]
}
