// Decides which requests `swarmctl ui` answers. Other users of the machine can reach its port, and so can every site in the user's browser.

import { createHash, timingSafeEqual } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'

/**
 * Whether the Host header names this machine's loopback. This stops DNS rebinding, where a site makes its own name resolve to 127.0.0.1.
 * Any port is accepted, because an ssh tunnel may use a different one.
 */
export function isOwnHost({ host = '' }: IncomingHttpHeaders): boolean {
  return /^(localhost|127\.0\.0\.1|\[::1\])(:\d{1,5})?$/i.test(host)
}

/**
 * Whether the request comes from the page itself, or from an address that the user has typed (`Sec-Fetch-Site: none`). `same-site` is
 * refused, because it includes other ports of this host.
 */
export function isOwnOrigin({ host, origin, 'sec-fetch-site': site = 'none' }: IncomingHttpHeaders): boolean {
  return (origin === undefined || origin === `http://${host}`) && (site === 'none' || site === 'same-origin')
}

export function isSecret(given: string, secret: string): boolean {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest()
  return timingSafeEqual(digest(given), digest(secret))
}

/** The API paths that the page may read. None returns tokens, keys or data. `*` is one name or id. */
const READABLE: readonly (readonly string[])[] = [
  'swarmd/whoami',
  'swarmd/overview',
  'swarmd/status',
  'swarmd/stats',
  'swarmd/why',
  'swarmd/jobs',
  'swarmd/jobs/*',
  'swarmd/routes',
  'swarmd/volumes',
  'swarmd/audit',
  'swarmd/stacks/*/releases',
  'swarmd/stacks/*/releases/*',
  'services',
  'services/*',
  'services/*/logs',
  'tasks',
  'tasks/*',
  'tasks/*/logs',
  'nodes/*',
  'networks',
].map((pattern) => pattern.split('/'))

/**
 * @param target a path without its first slash, and maybe a query
 * @returns the request for the daemon, re-encoded; undefined if the page may not read it
 */
export function readablePath(target: string): string | undefined {
  const [, path = '', query] = /^([^?]*)(?:\?(.*))?$/s.exec(target) ?? []
  const parts = path.split('/').map(nameIn)
  const matches = (pattern: readonly string[]): boolean =>
    pattern.length === parts.length && pattern.every((word, at) => (word === '*' ? parts[at] : parts[at] === word))
  if (!READABLE.some(matches)) return undefined
  return `/${parts.map(encodeURIComponent).join('/')}${query ? `?${new URLSearchParams(query)}` : ''}`
}

/** Returns the decoded segment, or '' if it could change the path, even if a server decodes it more than once. */
function nameIn(segment: string): string {
  try {
    const name = decodeURIComponent(segment)
    return /^\.{1,2}$|[/\\%?#\p{Cc}\p{Cs}]/u.test(name) ? '' : name
  } catch {
    return ''
  }
}
