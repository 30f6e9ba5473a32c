// Parses the values in route labels. All functions throw a ValueError that names the cause. No result contains a brace. That rule is for
// the kept Caddy, which would fill in a placeholder such as {file./etc/passwd}.

import { domainToASCII } from 'node:url'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { formatAddress, formatCidr, parseAddress, parseCidr, widthOf } from '../../lib/ip/cidr.ts'
import type { Route, User } from './route.ts'

const MAX_ITEMS = 1_000
const MAX_HOST = 253
const MAX_PATH = 256
const HOST_PART = /^[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9])?$/

export function invalid(what: string, text: string, rule: string): ValueError {
  return new ValueError(`invalid ${what} ${JSON.stringify(text.slice(0, 80))}: ${rule}`)
}

/** Returns the result of `parse`, or passes the text of its ValueError to `otherwise`. */
export function orElse<T, U>(parse: () => T, otherwise: (message: string) => U): T | U {
  try {
    return parse()
  } catch (error) {
    if (error instanceof ValueError) return otherwise(error.message)
    throw error
  }
}

/** Splits a list at commas and line ends. */
export function itemsOf(text: string): readonly string[] {
  const items = text.split(/[,\r\n]/).flatMap((item) => item.trim() || [])
  if (items.length === 0 || items.length > MAX_ITEMS)
    throw new ValueError(`the list has ${items.length} items: must be 1 to ${MAX_ITEMS}`)
  return items
}

export function hostOf(text: string): string {
  const wildcard = text.startsWith('*.') ? '*.' : ''
  const name = text.slice(wildcard.length).replace(/\.$/, '')
  const ascii = name.length <= MAX_HOST && /^[\p{L}\p{M}\p{N}._-]+$/u.test(name) ? domainToASCII(name) : ''
  if (ascii.length > MAX_HOST || !ascii.split('.').every((part) => HOST_PART.test(part)))
    throw invalid(
      'host',
      text,
      `must be a name such as shop.example.com or *.example.com, of at most ${MAX_HOST} characters`,
    )
  return `${wildcard}${ascii}`
}

/**
 * Refuses an IP address as the host of an HTTPS route: clients send no server name (SNI) for it, so the proxy could not choose a
 * certificate.
 */
function requireName(host: string): void {
  if (parseAddress(host)) throw invalid('host', host, 'HTTPS needs a name, not an address')
}

export function pathOf(text: string): string {
  if (text.length <= MAX_PATH && /^\/[\w.~@+=/-]*$/.test(text) && !/\/\/|\/\.\.?(\/|$)/.test(text)) return text
  throw invalid('path', text, `must be like /api/v1, with at most ${MAX_PATH} letters, digits and _.~@+=-`)
}

/** A path without its last slash; empty for `/`. */
export function folderOf(text: string): string {
  return pathOf(text).replace(/\/$/, '')
}

export function numberOf(what: string, text: string, least: number, most: number): number {
  if (/^\d{1,16}$/.test(text) && Number(text) >= least && Number(text) <= most) return Number(text)
  throw invalid(what, text, `must be a number from ${least} to ${most}`)
}

export function portOf(text: string): number {
  return numberOf('port', text, 1, 65_535)
}

export function wordOf(text: string, ...words: readonly string[]): string {
  if (words.includes(text.toLowerCase())) return text.toLowerCase()
  throw invalid('value', text, `must be ${words.join(' or ')}`)
}

export function switchOf(text: string): boolean {
  if (/^(true|false)$/i.test(text)) return text.toLowerCase() === 'true'
  return wordOf(text, 'on', 'off') === 'on'
}

/** The name of a secret, config or cookie. */
export function validName(text: string): string {
  if (/^[\w.-]{1,128}$/.test(text)) return text
  throw invalid('name', text, 'must have at most 128 letters, digits and _.-')
}

export function rangesOf(text: string): readonly string[] {
  return itemsOf(text).map((item) => {
    const [cidr, address] = [parseCidr(item), parseAddress(item)]
    if (cidr) return formatCidr(cidr)
    if (address) return formatAddress(address)
    throw invalid('address', item, 'must be like 192.0.2.7 or 192.0.2.0/24')
  })
}

/** Parses the lines of `htpasswd -B`. Errors never quote the text, which may contain a password. */
export function usersOf(text: string): readonly User[] {
  const users = itemsOf(text.replace(/^\uFEFF?#.*$/gm, '')).map((line, at): User => {
    const [, name, bcrypt] = /^([\w.@+-]{1,128}):(\$2[aby]\$(?:0[4-9]|1[0-4])\$[./A-Za-z0-9]{53})$/.exec(line) ?? []
    if (name && bcrypt) return { name, bcrypt }
    throw new ValueError(
      `user ${at + 1} is not NAME:HASH in UTF-8 with a bcrypt hash of cost 4 to 14, as "htpasswd -nB NAME" prints it`,
    )
  })
  if (new Set(users.map(({ name }) => name)).size < users.length) throw new ValueError('a user is listed twice')
  return users
}

/**
 * Parses the addresses and subnets of upstream proxies; returns an empty list if any item is invalid. Items may also be separated by
 * spaces, as in a list that a shell has expanded.
 */
export function upstreamRangesIn(text: string): readonly string[] {
  const rangeOf = (item: string): string => {
    const address = parseAddress(item)
    const cidr = address
      ? { family: address.family, base: address.value, prefix: widthOf(address.family) }
      : parseCidr(item)
    if (!cidr?.prefix) throw invalid('range', item, 'must be like 192.0.2.0/24')
    return formatCidr(cidr)
  }
  return orElse(
    () => itemsOf(text.replace(/\s+/g, ',')).map(rangeOf),
    () => [],
  )
}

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
export function wwwCounterpart(host: string): string | undefined {
  if (host.startsWith('*.')) return undefined
  return host.startsWith('www.') ? host.slice('www.'.length) : hostOf(`www.${host}`)
}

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
