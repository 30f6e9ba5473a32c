// Translates Traefik's HostRegexp. The proxy looks up routes and certificates by host, so an expression is converted to host names or a
// wildcard where possible.

import { quoted, regexOf } from '../api/routes/go-regex.ts'
import type { Route } from '../api/routes/route.ts'
import { hostOf, orElse } from '../api/routes/route-values.ts'

const MAX_NAMES = 64
/** `{name}` or `{name:expression}` of Traefik 2 */
const VARIABLE = /\{[a-z_]\w*(?::((?:[^{}]|\{[\d,]+\})+))?\}/i
const EVERY_HOST = /^\^?(?:\(\?:)?\(?(?:\.|\[a-z(?:0-9)?(?:-\.|\.-)\])[+*]\)?\$?$/
const CHOICE = /\((?:\?:)?((?:[\w|-]|\\\.)*)\)(\?)?/

/** The regular expression for a Traefik 2 template; undefined if the text has no variable. */
export function templateRegex(text: string, byDefault: string): string | undefined {
  if (!VARIABLE.test(text)) return undefined
  const parts: readonly (string | undefined)[] = text.split(VARIABLE)
  return parts.map((part, at) => (at % 2 === 0 ? quoted(part ?? '') : `(?:${part ?? byDefault})`)).join('')
}

export function hostsMatching(text: string): readonly Pick<Route, 'host' | 'when'>[] {
  const regex = hostRegexOf(text)
  if (EVERY_HOST.test(regex)) return [{ host: '' }]
  const names = /^\^.*\$$/.test(regex) ? namesOf(regex.slice(1, -1)) : undefined
  if (names) return names.map((host) => ({ host }))
  // Also matches a trailing dot, so that a client cannot bypass an access check by appending one to the host name.
  const when = [{ kind: 'host', regex: `(?i)${regex.replace(/(?<!\\)\$(?=$|[|)])/g, '\\.?$$')}` } as const]
  const [, first = '', domain] = /^(.*?)((?:\\\.[\w-]+){2,}|\\\.localhost)\$?$/.exec(regex) ?? []
  const wildcard =
    domain &&
    orElse(
      () => hostOf(`*${domain.replaceAll('\\', '')}`),
      () => undefined,
    )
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
  return orElse(
    () => [...new Set(open.map((one) => hostOf(one.replaceAll('\\', ''))))],
    () => undefined,
  )
}
