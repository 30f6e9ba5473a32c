// Translates Traefik's middlewares into the steps of a route.

import { regexesOf, regexOf } from '../api/routes/go-regex.ts'
import { headerNameOf, headerNamesOf, peerUrlOf, realmOf, urlTemplateOf } from '../api/routes/header-values.ts'
import type { Route, RouteStep } from '../api/routes/route.ts'
import {
  folderOf,
  invalid,
  itemsOf,
  numberOf,
  rangesOf,
  usersOf,
  validName,
  wordOf,
} from '../api/routes/route-values.ts'
import type { Labels } from '../api/spec.ts'
import { STACK_LABEL } from '../api/stacks/stack-plan.ts'
import { ValueError } from '../lib/go-text/strconv.ts'
import { headerSteps } from './traefik-headers.ts'
import { isLimit } from './traefik-limits.ts'
import { ifValid, TraefikOptions } from './traefik-options.ts'

/** The labels of one router, service or middleware, keyed by the rest of the label's name in lower case. */
export type Fields = ReadonlyMap<string, string>
export type Sections = ReadonlyMap<string, Fields>

export interface Middleware {
  readonly fields: Fields
  /** the stack of the service that defines it */
  readonly stack: string | undefined
  /** true: services define the middleware differently, and at least one definition may restrict access */
  readonly isDisputed: boolean
}

const MAX_MIDDLEWARES = 32
const MAX_REPLACEMENT = 256
/** Matches the middleware labels that may restrict access. A route answers 503 if such a label cannot be translated. */
const GUARDING =
  /^(basicauth(?!\.(realm|usersfile)$)|digestauth|forwardauth|ip(allow|white)list|chain|plugin|headers\.(?!ssl)\w*(host|request))/

/** Groups the labels `traefik.http.KIND.NAME.FIELD` by name. */
export function sectionsOf(labels: Labels | undefined, kind: 'routers' | 'services' | 'middlewares'): Sections {
  const prefix = `traefik.http.${kind}.`
  const sections = new Map<string, Map<string, string>>()
  for (const [label, value] of Object.entries(labels ?? {})) {
    if (!label.toLowerCase().trim().startsWith(prefix)) continue
    const [name = '', ...field] = label.toLowerCase().trim().slice(prefix.length).split('.')
    sections.set(name, (sections.get(name) ?? new Map<string, string>()).set(field.join('.'), value.trim()))
  }
  return sections
}

/** The middlewares of all these services, because a router may use any service's middleware. */
export function sharedMiddlewares(all: readonly (Labels | undefined)[]): ReadonlyMap<string, Middleware> {
  const found = new Map<string, Middleware>()
  for (const labels of all)
    for (const [name, fields] of sectionsOf(labels, 'middlewares')) {
      const known = found.get(name)
      const both = [...fields, ...(known?.fields ?? fields)]
      const differs = both.some(
        ([key, value]) => fields.get(key) !== value || (known?.fields ?? fields).get(key) !== value,
      )
      const isDisputed = known?.isDisputed || (differs && both.some(([key]) => GUARDING.test(key)))
      found.set(name, { fields, stack: labels?.[STACK_LABEL], isDisputed })
    }
  return found
}

/** The name in a reference such as `auth@swarm`. Names of other providers keep their suffix, so they match no label. */
export function referenced(text: string): string {
  return text.toLowerCase().replace(/@(docker|swarm)$/, '')
}

/**
 * @param ignored called with each label that the steps leave out
 * @param met called with each middleware. It must read the options of a limit, which is no step.
 * @throws {ValueError} if a middleware that may restrict access cannot be translated
 */
export function middlewareSteps(
  list: string,
  scheme: Route['scheme'],
  find: (name: string) => Middleware | undefined,
  ignored: (label: string) => void,
  met: (options: TraefikOptions) => void = () => {},
): readonly RouteStep[] {
  const names = list === '' ? [] : [...itemsOf(list)]
  const steps: RouteStep[] = []
  for (let count = 1; names.length > 0; count++) {
    if (count > MAX_MIDDLEWARES) throw new ValueError(`the router has more than ${MAX_MIDDLEWARES} middlewares`)
    const name = referenced(names.shift()!)
    const found = find(name)
    const [type, second] = new Set([...(found?.fields.keys() ?? [])].map((field) => field.split('.')[0]))
    if (!found || type === undefined)
      throw new ValueError(
        `no label defines the middleware ${name}: give a service the labels traefik.http.middlewares.${name}.…`,
      )
    if (second !== undefined) throw new ValueError(`the middleware ${name} has two types`)
    if (found.isDisputed) throw new ValueError(`several services define the middleware ${name} in different ways`)
    const options = new TraefikOptions(name, type, found.fields)
    met(options)
    if (isLimit(options)) continue
    if (type === 'chain') names.unshift(...options.required('middlewares', itemsOf))
    else steps.push(...stepsOf(type, options, scheme, found.stack))
    for (const field of options.unread) {
      if (GUARDING.test(field)) throw new ValueError(`${field} of the middleware ${name} is not supported`)
      ignored(`traefik.http.middlewares.${name}.${field}`)
    }
  }
  return steps
}

function stepsOf(
  type: string,
  options: TraefikOptions,
  from: Route['scheme'],
  stack: string | undefined,
): readonly RouteStep[] {
  switch (type) {
    case 'basicauth':
      return [basicAuthStep(options)]
    case 'forwardauth':
      return [forwardAuthStep(options, stack)]
    case 'ipallowlist':
    case 'ipwhitelist':
      return [allowStep(options)]
    case 'headers':
      return headerSteps(options, from)
    case 'redirectscheme': {
      const scheme = options.required('scheme', (text) => wordOf(text, 'https', 'http'))
      const permanent = options.isOn('permanent')
      // The proxy listens only on ports 80 and 443.
      options.ifValid('port', (text) => wordOf(text, scheme === 'https' ? '443' : '80'))
      return scheme === from ? [] : [{ kind: 'redirect', scheme, host: '', permanent }]
    }
    case 'redirectregex': {
      const [regex, to] = [options.required('regex', regexOf), options.required('replacement', replacementOf)]
      return [{ kind: 'redirect-regex', regex, to, permanent: options.isOn('permanent') }]
    }
    case 'stripprefix':
      options.skip('forceslash')
      return [{ kind: 'strip-prefix', prefixes: options.required('prefixes', itemsOf).map(folderOf) }]
    case 'stripprefixregex':
      return [{ kind: 'strip-regex', regexes: options.required('regex', regexesOf) }]
    case 'addprefix':
      return [{ kind: 'add-prefix', prefix: options.required('prefix', folderOf) }]
    case 'replacepath':
      return [{ kind: 'replace-path', regex: '^.*$', to: options.required('path', replacementOf) }]
    case 'replacepathregex': {
      const regex = options.required('regex', regexOf)
      return [{ kind: 'replace-path', regex, to: options.optional('replacement', replacementOf) ?? '' }]
    }
    case 'buffering': {
      options.skip('memrequestbodybytes', 'memresponsebodybytes')
      const sizeBytes = options.optional('maxrequestbodybytes', (text) =>
        numberOf('size', text, 0, Number.MAX_SAFE_INTEGER),
      )
      return sizeBytes ? [{ kind: 'max-body', sizeBytes }] : []
    }
    case 'errors':
      return ifValid(() => [errorPagesStep(options)]) ?? []
    // Compression is an option of the route, not a step.
    case 'compress':
      options.skip('')
      options.ifValid('excludedcontenttypes', (text) => wordOf(text, 'text/event-stream'))
      return []
    // The proxy already retries on every route.
    case 'retry':
      options.skip('attempts', 'initialinterval')
      return []
    // These middlewares do not control access, so a route also works without them.
    case 'circuitbreaker':
    case 'contenttype':
      return []
    default:
      throw new ValueError(`middlewares of the type ${type} are not supported`)
  }
}

const WEAK_USER = /^[\w.@+-]{1,128}:(?:\$(?:apr)?1\$[^$\s]{1,8}\$[./A-Za-z0-9]{22}|\{SHA\}[+/A-Za-z0-9]{27}=)$/

function basicAuthStep(options: TraefikOptions): RouteStep {
  if (options.unread.includes('basicauth.usersfile') && !options.unread.includes('basicauth.users'))
    throw new ValueError('the proxy cannot read basicauth.usersfile: list the users in basicauth.users')
  // If a user is listed twice, the last line wins.
  const lines = [...new Map(options.required('users', itemsOf).map((line) => [line.split(':')[0], line])).values()]
  const weakUsers = lines.filter((line) => WEAK_USER.test(line))
  const others = lines.filter((line) => !WEAK_USER.test(line))
  const users = others.length > 0 ? ifValid(() => usersOf(others.join())) : []
  if (!users)
    throw new ValueError(
      'a user is not NAME:HASH with a hash in bcrypt (cost 4 to 14), MD5 or SHA-1; in a stack file, write each $ as $$',
    )
  return {
    kind: 'basic-auth',
    users,
    weakUsers: weakUsers.length > 0 ? weakUsers : undefined,
    realm: options.ifValid('realm', realmOf) ?? 'traefik',
    userHeader: options.optional('headerfield', headerNameOf),
    removes: options.isOn('removeheader'),
  }
}

function allowStep(options: TraefikOptions): RouteStep {
  const status = options.optional('rejectstatuscode', (text) => numberOf('status', text, 200, 599))
  if (options.optional('ipstrategy.depth', (text) => text !== '0'))
    throw new ValueError('ipstrategy.depth is not supported: set the trusted proxies of the cluster instead')
  return { kind: 'allow', ranges: options.required('sourcerange', rangesOf), status }
}

/** @param stack the stack of the service whose labels define the middleware */
function forwardAuthStep(options: TraefikOptions, stack: string | undefined): RouteStep {
  const { peer, uri } = options.required('address', (text) => peerUrlOf(text, stack))
  // These options are irrelevant: the proxy always writes the forwarded headers itself, and never buffers a body.
  options.skip('trustforwardheader', 'headerfield', 'maxbodysize', 'maxresponsebodysize', 'tls')
  for (const option of ['forwardbody', 'preserverequestmethod'])
    if (options.isOn(option)) throw new ValueError(`forwardauth.${option} is not supported`)
  return {
    kind: 'forward-auth',
    peer: { ...peer, verifies: !options.isOn('tls.insecureskipverify') },
    uri,
    copied: options.optional('authresponseheaders', headerNamesOf) ?? [],
    sent: options.optional('authrequestheaders', headerNamesOf),
    cookies: options.optional('addauthcookiestoresponse', (text) => itemsOf(text).map(validName)),
    signIn: options.optional('authsigninurl', urlTemplateOf),
    resolvesLocation: !options.isOn('preservelocationheader'),
  }
}

function errorPagesStep(options: TraefikOptions): RouteStep {
  const statuses = options.required('status', statusesOf)
  const uri = options.optional('query', (text) =>
    urlTemplateOf(text.replace(/^\/?/, '/'), '{status}', '{originalStatus}'),
  )
  const rewrites = options.keysOf('statusrewrites').map((key) => ({
    statuses: statusesOf(key).filter((status) => statuses.includes(status)),
    to: options.required(`statusrewrites.${key}`, statusOf),
  }))
  const name = options.required('service', referenced)
  return { kind: 'error-pages', peer: { kind: 'traefik-service', name }, uri: uri ?? '/', statuses, rewrites }
}

function statusOf(text: string): number {
  return numberOf('status', text, 200, 599)
}

function statusesOf(text: string): readonly number[] {
  const ranges = itemsOf(text).map((item) => item.split('-').map((end) => statusOf(end.trim())))
  const all = Array.from({ length: 400 }, (_, at) => 200 + at)
  return all.filter((status) => ranges.some(([first = 0, last = first]) => status >= first && status <= last))
}

/** Validates a replacement, and normalizes group references from `${1}` to `$1`. */
function replacementOf(text: string): string {
  if (text.length <= MAX_REPLACEMENT && /^(?:[\w/:.=&%~@,+?#-]|\$[1-9](?!\w)|\$\{[1-9]\})+$/.test(text))
    return text.replace(/[{}]/g, '')
  throw invalid(
    'replacement',
    text,
    `must be a URL of at most ${MAX_REPLACEMENT} characters, with groups from $1 to $9`,
  )
}
