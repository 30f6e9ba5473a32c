// Removes the names and ids of hidden objects from texts that managers write for admins, such as "port 80 is in use by service blog_web".

import type { StoreObject } from '../../api/objects.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import { routeTable } from '../http/route-table.ts'
import type { StoreView } from '../store/types.ts'
import { HIDDEN } from './hidden-values.ts'
import { isVisible } from './scope.ts'

const NAME = /\b((?:services?|task|network|volume|secret|config):? ['"]?)?(\w(?:[\w.-]*\w)?)/g
const TASK_NAME = /^([^.]+)\.(\d+|[a-z0-9]{25})(\.|$)/
const KINDS_WITH_NAMES = ['service', 'network', 'secret', 'config'] as const

/** @param view of the whole store */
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
