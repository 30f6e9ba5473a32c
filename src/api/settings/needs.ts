// What is required to set a label: a role and a feature level.

import { hasDays } from '../../lib/go-text/units.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { LEVELS } from '../feature-levels.ts'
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

/** The feature level that the label needs, and how a refusal names it; undefined for an unknown label. */
export function levelFor(
  scope: Scope,
  label: string,
  text: string,
): { readonly level: number; readonly what: string } | undefined {
  const setting = settingOf(scope, label)
  if (!setting) return undefined
  const { level, newerValues } = setting
  const what = `label ${printable(label)}`
  // `7d` is a duration only if the setting parses to a number. In another setting it may be a name.
  if (hasDays(text) && typeof validValue(setting, label, text) === 'number') {
    return { level: Math.max(level, LEVELS.days), what: `${what} with days or weeks` }
  }
  const value = newerValues && validValue(setting, label, text)
  return value !== undefined && newerValues?.has(value, text)
    ? { level: newerValues.level, what: newerValues.name ?? what }
    : { level, what }
}
