// How labels name an ACME server.

import { invalid, switchOf } from './route-values.ts'

const DIRECTORIES: ReadonlyMap<string, string> = new Map([
  ['letsencrypt', 'https://acme-v02.api.letsencrypt.org/directory'],
  ['letsencrypt-staging', 'https://acme-staging-v02.api.letsencrypt.org/directory'],
])

export const ACME_SERVER_NAMES: readonly string[] = [...DIRECTORIES.keys()]
export const ACME_SERVERS = `off, ${ACME_SERVER_NAMES.join(', ')}, or the https URL of a directory`

export function directoryOf(text: string): string | undefined {
  return DIRECTORIES.get(text) ?? (/^https:\/\/[^\s@]{1,500}$/.test(text) && URL.canParse(text) ? text : undefined)
}

/**
 * Parses the route option `acme`: on, off, or an ACME server, for which the URL of its directory is returned.
 * @throws {ValueError}
 */
export function acmeOptionOf(text: string): boolean | string {
  if (/^(on|off|true|false)$/i.test(text)) return switchOf(text)
  const directory = directoryOf(DIRECTORIES.has(text.toLowerCase()) ? text.toLowerCase() : text)
  if (directory === undefined) throw invalid('server', text, `must be on, ${ACME_SERVERS}`)
  return directory
}
