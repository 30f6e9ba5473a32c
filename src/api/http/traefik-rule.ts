// Parses the rule of a Traefik router (versions 2 and 3) into its alternatives, each with one host and one path.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { MAX_ROUTES, type Route } from './route.ts'
import { hostOf, pathOf } from './route-values.ts'

export type Alternative = Pick<Route, 'host' | 'path' | 'match'>

const MAX_RULE = 4_096
const MAX_DEPTH = 16
const ALL: Alternative = { host: '', path: '', match: 'prefix' }

/** @throws {ValueError} for all but Host, Path, PathPrefix, `&&`, `||` and parentheses */
export function parseRule(rule: string): readonly Alternative[] {
  if (rule.length > MAX_RULE) throw new ValueError(`the rule has more than ${MAX_RULE} characters`)
  const tokens: string[] = rule.match(/`[^`]*`|"[^"]*"|\w+|&&|\|\||\S/g) ?? []
  const take = (token: string): boolean => tokens[0] === token && tokens.shift() !== undefined
  const unexpected = (): ValueError =>
    new ValueError(
      tokens.length === 0 ? 'the rule is incomplete' : `${tokens[0]} is not supported at its place in the rule`,
    )
  const value = (): string => {
    if (!/^[`"]./.test(tokens[0] ?? '')) throw unexpected()
    return tokens.shift()!.slice(1, -1)
  }
  const term = (depth: number): readonly Alternative[] => {
    if (depth > MAX_DEPTH) throw new ValueError(`the rule has more than ${MAX_DEPTH} levels of parentheses`)
    const name = /^\w/.test(tokens[0] ?? '') ? tokens.shift() : undefined
    if (!take('(')) throw unexpected()
    const found = name ? [matcher(name, value())] : either(depth + 1)
    while (name && take(',')) found.push(matcher(name, value()))
    if (!take(')')) throw unexpected()
    return found
  }
  const either = (depth: number): Alternative[] => {
    const found: Alternative[] = []
    do {
      let all = term(depth)
      while (take('&&')) all = product(all, term(depth))
      found.push(...all)
    } while (take('||'))
    return found
  }
  const found = either(0)
  if (tokens.length > 0) throw unexpected()
  if (found.length === 0) throw new ValueError('no request can match the rule')
  return found
}

function matcher(name: string, value: string): Alternative {
  switch (name.toLowerCase()) {
    case 'host':
    case 'hostheader':
      return { ...ALL, host: hostOf(value) }
    case 'pathprefix':
      return value === '/' ? ALL : { ...ALL, path: pathOf(value) }
    case 'path':
      return { ...ALL, path: pathOf(value), match: 'exact' }
    default:
      throw new ValueError(`${name} is not supported`)
  }
}

function product(left: readonly Alternative[], right: readonly Alternative[]): readonly Alternative[] {
  if (left.length * right.length > MAX_ROUTES) throw new ValueError(`the rule has more than ${MAX_ROUTES} alternatives`)
  return left.flatMap((a) =>
    right.flatMap((b) => {
      const narrower = includes(a, b) ? b : includes(b, a) ? a : undefined
      return !narrower || (a.host && b.host && a.host !== b.host) ? [] : [{ ...narrower, host: a.host || b.host }]
    }),
  )
}

function includes(outer: Alternative, inner: Alternative): boolean {
  if (outer.match === 'exact') return inner.match === 'exact' && inner.path === outer.path
  return inner.path.startsWith(outer.path)
}
