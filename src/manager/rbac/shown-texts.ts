// Redacts texts for restricted callers. Errors of engines, templates, hooks and ACME orders may quote hidden values, and the managers' own
// messages may name the objects of other stacks.

import { BEFORE_HOOK_OUTPUT } from '../../api/hooks/task-hooks.ts'
import type { Release, StoreObject } from '../../api/objects.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { routeTable } from '../http/route-table.ts'
import type { StoreView } from '../store/types.ts'
import { HIDDEN, hiddenValues, seesEnvironment } from './hidden-values.ts'
import { isVisible } from './scope.ts'

/** Shorter values, such as `1` or `info`, are not redacted, because they appear in errors by coincidence. */
const TELLING_LENGTH = 6
/** Matches template errors, in which the rest of the message quotes the template and must be hidden. */
const TEMPLATE_ERROR = { secret: /(failed to expand secret).*/s, any: /(failed to expand|expanding \w+ failed).*/s }
/**
 * The hidden values of each spec. They are cached, because clients poll a release, and its reasons are compared with every revision of
 * their services.
 */
const VALUES = {
  with: new WeakMap<ServiceSpec, readonly string[]>(),
  without: new WeakMap<ServiceSpec, readonly string[]>(),
}

/**
 * Removes the spec's hidden values from a text that may quote them.
 * @param spec the spec of the service or task that the text is about
 */
export function withoutValues(text: string, spec: ServiceSpec, rights: Rights): string {
  if (text === '') return text
  let shown = text.replace(seesEnvironment(rights) ? TEMPLATE_ERROR.secret : TEMPLATE_ERROR.any, `$1: ${HIDDEN}`)
  for (const value of redactableValues(spec, rights)) shown = shown.replaceAll(value, HIDDEN)
  shown = shown.replace(/(the copy hook in [^:]*): .*/s, `$1: ${HIDDEN}`)
  const output = seesEnvironment(rights) ? -1 : shown.indexOf(BEFORE_HOOK_OUTPUT)
  if (output >= 0) shown = `${shown.slice(0, output)}${BEFORE_HOOK_OUTPUT}${HIDDEN}`
  // The engine quotes mount options in a different order, so the exact match above misses them.
  return shown.replace(/\b(pass(?:word|wd)?|secret|token)=[^\s,]+/gi, `$1=${HIDDEN}`)
}

/**
 * Redacts a text about an ACME order. The output of the DNS hook may contain the provider's login, and the path of an ACME server's URL may
 * be a token.
 */
export function redactedAcmeText(text: string): string {
  return text
    .replace(/(the DNS hook failed).*/s, `$1: ${HIDDEN}`)
    .replace(/(https?:\/\/)(?:[^\s/@]*@)?([^\s/]+)\S*/g, '$1$2')
}

function redactableValues(spec: ServiceSpec, rights: Rights): readonly string[] {
  const known = seesEnvironment(rights) ? VALUES.with : VALUES.without
  const values = known.get(spec) ?? hiddenValues(spec, rights).filter(({ length }) => length >= TELLING_LENGTH)
  known.set(spec, values)
  return values
}

const NAME = /\b((?:services?|task|network|volume|secret|config):? ['"]?)?(\w(?:[\w.-]*\w)?)/g
const TASK_NAME = /^([^.]+)\.(\d+|[a-z0-9]{25})(\.|$)/
const KINDS_WITH_NAMES = ['service', 'network', 'secret', 'config'] as const

/**
 * Hides the names and ids of objects that the caller may not see, in texts such as "port 80 is in use by service blog_web".
 * @param view the whole store
 */
export function redactNames(view: StoreView, rights: Rights, text: string): string {
  const { stacks } = rights
  if (stacks === undefined) return text
  return text.replace(NAME, (whole, kind: string | undefined, word: string) => {
    // A word of only letters or only digits counts as a name only after "service", "network" and so on. Otherwise a hidden service named
    // `node` or `failed` would have that word removed from every text.
    const isName = kind !== undefined || !/^([A-Za-z]+|\d+)$/.test(word)
    const found = [...withId(view, word), ...(isName ? withName(view, word) : [])]
    const isOfRemovedService =
      /^(service|task)/.test(kind ?? '') && word.includes('_') && !stacks.some((stack) => word.startsWith(`${stack}_`))
    const isHidden = found.length > 0 ? !found.some((object) => isKnown(view, rights, object)) : isOfRemovedService
    return isHidden ? `${kind ?? ''}${HIDDEN}` : whole
  })
}

function withId(view: StoreView, word: string): readonly StoreObject[] {
  return [...KINDS_WITH_NAMES, 'task' as const].flatMap((kind) => view.get(kind, word) ?? [])
}

/** The objects with this name. A task's name and a route's host resolve to their services. */
function withName(view: StoreView, word: string): readonly StoreObject[] {
  return [
    ...KINDS_WITH_NAMES.map((kind) => view.byName(kind, word)),
    view.byName('service', TASK_NAME.exec(word)?.[1] ?? ''),
    ...view.volumesNamed(word),
    ...view.nodesNamed(word),
    ...(word.includes('.') ? (routeTable(view).get(word)?.entries ?? []).map(({ service }) => service) : []),
  ].filter((object) => object !== undefined)
}

/** Whether the caller sees the object, or reads its name in the spec of a visible service. */
function isKnown(view: StoreView, rights: Rights, object: StoreObject): boolean {
  const users = [
    ...(object.kind === 'secret' ? view.servicesUsingSecret(object.id) : []),
    ...(object.kind === 'config' ? view.servicesUsingConfig(object.id) : []),
    ...(object.kind === 'volume' ? view.servicesMounting(object.spec.Name) : []),
  ]
  return [object, ...users].some((one) => isVisible(view, rights, one))
}

const COPIES = { with: new WeakMap<Release, Release>(), without: new WeakMap<Release, Release>() }

/** @param view the whole store */
export function withShownReasons(view: StoreView, rights: Rights, release: Release): Release {
  if (release.reason === '' && release.steps.every(({ reason }) => !reason)) return release
  const copies = seesEnvironment(rights) ? COPIES.with : COPIES.without
  const copy = copies.get(release) ?? withoutQuotedValues(view, rights, release)
  copies.set(release, copy)
  // Redacted names are not cached across calls, because the store's current state decides which names are hidden. Within a call, each
  // distinct text is redacted once, because many steps have the same reason.
  const redactedTexts = new Map<string, string>()
  return withReasons(copy, (text) => {
    const shown = redactedTexts.get(text) ?? redactNames(view, rights, text)
    redactedTexts.set(text, shown)
    return shown
  })
}

/**
 * Removes hidden values from the release's reasons. The values of every revision of a service count, because a task of any revision may
 * have caused the failure.
 */
function withoutQuotedValues(view: StoreView, rights: Rights, release: Release): Release {
  const versions = groupBy(view.revisionsOf(release.stack), ({ spec }) => spec.Name ?? '')
  return withReasons(release, (text, service) => {
    const services = service === undefined ? [...versions.keys()].filter((name) => text.includes(name)) : [service]
    const specs: readonly ServiceSpec[] = services.flatMap((name) => versions.get(name) ?? []).map(({ spec }) => spec)
    return (specs.length > 0 ? specs : [{}]).reduce((rest, spec) => withoutValues(rest, spec, rights), text)
  })
}

function withReasons(release: Release, change: (text: string, service?: string) => string): Release {
  const steps = release.steps.map((step) =>
    step.reason ? { ...step, reason: change(step.reason, step.service) } : step,
  )
  return { ...release, reason: change(release.reason), steps }
}
