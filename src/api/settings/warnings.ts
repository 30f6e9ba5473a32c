// Warns about labels that look like settings but have no effect: mistyped names, and settings in the wrong scope.

import { printable } from '../../lib/text/escape-units.ts'
import type { Labels, ServiceSpec } from '../spec.ts'
import { type Meant, meantSetting, nameAfterPrefix } from './meant-setting.ts'
import { labelsOfService } from './needs.ts'
import { HTTP_LABEL } from './routes.ts'
import { type Scope, SETTING_PREFIX } from './setting.ts'
import { isRouteOption, settingOf, settingsNamed, TOPICS } from './table.ts'

/** Appended to a warning about a label that was meant to restrict access. */
export const ROUTES_ARE_OPEN = 'Without this guard, the routes are open'

const MAX_WARNINGS = 8
/** Limits the unknown labels that are examined, because each is compared with all settings. */
const MAX_SUSPECTS = 64
const GUARD_WORDS = /auth|allow|whitelist/i

const PLACES: Readonly<Record<Scope, string>> = {
  cluster: 'the cluster',
  service: 'a service',
  container: 'a container',
  volume: 'a volume',
  network: 'a network',
  endpoint: 'a network attachment',
  node: 'a node',
  secret: 'a secret',
  config: 'a config',
  context: 'a context',
}

interface Mistake {
  readonly text: string
  readonly isAboutRoutes: boolean
  readonly leavesOpen: boolean
}

/**
 * Returns a warning for each label that looks like a setting but has no effect.
 * @param stored the object's existing labels. They are skipped, because they got their warning when they were written.
 */
export function labelWarnings(scope: Scope, labels: Labels | undefined, stored: Labels = {}): readonly string[] {
  return textsOf(mistakesIn(scope, labels, scope === 'service' ? labels : {}, (label) => !Object.hasOwn(stored, label)))
}

/** Only the warnings about a service's labels that were meant for the proxy. */
export function routeLabelWarnings(labels: Labels | undefined): readonly string[] {
  return textsOf(mistakesIn('service', labels, labels, () => true).filter(({ isAboutRoutes }) => isAboutRoutes))
}

/** The warnings about the new labels of a service, its containers and its mounts. */
export function serviceLabelWarnings(spec: ServiceSpec, before: ServiceSpec = {}): readonly string[] {
  const stored = labelsOfService(before)
  const mistakes = labelsOfService(spec).flatMap(({ scope, labels }) =>
    mistakesIn(scope, labels, spec.Labels, (label) => {
      const isStored = stored.some((one) => one.scope === scope && Object.hasOwn(one.labels, label))
      // Skips container labels that repeat a service label, as some stack files do, and proxy labels, which have their own warning.
      const isTold = scope === 'container' && (Object.hasOwn(spec.Labels ?? {}, label) || isRouteOption(`${label}.`))
      return !isStored && !isTold
    }),
  )
  return textsOf(mistakes)
}

function textsOf(mistakes: readonly Mistake[]): readonly string[] {
  const gravestFirst = mistakes.toSorted((a, b) => Number(b.leavesOpen) - Number(a.leavesOpen))
  return [...new Set(gravestFirst.map(({ text }) => text))].slice(0, MAX_WARNINGS)
}

/**
 * Finds the labels that look like settings but have no effect in this scope.
 * @param service the service's own labels, which show whether it has routes and already has the setting that was meant
 */
function mistakesIn(
  scope: Scope,
  labels: Labels = {},
  service: Labels = {},
  counts: (label: string) => boolean,
): readonly Mistake[] {
  return Object.keys(labels)
    .filter((label) => !settingOf(scope, label) && nameAfterPrefix(label) !== undefined && counts(label))
    .slice(0, MAX_SUSPECTS)
    .flatMap((label) => mistakeOf(scope, label, service) ?? [])
}

function mistakeOf(scope: Scope, label: string, service: Labels): Mistake | undefined {
  const [elsewhere] = settingsNamed(label)
  const meant = elsewhere ? { label, setting: elsewhere } : meantSetting(scope, label)
  // A label whose prefix only resembles ours may belong to another program, so it gets no warning unless it is close to a setting.
  if (!meant && !label.toLowerCase().startsWith(SETTING_PREFIX)) return undefined
  const isGuard = meant
    ? meant.setting.guards === true && !Object.hasOwn(service, meant.label)
    : GUARD_WORDS.test(label)
  const leavesOpen = isGuard && Object.keys(service).some((one) => one === HTTP_LABEL || /^traefik\./i.test(one))
  const text = printable(`label ${label} has no effect${explanation(scope, label, meant)}`)
  return {
    text: leavesOpen ? `${text}${text.endsWith('?') ? '' : '.'} ${ROUTES_ARE_OPEN}` : text,
    isAboutRoutes: leavesOpen || TOPICS.routes.some((setting) => setting === meant?.setting),
    leavesOpen,
  }
}

function explanation(scope: Scope, label: string, meant: Meant | undefined): string {
  if (!meant) return ': there is no such setting'
  const rows = settingsNamed(meant.label)
  const scopes = rows.flatMap((row) => row.scopes)
  if (scopes.includes(scope)) return `: did you mean ${meant.label}?`
  const places = scopes.map((one) => PLACES[one]).join(' or ')
  if (meant.label !== label) return `: did you mean ${meant.label}, on ${places}?`
  if (meant.setting.writer) return ` on ${PLACES[scope]}: ${meant.setting.writer} sets it on ${places}`
  const inFile =
    scope === 'container' && scopes.includes('service') ? '. In a Compose file, it goes into deploy.labels' : ''
  return ` on ${PLACES[scope]}: set it on ${places}${inFile}`
}
