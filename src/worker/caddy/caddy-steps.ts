// Turns the steps of a route, such as redirects, access checks and changes of the path, into Caddy's routes. They run before the request is
// forwarded.

import type { Step } from '../../api/routes/route.ts'
import { basicAuthRoutes } from './caddy-basic-auth.ts'
import { SCHEME } from './caddy-front.ts'
import { cookieRoutes, corsRoutes, headerRoutes, literal, setInRequest } from './caddy-headers.ts'
import { errorPageRoutes, forwardAuthRoutes } from './caddy-peers.ts'
import { answer, type CaddyRoute, page, redirect, whenMatches } from './caddy-routes.ts'

/** Refuses paths with `..`. A back end may resolve them differently from the proxy, and serve a path that has another route. */
export const NO_DOT_SEGMENTS: readonly CaddyRoute[] = whenMatches(
  'dots',
  '{http.request.uri.path}',
  String.raw`[/\\]\.\.(?:[/\\;]|$)`,
  'yes',
  [answer(400, 'Bad Request\n')],
)

/**
 * Matches a slash in any spelling: escaped, repeated, or with `.` segments. Caddy matches a path after it has decoded and cleaned it, but
 * rewrites the path as the client wrote it.
 */
const SLASHES = String.raw`(?:/|%2f)(?:(?:\.|%2e)?(?:/|%2f))*`
const SEGMENT = '(?:[^/%]|%[^2].|%2[^f])+'

export function stepRoutes(step: Step, index: number): readonly CaddyRoute[] {
  switch (step.kind) {
    case 'allow':
      return [
        {
          match: [{ not: [{ client_ip: { ranges: step.ranges } }] }],
          handle: [answer(step.status ?? 403, 'Forbidden\n')],
        },
      ]
    case 'allow-hosts':
      return [
        {
          match: [{ not: [{ vars: { '{http.request.hostport}': step.hosts } }] }],
          handle: [answer(500, 'Bad Host\n')],
        },
      ]
    case 'basic-auth':
      return basicAuthRoutes(step)
    case 'forward-auth':
      return forwardAuthRoutes(step)
    case 'error-pages':
      return errorPageRoutes(step)
    case 'headers':
      return headerRoutes(step)
    case 'cors':
      return corsRoutes(step)
    case 'cookie':
      return cookieRoutes(step)
    case 'replace-path':
      return [...replacePathRoutes(step, index), ...NO_DOT_SEGMENTS]
    case 'strip-regex':
      return [...stripRegexRoutes(step, index), ...NO_DOT_SEGMENTS]
    case 'max-body':
      // Check Content-Length first: Caddy's own limit applies only after the back end has read that much.
      return [
        {
          match: [{ header_regexp: { 'Content-Length': { pattern: aboveRegex(step.sizeBytes) } } }],
          handle: [answer(413, 'Content Too Large\n')],
        },
        { handle: [{ handler: 'request_body', max_size: step.sizeBytes }] },
      ]
    case 'strip-prefix':
      return [...step.prefixes.flatMap((prefix) => stripRoutes(prefix, `strip${index}`)), ...NO_DOT_SEGMENTS]
    case 'add-prefix':
      return [{ handle: [rewrite('^/', `${step.prefix}/`)] }]
    case 'redirect': {
      const handle = [
        redirect(`${step.scheme}://${step.host || '{http.request.host}'}{http.request.uri}`, step.permanent),
      ]
      // Behind a CDN or load balancer, a request on an http route may already have the target scheme.
      return [step.host ? { handle } : { match: [{ not: [{ vars: { [SCHEME]: [step.scheme] } }] }], handle }]
    }
    case 'redirect-regex': {
      // Like Traefik, this keeps the parts of the URL before and after the match, and never redirects to the same URL.
      const to = step.to.replace(/\$(\d)/g, (_, group: string) => `\${${Number(group) + 1}}`)
      const url = `${SCHEME}://{http.request.hostport}{http.request.uri}`
      const handle = [redirect(`{swarmctl.to${index}}`, step.permanent)]
      return whenMatches(`to${index}`, url, `^(.*?)(?:${step.regex})(?P<rest>.*)$`, `\${1}${to}\${rest}`, handle, [url])
    }
    case 'unavailable':
      return [{ handle: page(step.html) }]
  }
}

/** Two routes that remove `prefix` from the path. The second is for a prefix that ends within a segment, as `/api` does in `/api2`. */
function stripRoutes(prefix: string, group: string): readonly CaddyRoute[] {
  const segments = prefix.split('/').slice(1)
  const first = (count: number): string => `(?i)^${`${SLASHES}${SEGMENT}`.repeat(Math.max(count, 0))}`
  const tell = { handler: 'headers', request: { add: { 'X-Forwarded-Prefix': [prefix] } } }
  const within = [
    rewrite(`${first(segments.length - 1)}${SLASHES}`, '/'),
    { handler: 'rewrite', strip_path_prefix: `/${segments.at(-1) ?? ''}` },
    rewrite('^/?', '/'),
  ]
  return [
    { group, match: [{ path: [prefix, `${prefix}/*`] }], handle: [rewrite(`${first(segments.length)}/?`, '/'), tell] },
    { group, match: [{ path: [`${prefix}*`] }], handle: [...within, tell] },
  ]
}

function rewrite(find: string, replace: string): object {
  return { handler: 'rewrite', path_regexp: [{ find, replace }] }
}

/** Matches the decimal numbers above `limit`. */
export function aboveRegex(limit: number): string {
  const text = String(limit)
  const asLong = text
    .split('')
    .map((digit, at) => `${text.slice(0, at)}[^0-${digit}]${'.'.repeat(text.length - at - 1)}`)
  return `^0*(?:[1-9]${'.'.repeat(text.length)}+|${asLong.join('|')})$`
}

/** The path as the client has escaped it. */
const PATH = '{swarmctl.path}'
const DEFINE_PATH: CaddyRoute = {
  handle: [
    {
      handler: 'map',
      source: '{http.request.uri}',
      destinations: [PATH],
      mappings: [{ input_regexp: '^[^?]*', outputs: ['$0'] }],
    },
  ],
}

function replacePathRoutes(
  { regex, to }: Extract<Step, { kind: 'replace-path' }>,
  index: number,
): readonly CaddyRoute[] {
  const handle = [setInRequest('X-Replaced-Path', PATH), replace(regex, to.replace(/\$(\d)/g, '$${$1}'))]
  return [DEFINE_PATH, ...whenMatches(`replace${index}`, PATH, regex, 'yes', handle)]
}

/** Returns routes that remove a prefix from the path. Only the first regular expression that matches the start of the path is applied. */
function stripRegexRoutes({ regexes }: Extract<Step, { kind: 'strip-regex' }>, index: number): readonly CaddyRoute[] {
  const name = `prefix${index}`
  const regex = `^(?:${regexes.map((one) => `(?:${one})`).join('|')})`
  const handle = [setInRequest('X-Forwarded-Prefix', `{swarmctl.${name}}`), replace(regex, '')]
  return [DEFINE_PATH, ...whenMatches(name, PATH, regex, '$0', handle)]
}

function replace(find: string, to: string): object {
  return {
    handler: 'rewrite',
    path_regexp: [
      { find, replace: literal(to) },
      { find: '^/?', replace: '/' },
    ],
  }
}
