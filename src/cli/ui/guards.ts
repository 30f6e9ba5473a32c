// Decides which requests `swarmctl ui` answers. Other users of the machine can reach its port, and so can every site in the user's browser.

import { createHash, timingSafeEqual } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'

/** A site can make its own name lead to 127.0.0.1 (DNS rebinding). The port may be any, because an ssh tunnel has its own. */
export function isOwnHost({ host = '' }: IncomingHttpHeaders): boolean {
  return /^(localhost|127\.0\.0\.1|\[::1\])(:\d{1,5})?$/i.test(host)
}

/** `none` is an address that the user has typed. Another port of this host is `same-site`, and not ours. */
export function isOwnOrigin({ host, origin, 'sec-fetch-site': site = 'none' }: IncomingHttpHeaders): boolean {
  return (origin === undefined || origin === `http://${host}`) && (site === 'none' || site === 'same-origin')
}

export function isSecret(given: string, secret: string): boolean {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest()
  return timingSafeEqual(digest(given), digest(secret))
}

/** What the page shows, and nothing that hands out tokens, keys or data. `*` is one name or id. */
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
 * @returns the request for the daemon, encoded anew; undefined if the page may not read it
 */
export function readablePath(target: string): string | undefined {
  const [, path = '', query] = /^([^?]*)(?:\?(.*))?$/s.exec(target) ?? []
  const parts = path.split('/').map(nameIn)
  const matches = (pattern: readonly string[]): boolean =>
    pattern.length === parts.length && pattern.every((word, at) => (word === '*' ? parts[at] : parts[at] === word))
  if (!READABLE.some(matches)) return undefined
  return `/${parts.map(encodeURIComponent).join('/')}${query ? `?${new URLSearchParams(query)}` : ''}`
}

/** Empty unless the segment stays one name, however often a server decodes it. */
function nameIn(segment: string): string {
  try {
    const name = decodeURIComponent(segment)
    return /^\.{1,2}$|[/\\%?#\p{Cc}\p{Cs}]/u.test(name) ? '' : name
  } catch {
    return ''
  }
}
