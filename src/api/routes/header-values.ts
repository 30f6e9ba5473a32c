// Parses the names and values of HTTP headers, and the URLs that labels name. All functions throw a ValueError.

import { ValueError } from '../../lib/go-text/strconv.ts'
import type { PeerUrl } from './route.ts'
import { hostOf, invalid, itemsOf, portOf } from './route-values.ts'

const MAX_HEADERS = 64
const MAX_VALUE = 8_192
const MAX_URL = 1_024
/**
 * The most words in a header's name. To remove a header, the proxy removes every spelling with `-`, `_` or `.` between the words, so each
 * further word triples the number of spellings.
 */
const MAX_WORDS = 6
/** These headers determine where an HTTP message ends, so labels must not name them. */
const FRAMING = /^(content-length|transfer-encoding)$/i
const URL_TEXT = /^[\w/:.=&%~@,;+?!*'()-]*$/

export function headerNameOf(text: string): string {
  if (/^(?=.{1,64}$)[a-z0-9][\w-]*$/i.test(text) && text.split(/[-_]/).length <= MAX_WORDS && !FRAMING.test(text))
    return text.toLowerCase().replace(/(?<=^|-)[a-z]/g, (letter) => letter.toUpperCase())
  throw invalid(
    'header',
    text,
    `must be like X-User, with at most ${MAX_WORDS} words and 64 characters, and not Content-Length or Transfer-Encoding`,
  )
}

export function headerNamesOf(text: string): readonly string[] {
  return fewHeaders([...new Set(itemsOf(text).map(headerNameOf))])
}

export function fewHeaders<T>(headers: readonly T[]): readonly T[] {
  if (headers.length > MAX_HEADERS) throw new ValueError(`${headers.length} headers, ${MAX_HEADERS} at most`)
  return headers
}

/**
 * Parses a header's value, and joins its lines into one. It may contain braces, which the proxy sends as plain text. Errors never quote
 * the value.
 */
export function headerValueOf(text: string): string {
  if (text.length > MAX_VALUE) throw new ValueError(`the value has ${text.length} characters, ${MAX_VALUE} at most`)
  const value = text.replace(/\s+/g, (space) => (/[\r\n]/.test(space) ? ' ' : space))
  if (/(?!\t)\p{Cc}/u.test(value)) throw new ValueError('the value has a control character')
  return value
}

export function realmOf(text: string): string {
  if (/^[^"\\\p{Cc}]{1,128}$/u.test(text)) return text
  throw invalid('realm', text, 'must have 1 to 128 characters, without " and \\')
}

/** Parses a list of HTTP methods, or of the headers that CORS allows. */
export function tokensOf(text: string): readonly string[] {
  return fewHeaders(itemsOf(text)).map((item) => {
    if (/^(\*|[\w-]{1,64})$/.test(item)) return item
    throw invalid('name', item, 'must be * or have at most 64 letters, digits and _-')
  })
}

export function originOf(text: string): string {
  if (/^(\*|null|[a-z][a-z0-9+.-]{0,31}:\/\/[\w.:[\]-]{1,260})\/?$/i.test(text))
    return text.replace(/\/$/, '').toLowerCase()
  throw invalid('origin', text, 'must be * or like https://app.example.com')
}

/**
 * Parses the URL of an auxiliary server, such as one for authentication, into the server and the path with its query.
 * @param stack the stack in which the host is looked up if it is the short name of a service
 */
export function peerUrlOf(text: string, stack: string | undefined): { readonly peer: PeerUrl; readonly uri: string } {
  const [, scheme, host, port, rest = ''] = /^(https?):\/\/([^/:?@]+)(?::(\d+))?([/?].*)?$/i.exec(text) ?? []
  // The error does not quote the text, which may contain a password.
  if (!scheme || !host || host.startsWith('*') || text.length > MAX_URL || !URL_TEXT.test(rest))
    throw new ValueError(
      `the URL must be like http://authelia:9091/verify, with at most ${MAX_URL} characters and no user`,
    )
  const isSecure = scheme.toLowerCase() === 'https'
  return {
    peer: { kind: 'url', isSecure, host: hostOf(host), port: port ? portOf(port) : undefined, stack, verifies: true },
    uri: rest.startsWith('/') ? rest : `/${rest}`,
  }
}

/** Parses a URL or path whose query may contain `{url}`, the request's URL. `more` lists further allowed placeholders. */
export function urlTemplateOf(text: string, ...more: readonly string[]): string {
  const plain = more
    .reduce((rest, name) => rest.replaceAll(name, ''), text)
    .replace(/\?.*/, (query) => query.replaceAll('{url}', ''))
  if (text.length <= MAX_URL && /^(\/|https?:\/\/)/.test(text) && URL_TEXT.test(plain)) return text
  throw invalid('URL', text, `must be like /oauth2/start?rd={url}, with at most ${MAX_URL} characters`)
}
