// Translates Traefik's middlewares into the steps of a route.

import { ValueError } from '../../lib/go-text/strconv.ts'
import type { Labels } from '../spec.ts'
import type { Route, Step } from './route.ts'
import { folderOf, invalid, itemsOf, numberOf, rangesOf, switchOf, usersOf, wordOf } from './route-values.ts'

/** The labels of one router, service or middleware, by the rest of their names in lower case. */
export type Fields = ReadonlyMap<string, string>
export type Sections = ReadonlyMap<string, Fields>

const MAX_MIDDLEWARES = 32
const MAX_REGEX = 256
/** These middlewares decide nothing about who gets in, so a route also works without them. */
const DISPENSABLE = /^(headers|ratelimit|inflightreq|retry|circuitbreaker|errors|contenttype)$/

/** Groups the labels `traefik.http.KIND.NAME.FIELD` by name. */
export function sectionsOf(labels: Labels | undefined, kind: 'routers' | 'services' | 'middlewares'): Sections {
  const prefix = `traefik.http.${kind}.`
  const sections = new Map<string, Map<string, string>>()
  for (const [label, value] of Object.entries(labels ?? {})) {
    if (!label.toLowerCase().startsWith(prefix)) continue
    const [name = '', ...field] = label.toLowerCase().trim().slice(prefix.length).split('.')
    sections.set(name, (sections.get(name) ?? new Map<string, string>()).set(field.join('.'), value.trim()))
  }
  return sections
}

/** The name in a reference such as `auth@swarm`. Names of other providers keep their suffix, so no label defines them. */
export function referenced(text: string): string {
  return text.toLowerCase().replace(/@(docker|swarm)$/, '')
}

/**
 * @param ignored called with each label that the steps leave out
 * @throws {ValueError} if a middleware that may restrict access cannot be translated
 */
export function middlewareSteps(
  list: string,
  scheme: Route['scheme'],
  find: (name: string) => Fields | undefined,
  ignored: (label: string) => void,
): readonly Step[] {
  const names = list === '' ? [] : [...itemsOf(list)]
  const steps: Step[] = []
  for (let count = 1; names.length > 0; count++) {
    if (count > MAX_MIDDLEWARES) throw new ValueError(`the router has more than ${MAX_MIDDLEWARES} middlewares`)
    const name = referenced(names.shift()!)
    const unread = new Map(find(name))
    const [type, second] = new Set([...unread.keys()].map((field) => field.split('.')[0]))
    if (type === undefined) throw new ValueError(`no label defines the middleware ${name}`)
    if (second !== undefined) throw new ValueError(`the middleware ${name} has two types`)
    const read = (field: string, byDefault?: string): string => {
      const value = unread.get(`${type}.${field}`) ?? byDefault
      if (value === undefined) throw new ValueError(`the middleware ${name} needs ${type}.${field}`)
      unread.delete(`${type}.${field}`)
      return value
    }
    if (type === 'chain') names.unshift(...itemsOf(read('middlewares')))
    else if (type === 'compress') unread.delete(type)
    else if (!DISPENSABLE.test(type)) steps.push(...stepsOf(type, scheme, read))
    for (const field of unread.keys()) {
      if (field.includes('.ipstrategy')) throw new ValueError(`${field} is not supported`)
      ignored(`traefik.http.middlewares.${name}.${field}`)
    }
  }
  return steps
}

function stepsOf(
  type: string,
  from: Route['scheme'],
  read: (field: string, byDefault?: string) => string,
): readonly Step[] {
  switch (type) {
    case 'redirectscheme': {
      const scheme = wordOf(read('scheme'), 'https', 'http')
      const permanent = switchOf(read('permanent', 'false'))
      return scheme === from ? [] : [{ kind: 'redirect', scheme, host: '', permanent }]
    }
    case 'redirectregex': {
      const permanent = switchOf(read('permanent', 'false'))
      return [
        { kind: 'redirect-regex', regex: regexOf(read('regex')), to: replacementOf(read('replacement')), permanent },
      ]
    }
    case 'basicauth':
      return [{ kind: 'basic-auth', users: usersOf(read('users')) }]
    case 'stripprefix':
      return [{ kind: 'strip-prefix', prefixes: itemsOf(read('prefixes')).map(folderOf) }]
    case 'addprefix':
      return [{ kind: 'add-prefix', prefix: folderOf(read('prefix')) }]
    case 'ipallowlist':
    case 'ipwhitelist':
      return [{ kind: 'allow', ranges: rangesOf(read('sourcerange')) }]
    case 'buffering': {
      const sizeBytes = numberOf('size', read('maxrequestbodybytes', '0'), 0, Number.MAX_SAFE_INTEGER)
      return sizeBytes === 0 ? [] : [{ kind: 'max-body', sizeBytes }]
    }
    default:
      throw new ValueError(`middlewares of the type ${type} are not supported`)
  }
}

/**
 * Accepts only the syntax that Go and JavaScript share, because one expression that Caddy cannot compile would make it
 * refuse the routes of all services.
 */
function regexOf(text: string): string {
  const shared =
    /^(?:[\w/:=&%~@,.*+?|^$)-]|\\[./?+:dw-]|\((?:\?:|(?!\?))|\[\^?(?:a-z|A-Z|0-9|[/._:?]|\\[./:dw])+-?\])+$/
  try {
    if (text.length <= MAX_REGEX && shared.test(text) && new RegExp(text)) return text
  } catch {
    // the error below names the expression
  }
  throw invalid(
    'regular expression',
    text,
    `must have at most ${MAX_REGEX} characters, and no counts, flags or named groups`,
  )
}

/** Writes groups as `$1`, with one digit. */
function replacementOf(text: string): string {
  if (text.length <= MAX_REGEX && /^(?:[\w/:.=&%~@,+?#-]|\$[1-9](?!\w)|\$\{[1-9]\})+$/.test(text))
    return text.replace(/[{}]/g, '')
  throw invalid('replacement', text, `must be a URL of at most ${MAX_REGEX} characters, with groups from $1 to $9`)
}
