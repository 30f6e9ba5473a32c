// A task trusts the header in which a guard names the user, whichever route the request took.

import type { Route } from '../api/routes/route.ts'

/** A client may send its own credentials on a route without a guard. */
const CREDENTIALS: readonly string[] = ['Authorization', 'Cookie']

/** Makes each route of a service remove the headers that only the guards of its other routes set. */
export function withoutForeignIdentities(routes: readonly Route[]): readonly Route[] {
  const all = [...new Set(routes.flatMap(identitiesOf))].filter((name) => !CREDENTIALS.includes(name))
  return routes.map((route) => {
    const own = identitiesOf(route)
    const request = all.filter((name) => !own.includes(name)).map((name) => ({ name, value: '' }))
    if (request.length === 0 || !reachesTasks(route)) return route
    return { ...route, steps: [{ kind: 'headers', request, response: [] }, ...route.steps] }
  })
}

function reachesTasks({ steps }: Route): boolean {
  return !steps.some(({ kind }) => kind === 'redirect' || kind === 'unavailable')
}

function identitiesOf({ steps }: Route): readonly string[] {
  return steps.flatMap((step) => {
    if (step.kind === 'forward-auth') return step.copied
    return step.kind === 'basic-auth' || step.kind === 'users-secret' ? (step.userHeader ?? []) : []
  })
}
