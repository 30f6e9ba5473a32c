// Finds the routes from Traefik's labels that are exceptions from a guard. The proxy ignores the letter case of a path,
// which must not widen an exception: Traefik gives /S/x to the guarded host, not to its public /s/.

import { isGuard, keepsOut, type Route, type Step } from '../../api/routes/route.ts'
import { groupBy } from '../../lib/group-by.ts'

interface Guarded {
  readonly route: Route
  readonly steps: readonly Step[]
}

/** @param all highest priority first */
export function strictRoutes(all: readonly Guarded[]): ReadonlySet<Route> {
  const guards = all.flatMap(({ route, steps }, rank) =>
    steps
      .filter((step) => isGuard(step) || keepsOut(step))
      .map((step) => ({ route, rank, path: route.path.toLowerCase(), step, key: JSON.stringify(step) })),
  )
  const byHost = groupBy(guards, ({ route }) => route.host)
  const strict = all.filter(({ route: { scheme, host, path: given, match, when }, steps }, rank) => {
    // Only our own labels match folders, and they promise every letter case.
    if (match === 'folder' || (given === '' && !when)) return false
    const path = given.toLowerCase()
    const own = new Set(steps.map((step) => JSON.stringify(step)))
    const isOpen = !steps.some(keepsOut)
    return [...new Set([host, host.replace(/^[^.]+/, '*'), ''])].some((outer) =>
      byHost
        .get(outer)
        ?.some(
          (guard) =>
            (outer !== host || guard.rank > rank) &&
            guard.route.scheme === scheme &&
            (path.startsWith(guard.path) || guard.path.startsWith(path)) &&
            (isOpen || keepsOut(guard.step)) &&
            !own.has(guard.key),
        ),
    )
  })
  return new Set(strict.map(({ route }) => route))
}
