// Parses the rule of a Traefik router (versions 2 and 3) into its alternatives, each with one host and one path.

import { quoted, regexOf } from '../api/routes/go-regex.ts'
import { headerNameOf, headerValueOf } from '../api/routes/header-values.ts'
import { type Condition, MAX_ROUTES, type Route } from '../api/routes/route.ts'
import { hostOf, invalid, pathOf, rangesOf } from '../api/routes/route-values.ts'
import { ValueError } from '../lib/go-text/strconv.ts'
import { ifValid } from './traefik-options.ts'

export type Alternative = Pick<Route, 'host' | 'path' | 'match' | 'when'>

const MAX_RULE = 4_096
const MAX_DEPTH = 16
/** Each alternative has its own copy of the conditions. This limits their total length as JSON. */
const MAX_CONDITIONS = 64 * 1024
const ALL: Alternative = { host: '', path: '', match: 'prefix' }

/** @throws {ValueError} */
export function parseRule(rule: string): readonly Alternative[] {
  if (rule.length > MAX_RULE) throw new ValueError(`the rule has more than ${MAX_RULE} characters`)
  const tokens: string[] = rule.match(/`[^`]*`|"[^"]*"|\w+|&&|\|\||\S/g) ?? []
  const take = (token: string): boolean => tokens[0] === token && tokens.shift() !== undefined
  const unexpected = (): ValueError =>
    new ValueError(
      tokens.length === 0 ? 'the rule is incomplete' : `${tokens[0]} is not supported at its place in the rule`,
    )
  const values = (): readonly string[] => {
    const found: string[] = []
    do {
      if (!/^[`"]./.test(tokens[0] ?? '')) throw unexpected()
      const token = tokens.shift()!
      found.push(token.startsWith('"') ? token.slice(1, -1).replaceAll('\\\\', '\\') : token.slice(1, -1))
    } while (take(','))
    return found
  }
  const term = (depth: number): readonly Alternative[] => {
    if (depth > MAX_DEPTH) throw new ValueError(`the rule has more than ${MAX_DEPTH} levels of parentheses`)
    if (take('!')) return [only({ kind: 'none', of: term(depth + 1).map(conditionsOf) })]
    const name = /^\w/.test(tokens[0] ?? '') ? tokens.shift() : undefined
    if (!take('(')) throw unexpected()
    const found = name ? matcher(name, values()) : either(depth + 1)
    if (!take(')')) throw unexpected()
    return found
  }
  const either = (depth: number): readonly Alternative[] => {
    const found: Alternative[] = []
    do {
      let all = term(depth)
      while (take('&&')) all = bounded(product(all, term(depth)))
      found.push(...all)
    } while (take('||'))
    return bounded(found)
  }
  const found = either(0)
  if (tokens.length > 0) throw unexpected()
  if (found.length === 0) throw new ValueError('no request can match the rule')
  return found
}

/** Whether a route for the host `outer` takes requests for `inner`. */
export function includesHost(outer: string, inner: string): boolean {
  return outer === '' || outer === inner || outer === inner.replace(/^[^.]+/, '*')
}

function matcher(name: string, values: readonly string[]): readonly Alternative[] {
  const [first = '', second] = values
  switch (name.toLowerCase()) {
    case 'host':
    case 'hostheader':
      return values.map((value) => ({ ...ALL, host: value === '*' ? '' : hostOf(value) }))
    case 'hostregexp':
      return values.flatMap(hostsMatching).map((found) => ({ ...ALL, ...found }))
    case 'pathprefix':
      return values.map((value) => (value === '/' ? ALL : pathAlternative(value, 'prefix')))
    case 'path':
      return values.map((value) => pathAlternative(value, 'exact'))
    case 'pathregexp':
      return values.map((value) => only({ kind: 'path', regex: regexOf(value) }))
    case 'method':
      return [only({ kind: 'method', names: values.map((value) => plainOf('method', value).toUpperCase()) })]
    case 'clientip':
      return [only({ kind: 'client', ranges: rangesOf(values.join()) })]
    case 'header':
    case 'headers':
    case 'headerregexp':
    case 'headersregexp': {
      if (second === undefined || values.length > 2) throw new ValueError(`${name} needs a name and a value`)
      const regex = /regexp$/i.test(name) ? regexOf(second) : `^${quoted(headerValueOf(second))}$`
      return [only({ kind: 'header', name: headerNameOf(first), regex })]
    }
    case 'query': {
      const pairs = first.includes('=') ? values.map((value) => value.split('=')) : [values]
      const when = pairs.map(([key = '', value = '', ...more]): Condition => {
        if (more.length > 0) throw new ValueError(`${name} needs a name and a value`)
        return { kind: 'query', name: plainOf('name', key), value: value && plainOf('value', value) }
      })
      return [{ ...ALL, when }]
    }
    default:
      throw new ValueError(`${name} is not supported`)
  }
}

function only(condition: Condition): Alternative {
  return { ...ALL, when: [condition] }
}

function plainOf(what: string, text: string): string {
  if (/^[\w.~@:/-]{1,256}$/.test(text)) return text
  throw invalid(what, text, 'must have at most 256 letters, digits and _.~@:/-')
}

function pathAlternative(text: string, match: 'prefix' | 'exact'): Alternative {
  const template = templateRegex(text, '[^/]+')
  if (template === undefined) return { ...ALL, path: pathOf(text), match }
  return only({ kind: 'path', regex: regexOf(`^${template}${match === 'exact' ? '$' : ''}`) })
}

function conditionsOf({ host, path, match, when = [] }: Alternative): readonly Condition[] {
  const ofHost: Condition = { kind: 'host', regex: `(?i)^${quoted(host).replace('\\*', '[^.]+')}\\.?$` }
  const ofPath: Condition = { kind: 'plain-path', path, isExact: match === 'exact' }
  return [...(host ? [ofHost] : []), ...(path ? [ofPath] : []), ...when]
}

function bounded(all: readonly Alternative[]): readonly Alternative[] {
  const length = all.reduce((sum, { when }) => sum + (when ? JSON.stringify(when).length : 0), 0)
  if (length > MAX_CONDITIONS) throw new ValueError('the rule has too many conditions in its alternatives')
  return all
}

function product(left: readonly Alternative[], right: readonly Alternative[]): readonly Alternative[] {
  if (left.length * right.length > MAX_ROUTES) throw new ValueError(`the rule has more than ${MAX_ROUTES} alternatives`)
  return left.flatMap((a) =>
    right.flatMap((b) => {
      const narrower = includesPath(a, b) ? b : includesPath(b, a) ? a : undefined
      const host = includesHost(a.host, b.host) ? b.host : includesHost(b.host, a.host) ? a.host : undefined
      const when = [...(a.when ?? []), ...(b.when ?? [])]
      if (!narrower || host === undefined) return []
      return [{ host, path: narrower.path, match: narrower.match, ...(when.length > 0 && { when }) }]
    }),
  )
}

function includesPath(outer: Alternative, inner: Alternative): boolean {
  if (outer.match === 'exact') return inner.match === 'exact' && inner.path === outer.path
  return inner.path.startsWith(outer.path)
}

const MAX_NAMES = 64
/** `{name}` or `{name:expression}` of Traefik 2 */
const VARIABLE = /\{[a-z_]\w*(?::((?:[^{}]|\{[\d,]+\})+))?\}/i
const EVERY_HOST = /^\^?(?:\(\?:)?\(?(?:\.|\[a-z(?:0-9)?(?:-\.|\.-)\])[+*]\)?\$?$/
const CHOICE = /\((?:\?:)?((?:[\w|-]|\\\.)*)\)(\?)?/

/** The regular expression for a Traefik 2 template; undefined if the text has no variable. */
function templateRegex(text: string, byDefault: string): string | undefined {
  if (!VARIABLE.test(text)) return undefined
  const parts: readonly (string | undefined)[] = text.split(VARIABLE)
  return parts.map((part, at) => (at % 2 === 0 ? quoted(part ?? '') : `(?:${part ?? byDefault})`)).join('')
}

/**
 * Translates Traefik's HostRegexp. The proxy looks up routes and certificates by host, so an expression is converted to host names or a
 * wildcard where possible.
 */
function hostsMatching(text: string): readonly Pick<Route, 'host' | 'when'>[] {
  const regex = hostRegexOf(text)
  if (EVERY_HOST.test(regex)) return [{ host: '' }]
  const names = /^\^.*\$$/.test(regex) ? namesOf(regex.slice(1, -1)) : undefined
  if (names) return names.map((host) => ({ host }))
  // Also matches a trailing dot, so that a client cannot bypass an access check by appending one to the host name.
  const when = [{ kind: 'host', regex: `(?i)${regex.replace(/(?<!\\)\$(?=$|[|)])/g, '\\.?$$')}` } as const]
  const [, first = '', domain] = /^(.*?)((?:\\\.[\w-]+){2,}|\\\.localhost)\$?$/.exec(regex) ?? []
  const wildcard = domain && ifValid(() => hostOf(`*${domain.replaceAll('\\', '')}`))
  if (!wildcard) return [{ host: '', when }]
  const isOneLevel = /^\^(?:\(\?:|\()?\[(?:[\w-]+|\^\\?\.)\]\+\)?$/.test(first) && regex.endsWith('$')
  return [{ host: wildcard, when }, ...(isOneLevel ? [] : [{ host: '', when }])]
}

function hostRegexOf(text: string): string {
  const template = templateRegex(text, '[^.]+')
  return regexOf(template === undefined ? text : `^${template}$`)
}

/** All names that the expression matches; undefined unless it consists only of literal text and alternatives. */
function namesOf(regex: string): readonly string[] | undefined {
  let open: readonly string[] = [regex]
  while (open.length <= MAX_NAMES && open.some((one) => CHOICE.test(one)))
    open = open.flatMap((one) => {
      const [whole, choices = '', optional] = CHOICE.exec(one) ?? []
      return whole
        ? [...choices.split('|'), ...(optional ? [''] : [])].map((choice) => one.replace(whole, choice))
        : [one]
    })
  if (open.length > MAX_NAMES || !open.every((one) => /^(?:[\w-]|\\\.)+$/.test(one))) return undefined
  return ifValid(() => [...new Set(open.map((one) => hostOf(one.replaceAll('\\', ''))))])
}
