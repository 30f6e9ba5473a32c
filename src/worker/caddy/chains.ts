// Splits a route's handlers into a "chain", which is a template in Caddy's configuration, and the values for that template, which are
// stored in the lookup table (table-files.ts). Routes that differ only in their values share a chain, so they can be added and removed
// without a reload of Caddy.

import { createHash } from 'node:crypto'
import { BACKEND_SUFFIX, HELD_PREFIX } from '../../api/networks/backend-address.ts'
import { quoted } from '../../api/routes/go-regex.ts'
import type { CaddyRoute } from './caddy-routes.ts'

export interface Chain {
  /** a hash of the routes */
  readonly id: string
  readonly routes: readonly CaddyRoute[]
}

export interface ChainAndValues {
  readonly chain: Chain
  /** the values in one string, each preceded by `|` */
  readonly values: string
  /** The two parts of the chain: a regex for `values`, and the routes that read its groups if the regex is named VALUES_REGEX. */
  readonly parts: { readonly pattern: string; readonly routes: readonly CaddyRoute[] }
}

export const VALUES_REGEX = 'values'

/** Matches the JSON paths (see `mapTexts`) in handlers and matchers at which Caddy fills in placeholders for each request. */
const OPEN_PLACES: readonly RegExp[] = [
  /^reverse_proxy\.dynamic_upstreams\.(?:name|port)$/,
  /^(?:reverse_proxy\.)?headers\.(?:request|response)\.(?:set|add)\.(?!Content-Type$)/,
  /^(?:reverse_proxy\.)?headers\.(?:request|response)\.replace\..*\.(?:search|replace)$/,
  /^static_response\.headers\.Location$/,
  /^rewrite\.(?:strip_path_prefix|path_regexp\.replace)$/,
  /^vars\.(?!handler$)/,
  /^map\.source$/,
]
/** Matches the JSON paths of path matchers. Caddy turns their patterns to lower case when it loads them, so `chainOf` does that too. */
const PATH_MATCHER = /^match(?:\.not)*\.path$/
/**
 * The parts of a text that stay in the chain: placeholders, the end of a path's pattern, and what surrounds a service's id in its DNS
 * names. A path or an id then stands only once in the values. An entry that outgrows one file name costs each request further lookups.
 */
const FIXED_PART = new RegExp(String.raw`(\{[^{}]*\}|/?\*$|^${quoted(HELD_PREFIX)}|${quoted(BACKEND_SUFFIX)}\.$)`)
/** Characters that cannot be stored in the table: a file name cannot hold them, or Caddy would read them as an escape or placeholder. */
const UNFIT = /[^ -~]|[{|}\\]/
const MAX_VALUES_LENGTH = 1_500

/** Splits the handlers into a chain and its values. A value that cannot be stored in the table stays in the chain as literal text. */
export function chainOf(handlers: readonly CaddyRoute[]): ChainAndValues {
  let values = ''
  const numbers = new Map<string, number>()
  const lift = (text: string, place: string): string => {
    const parts = text.split(FIXED_PART)
    if (parts.some((part, at) => at % 2 === 0 && UNFIT.test(part))) return text
    const lifted = parts.map((part, at) => {
      const key = `${place} ${part}`
      if (!numbers.has(key)) {
        if (at % 2 === 1 || !/\w/.test(part) || values.length + part.length >= MAX_VALUES_LENGTH) return part
        values += `|${part}`
        numbers.set(key, numbers.size + 1)
      }
      return `{http.regexp.${VALUES_REGEX}.${numbers.get(key)}}`
    })
    return lifted.join('')
  }
  const open = mapTexts(reachable(handlers), '', (text, place) => {
    if (PATH_MATCHER.test(place)) return lift(text.toLowerCase(), place)
    return OPEN_PLACES.some((one) => one.test(place)) ? lift(text, place) : text
  }) as readonly CaddyRoute[]
  const pattern = String.raw`\|([^|]*)`.repeat(numbers.size)
  const split = { name: VALUES_REGEX, pattern: `^${pattern}$` }
  const routes = [
    {
      match: [{ vars_regexp: { '{http.vars.values}': split } }],
      handle: [{ handler: 'subroute', routes: open }],
    },
  ]
  return { chain: { id: hashOf(JSON.stringify(routes)), routes }, values, parts: { pattern, routes: open } }
}

/** A handler that puts the values into the request variable from which the next chain reads them. */
export function withValues(values: string): object {
  return { handler: 'vars', values }
}

/** A hash of the text. It has 96 bits, so that nobody can craft route labels whose hash collides with that of another service's routes. */
export function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 24)
}

/** Drops the routes after an unconditional response. They never run, and would only increase the number of distinct chains. */
function reachable(routes: readonly CaddyRoute[]): readonly CaddyRoute[] {
  const isAnswer = (one: object): boolean => 'handler' in one && one.handler === 'static_response'
  const last = routes.findIndex(({ match, group, handle }) => !match && !group && handle.some(isAnswer))
  return last < 0 ? routes : routes.slice(0, last + 1)
}

/** Maps all strings in the JSON. A string's `place` is the name of its handler (or `match`), followed by the keys that lead to it. */
function mapTexts(json: unknown, place: string, change: (text: string, place: string) => string): unknown {
  if (typeof json === 'string') return change(json, place)
  if (Array.isArray(json)) return json.map((item) => mapTexts(item, place, change))
  if (typeof json !== 'object' || json === null) return json
  const isModule = place.endsWith('.handle') && 'handler' in json
  const below = (key: string): string =>
    key === 'match' && 'handle' in json ? key : `${isModule ? String(json.handler) : place}.${key}`
  return Object.fromEntries(Object.entries(json).map(([key, value]) => [key, mapTexts(value, below(key), change)]))
}
