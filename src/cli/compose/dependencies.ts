// Evaluates `depends_on`. A service does not wait for missing services, nor for services that themselves depend on it,
// because its tasks would never start.

import { strongComponents } from '../../lib/collections/strong-components.ts'
import { quote } from '../../lib/go-text/fmt.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { didYouMean } from '../../lib/text/suggest.ts'
import type { DependencyModel, ServiceModel } from './model.ts'
import { ComposeError, type Position, place } from './node.ts'
import { enabledBy } from './profiles.ts'

/** Maximum number of missing dependencies whose warning suggests a similar name, because each suggestion searches all services. */
const MOST_HINTS = 20

type Services = ReadonlyMap<string, ServiceModel>

/**
 * Returns warnings about ignored dependencies.
 * @param disabled services without an active profile, and their profiles
 * @throws {ComposeError} if a service needs a disabled service
 */
export function dependencyWarnings(
  services: Services,
  disabled: ReadonlyMap<string, readonly string[]>,
): readonly string[] {
  let hintsLeft = MOST_HINTS
  const missing = [...services].flatMap(([name, { depends_on: needed = new Map() }]) =>
    [...needed].flatMap(([other, { required, at }]) => {
      if (services.has(other) || !required) return []
      const profiles = disabled.get(other)
      if (profiles) {
        throw new ComposeError(
          at,
          `service ${quote(name)} depends on ${quote(other)}, which no active profile has: enable it with ${enabledBy(profiles)}`,
        )
      }
      const hint = hintsLeft-- > 0 ? didYouMean(other, services.keys()) : ''
      return [
        `${place(at)}: service ${quote(name)} depends on ${quote(other)}, which is not in this file${hint}: it does not wait for it`,
      ]
    }),
  )
  return [...missing, ...circles(services).map(({ names, at }) => `${place(at)}: ${circleText(names)}`)]
}

/** The services that the tasks of `name` wait for, each with its condition. */
export function awaited(services: Services, name: string): readonly (readonly [string, DependencyModel])[] {
  return [...(services.get(name)?.depends_on ?? [])].filter(
    ([other]) => services.has(other) && groupsOf(services).get(other) !== groupsOf(services).get(name),
  )
}

/** Whether another service waits for the completion of `name`. */
export function isAwaitedToComplete(services: Services, name: string): boolean {
  return [...services].some(
    ([other, { depends_on: needed }]) =>
      needed?.get(name)?.condition === 'service_completed_successfully' &&
      groupsOf(services).get(other) !== groupsOf(services).get(name),
  )
}

const GROUPS = new WeakMap<Services, ReadonlyMap<string, readonly string[]>>()

/** Maps each service to its dependency cycle, including itself. All services of a cycle share the same list. */
function groupsOf(services: Services): ReadonlyMap<string, readonly string[]> {
  const groups =
    GROUPS.get(services) ?? strongComponents(services.keys(), (name) => services.get(name)?.depends_on?.keys() ?? [])
  GROUPS.set(services, groups)
  return groups
}

interface Circle {
  readonly names: readonly string[]
  readonly at: Position
}

/** Finds groups of services that depend on each other in a circle. Each service is in one group at most. */
function circles(services: Services): readonly Circle[] {
  const found: Circle[] = []
  const known = new Set<string>()
  for (const name of [...services.keys()].sort(compareText)) {
    if (known.has(name)) continue
    const needed = [...(services.get(name)?.depends_on ?? [])]
    const group = groupsOf(services).get(name) ?? []
    const first = needed.find(([other]) => groupsOf(services).get(other) === group)
    if (!first) continue
    const names = group.toSorted(compareText)
    for (const each of names) known.add(each)
    found.push({ names, at: first[1].at })
  }
  return found
}

function circleText(names: readonly string[]): string {
  if (names.length === 1) return `service ${quote(names[0]!)} depends on itself: it does not wait`
  return `services ${names.map(quote).join(', ')} depend on each other: the order in which they start is left open`
}
