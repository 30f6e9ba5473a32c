// Keeps a client on one task with a cookie. Its value is a hash of the task's address, the same on every node.

import { STICKY_COOKIE } from '../../api/http/route-labels.ts'
import type { Backend } from '../../api/http/site.ts'
import type { CaddyRoute } from './caddy-routes.ts'

export function selectionPolicy(backend: Backend): object {
  return backend.sticky
    ? { policy: 'cookie', name: cookieOf(backend), secret: backend.serviceId }
    : { policy: 'random' }
}

/** A matcher for the clients that this sticky service has served. */
export function hasCookieOf(backend: Backend): object {
  return { header_regexp: { Cookie: { pattern: String.raw`\b\Q${cookieOf(backend)}\E=` } } }
}

/**
 * Version 0.2.0 used one sticky cookie for all services. This renames that cookie in a request to the service's own cookie name, if the
 * request lacks that one. The old value selects a task only in the service that has set it.
 */
export function adoptSharedCookie(backend: Backend): readonly CaddyRoute[] {
  if (backend.sticky !== STICKY_COOKIE) return []
  const rename = { search_regexp: String.raw`\b${STICKY_COOKIE}=`, replace: `${cookieOf(backend)}=` }
  return [
    {
      match: [{ not: [hasCookieOf(backend)] }],
      handle: [{ handler: 'headers', request: { replace: { Cookie: [rename] } } }],
    },
  ]
}

/** The name of a service's sticky cookie. Services can share a host, so each gets its own name, unless the user has chosen one. */
function cookieOf({ sticky = '', serviceId }: Backend): string {
  return sticky === STICKY_COOKIE ? `${sticky}_${serviceId.slice(0, 12)}` : sticky
}
