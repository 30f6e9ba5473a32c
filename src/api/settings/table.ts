// The table of all settings. Validation, feature levels, roles, warnings, shell completion and docs/reference/settings.md come from it.

import { groupBy } from '../../lib/collections/group-by.ts'
import { BACKUPS } from './backups.ts'
import { ADDRESS_RANGES, CLUSTER } from './cluster.ts'
import { CONTAINER_OPTIONS } from './containers.ts'
import { PROXY } from './proxy.ts'
import { HTTP_LABEL, ROUTE_HEADERS, ROUTE_OPTIONS, ROUTES } from './routes.ts'
import { CLUSTER_SCHEDULES, SCHEDULE } from './schedules.ts'
import { SERVICE } from './services.ts'
import type { Scope, Setting } from './setting.ts'
import { VOLUME } from './volumes.ts'
import { WRITTEN } from './written.ts'

export const TOPICS = {
  cluster: [...Object.values(CLUSTER), ...Object.values(CLUSTER_SCHEDULES)],
  ranges: Object.values(ADDRESS_RANGES),
  proxy: Object.values(PROXY),
  services: [...Object.values(SERVICE), ...Object.values(SCHEDULE)],
  routes: [ROUTES, ...Object.values(ROUTE_OPTIONS), ...Object.values(ROUTE_HEADERS)],
  containers: CONTAINER_OPTIONS,
  volumes: Object.values(VOLUME),
  backups: Object.values(BACKUPS),
  written: WRITTEN,
} satisfies Record<string, readonly Setting[]>

export const SETTINGS: readonly Setting[] = Object.values<readonly Setting[]>(TOPICS).flat()

const BY_LABEL = groupBy(SETTINGS, ({ label }) => label)
const FAMILIES = SETTINGS.filter(({ pattern }) => pattern)

/** The settings that users write in this scope. */
export function settingsIn(scope: Scope): readonly Setting[] {
  return SETTINGS.filter(({ scopes, writer }) => scopes.includes(scope) && !writer)
}

/** The settings with this label, in any scope. */
export function settingsNamed(label: string): readonly Setting[] {
  return BY_LABEL.get(label) ?? FAMILIES.filter(({ pattern }) => pattern?.test(label))
}

/** The setting for the label in this scope; undefined if there is none. */
export function settingOf(scope: Scope, label: string): Setting | undefined {
  const name = scope === 'service' && isRouteOption(label) ? HTTP_LABEL + label.slice(HTTP_LABEL.length) : label
  return settingsNamed(name).find(({ scopes }) => scopes.includes(scope))
}

/** Whether the label is an option of a route. Its prefix may be in any case, so that a typo in the case cannot disable an access check. */
export function isRouteOption(label: string): boolean {
  return label.slice(0, HTTP_LABEL.length + 1).toLowerCase() === `${HTTP_LABEL}.`
}

/** The label up to the part that varies. */
export function fixedPart({ label }: Setting): string {
  return label.replace(/[A-Z].*/, '')
}
