// Rules for a service that stands for a host outside the cluster. The admin chooses the host, and what the proxy sends there.

import { externalHost } from '../../../api/services/external-host.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { routeLabelsOf } from '../../http/route-labels-of.ts'
import type { Violation } from './violation.ts'

/** Any change of a route counts as a new violation: it could open another port or path of the host, or drop a guard. */
export function externalViolations(spec: ServiceSpec): readonly Violation[] {
  const [host, detail] = [externalHost(spec), routeLabelsOf(spec)]
  return host && detail.length > 0 ? [{ rule: 'route', does: `has new or changed routes to ${host}`, detail }] : []
}

/** Without the label, clients would write to the data that the service had before it moved out. */
export function lostHostViolation(before: ServiceSpec, next: ServiceSpec): Violation | undefined {
  if (externalHost(before) === undefined || externalHost(next) !== undefined) return undefined
  return { rule: 'label', does: `would lose its label ${SERVICE.external.label}` }
}
