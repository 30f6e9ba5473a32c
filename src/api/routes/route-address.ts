// Parses the address of a route: [https://|http://]HOST[/path][:port].

import type { Route } from './route.ts'
import { folderOf, hostOf, invalid, portOf, requireName } from './route-values.ts'

export type Address = Pick<Route, 'scheme' | 'host' | 'path' | 'port'>

/** @throws {ValueError} */
export function addressOf(text: string): Address {
  const [, scheme = 'https', host, early, path = '/', late] =
    /^(?:(https?):\/\/)?([^/:]+)(?::(\d+))?(\/[^:]*)?(?::(\d+))?$/i.exec(text) ?? []
  if (!host || (early && late)) throw invalid('route', text, 'must be [https://|http://]HOST[/path][:port]')
  const port = early ?? late
  const address: Address = {
    scheme: scheme.toLowerCase() === 'http' ? 'http' : 'https',
    host: hostOf(host),
    path: folderOf(path),
    port: port === undefined ? undefined : portOf(port),
  }
  if (address.scheme === 'https') requireName(address.host)
  return address
}

/**
 * Adds `www.` to the host, or removes it if the host has it. Returns undefined for a wildcard.
 * @throws {ValueError}
 */
export function wwwTwin(host: string): string | undefined {
  if (host.startsWith('*.')) return undefined
  return host.startsWith('www.') ? host.slice('www.'.length) : hostOf(`www.${host}`)
}
