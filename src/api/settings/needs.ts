// The role that is required to set a label.

import type { Role } from '../rbac/rights.ts'
import type { Labels, ServiceSpec } from '../spec.ts'
import { type Scope, validValue } from './setting.ts'
import { settingOf } from './table.ts'

export interface ScopedLabels {
  readonly scope: Scope
  readonly labels: Labels
}

/** All places in which a service's spec has labels. */
export function labelsOfService({ Labels = {}, TaskTemplate }: ServiceSpec): readonly ScopedLabels[] {
  const { Labels: ofContainers = {}, Mounts = [] } = TaskTemplate?.ContainerSpec ?? {}
  return [
    { scope: 'service', labels: Labels },
    { scope: 'container', labels: ofContainers },
    ...Mounts.map(({ VolumeOptions }): ScopedLabels => ({ scope: 'volume', labels: VolumeOptions?.Labels ?? {} })),
  ]
}

/**
 * The minimum role that may set the label to this value; undefined if it is not a swarmctl label. An unknown name or an invalid value
 * requires an admin, because another version may give it a meaning.
 */
export function roleFor(scope: Scope, label: string, text: string): Role | undefined {
  if (!/^io\.swarmctl[.-]/i.test(label)) return undefined
  const setting = settingOf(scope, label)
  if (!setting || scope === 'cluster') return 'admin'
  const value = validValue(setting, label, text)
  return value === undefined || setting.adminValues?.has(value, text) ? 'admin' : setting.role
}
