// The label with a service's HTTP routes, and the options that apply to all of them.

import { durationMs, parseBytes } from '../../lib/go-text/units.ts'
import { LEVELS } from '../feature-levels.ts'
import {
  headerNameOf,
  headerNamesOf,
  headerValueOf,
  originOf,
  peerUrlOf,
  realmOf,
  tokensOf,
  urlTemplateOf,
} from '../routes/header-values.ts'
import { rateOf, requestsOf } from '../routes/limit-values.ts'
import type { Header } from '../routes/route.ts'
import {
  ACME_SERVER_NAMES,
  acmeOptionOf,
  addressOf,
  folderOf,
  hostOf,
  invalid,
  itemsOf,
  numberOf,
  orElse,
  rangesOf,
  switchOf,
  validName,
  wordOf,
} from '../routes/route-values.ts'
import { type Format, rowMaker, type Setting } from './setting.ts'

export const HTTP_LABEL = 'io.swarmctl.http'

const MAX_TIMEOUT_MS = 24 * 3_600_000

const row = rowMaker(['service'])

const SWITCH = trimmed('on or off', ['on', 'off'], switchOf)
const SECRET = trimmed('the name of a secret', [], validName)
const CONFIG = trimmed('the name of a config', [], validName)
const REQUESTS = trimmed('1 to 1000000', ['100'], requestsOf)
const HEADER_NAMES = 'names of headers, separated by commas'

export const ROUTES = row({
  label: HTTP_LABEL,
  help: 'the hosts and paths that lead to the service',
  format: {
    accepted: 'at most 1,000 of [https://|http://]HOST[/path][:port], separated by commas',
    examples: [],
    parse: (text) => itemsOf(text).map(addressOf),
  },
  role: 'deployer',
})

/** Keyed by the name after `io.swarmctl.http.`. */
export const ROUTE_OPTIONS = {
  redirect: row({
    label: 'io.swarmctl.http.redirect',
    help: 'off serves plain HTTP too, instead of redirecting it to HTTPS',
    format: SWITCH,
    byDefault: 'on',
    role: 'deployer',
  }),
  www: row({
    label: 'io.swarmctl.http.www',
    help: 'redirects www.HOST to the host, or the bare name to a host that begins with www.',
    format: SWITCH,
    byDefault: 'off',
    role: 'deployer',
  }),
  'strip-prefix': row({
    label: 'io.swarmctl.http.strip-prefix',
    help: 'removes the route’s path, and sends it in X-Forwarded-Prefix',
    format: SWITCH,
    byDefault: 'off',
    role: 'deployer',
  }),
  'add-prefix': row({
    label: 'io.swarmctl.http.add-prefix',
    help: 'puts this before the path',
    format: trimmed('a path such as /v1', [], folderOf),
    role: 'deployer',
  }),
  allow: row({
    label: 'io.swarmctl.http.allow',
    help: 'answers 403 to other addresses',
    format: trimmed('addresses or ranges, such as 10.0.0.0/8,192.0.2.7', [], rangesOf),
    unset: 'all addresses',
    role: 'deployer',
    guards: true,
  }),
  'basic-auth': row({
    label: 'io.swarmctl.http.basic-auth',
    help: 'asks for a password; the secret has lines from htpasswd -nB NAME',
    format: SECRET,
    role: 'deployer',
    guards: true,
  }),
  'basic-auth.user-header': row({
    label: 'io.swarmctl.http.basic-auth.user-header',
    help: 'gives the task the user’s name in this header',
    format: trimmed('the name of a header', ['X-User'], headerNameOf),
    role: 'deployer',
  }),
  'basic-auth.remove-header': row({
    label: 'io.swarmctl.http.basic-auth.remove-header',
    help: 'keeps the password from the task',
    format: SWITCH,
    byDefault: 'off',
    role: 'deployer',
  }),
  'basic-auth.realm': row({
    label: 'io.swarmctl.http.basic-auth.realm',
    help: 'the realm in the prompt',
    format: trimmed('a text of at most 128 characters', [], realmOf),
    unset: 'restricted',
    role: 'deployer',
  }),
  'forward-auth': row({
    label: 'io.swarmctl.http.forward-auth',
    help: 'the server that decides who gets in',
    format: trimmed('a URL', [], (text) => peerUrlOf(text, undefined)),
    role: 'deployer',
    guards: true,
  }),
  'forward-auth.headers': row({
    label: 'io.swarmctl.http.forward-auth.headers',
    help: 'the headers of that server’s answer that the task gets',
    format: trimmed(HEADER_NAMES, [], headerNamesOf),
    role: 'deployer',
  }),
  'forward-auth.sign-in': row({
    label: 'io.swarmctl.http.forward-auth.sign-in',
    help: 'redirects there after a 401; in its query, {url} stands for the request’s URL',
    format: trimmed('a URL or path', [], urlTemplateOf),
    role: 'deployer',
  }),
  hsts: row({
    label: 'io.swarmctl.http.hsts',
    help: 'sends Strict-Transport-Security over HTTPS: for a year, also for subdomains, or for two years with preload',
    format: words(['on', 'subdomains', 'preload', 'off'], (text) =>
      text.replace(/^true$/i, 'on').replace(/^false$/i, 'off'),
    ),
    byDefault: 'off',
    role: 'deployer',
  }),
  cors: row({
    label: 'io.swarmctl.http.cors',
    help: 'allows these origins, and answers preflights without a login; browsers keep that answer for 10 minutes',
    format: trimmed('origins separated by commas, or *', [], (text) => itemsOf(text).map(originOf)),
    role: 'deployer',
  }),
  'cors.methods': row({
    label: 'io.swarmctl.http.cors.methods',
    help: 'the methods that these origins may use',
    format: trimmed('methods, separated by commas', [], (text) => tokensOf(text.toUpperCase())),
    byDefault: 'GET,HEAD,POST,PUT,PATCH,DELETE',
    role: 'deployer',
  }),
  'cors.headers': row({
    label: 'io.swarmctl.http.cors.headers',
    help: 'the request headers that they may send',
    format: trimmed(HEADER_NAMES, [], tokensOf),
    byDefault: 'Authorization,Content-Type',
    role: 'deployer',
  }),
  'cors.expose': row({
    label: 'io.swarmctl.http.cors.expose',
    help: 'the response headers that their scripts may read',
    format: trimmed(HEADER_NAMES, [], tokensOf),
    role: 'deployer',
  }),
  'cors.credentials': row({
    label: 'io.swarmctl.http.cors.credentials',
    help: 'allows cookies; not with the origin *',
    format: SWITCH,
    byDefault: 'off',
    role: 'deployer',
  }),
  sticky: row({
    label: 'io.swarmctl.http.sticky',
    help: 'keeps a client on one task, with a cookie for each service',
    format: SWITCH,
    byDefault: 'off',
    role: 'deployer',
  }),
  compress: row({
    label: 'io.swarmctl.http.compress',
    help: 'off leaves answers as the task has sent them',
    format: SWITCH,
    byDefault: 'on',
    role: 'deployer',
  }),
  timeout: row({
    label: 'io.swarmctl.http.timeout',
    help: 'answers 504 if a task has not begun to answer by then',
    format: trimmed('a duration from 1ms to 24h', ['30s'], timeoutOf),
    unset: 'no limit',
    role: 'deployer',
  }),
  'max-body': row({
    label: 'io.swarmctl.http.max-body',
    help: 'answers 413 to larger uploads',
    format: trimmed('a size such as 512k or 10m', ['10m'], sizeOf),
    unset: 'no limit',
    role: 'deployer',
  }),
  'rate-limit': row({
    label: 'io.swarmctl.http.rate-limit',
    help: 'answers 429 to a client that sends more requests than this on average; each node counts by itself',
    format: trimmed('1 to 1000000 requests in at most 24h, such as 10/s, 100/m or 5/10m', ['10/s', '100/m'], rateOf),
    unset: 'no limit',
    level: LEVELS.routeLimits,
    role: 'deployer',
  }),
  'rate-limit.burst': row({
    label: 'io.swarmctl.http.rate-limit.burst',
    help: 'how many requests a client may send at once after a pause',
    format: REQUESTS,
    unset: 'the requests of one period, or of 10 s if those are more',
    level: LEVELS.routeLimits,
    role: 'deployer',
  }),
  'max-concurrent': row({
    label: 'io.swarmctl.http.max-concurrent',
    help: 'answers 429 to a client that has this many requests open on the node',
    format: REQUESTS,
    unset: 'no limit',
    level: LEVELS.routeLimits,
    role: 'deployer',
  }),
  weight: row({
    label: 'io.swarmctl.http.weight',
    help: 'makes a canary, which gets this percentage of the requests of the service with the same route',
    format: trimmed('0 to 100', ['10', '50'], (text) => numberOf('percentage', text.replace(/%$/, ''), 0, 100)),
    role: 'deployer',
  }),
  maintenance: row({
    label: 'io.swarmctl.http.maintenance',
    help: 'answers 503',
    format: SWITCH,
    byDefault: 'off',
    role: 'deployer',
  }),
  'maintenance-page': row({
    label: 'io.swarmctl.http.maintenance-page',
    help: 'the config with the HTML of that answer',
    format: CONFIG,
    role: 'deployer',
  }),
  protocol: row({
    label: 'io.swarmctl.http.protocol',
    help: 'what the proxy speaks to the tasks; h2c is HTTP/2, for gRPC',
    format: words(['http', 'h2c', 'https']),
    byDefault: 'http',
    role: 'deployer',
  }),
  'tls-ca': row({
    label: 'io.swarmctl.http.tls-ca',
    help: 'with protocol=https: the config with the tasks’ CA, or their own certificate, in PEM',
    format: CONFIG,
    unset: 'the public roots',
    role: 'deployer',
  }),
  'tls-name': row({
    label: 'io.swarmctl.http.tls-name',
    help: 'with protocol=https: the name in the tasks’ certificate',
    format: trimmed('a host name', [], hostOf),
    unset: 'the route’s host',
    role: 'deployer',
  }),
  'tls-verify': row({
    label: 'io.swarmctl.http.tls-verify',
    help: 'with protocol=https: off accepts any certificate',
    format: SWITCH,
    byDefault: 'on',
    role: 'deployer',
  }),
  'proxy-protocol': row({
    label: 'io.swarmctl.http.proxy-protocol',
    help: 'sends the client’s address in the PROXY protocol; every task gets X-Forwarded-For',
    format: words(['v1', 'v2']),
    role: 'deployer',
  }),
  certificate: row({
    label: 'io.swarmctl.http.certificate',
    help: 'the secret with your own certificate and its key',
    format: SECRET,
    role: 'deployer',
  }),
  acme: row({
    label: 'io.swarmctl.http.acme',
    help: 'off uses the cluster’s CA, for a private name; a server replaces the cluster’s ACME server for this service',
    format: trimmed(
      'on, off, or a server as in the cluster’s setting',
      ['on', 'off', ...ACME_SERVER_NAMES],
      acmeOptionOf,
    ),
    byDefault: 'on',
    role: 'deployer',
    // The leader would send requests to that URL, and accept the server's terms in the cluster's name.
    adminValues: { name: 'a server', has: isServer },
  }),
  'acme.eab': row({
    label: 'io.swarmctl.http.acme.eab',
    help: 'the secret with the external account at that server',
    format: SECRET,
    role: 'deployer',
  }),
}

export const ROUTE_HEADERS = {
  request: headers('request', 'sets this header for the task; an empty value removes it'),
  response: headers('response', 'sets this header for the client; an empty value removes it'),
}

function headers(side: string, help: string): Setting<Header> {
  const prefix = `${HTTP_LABEL}.${side}-header.`
  return row({
    label: `${prefix}NAME`,
    pattern: new RegExp(`^${prefix.replaceAll('.', '\\.')}`),
    help,
    format: {
      accepted: 'a text',
      examples: [],
      parse: (text, label) => ({ name: headerNameOf(label.slice(prefix.length)), value: headerValueOf(text.trim()) }),
    },
    role: 'deployer',
  })
}

function trimmed<T>(accepted: string, examples: readonly string[], parse: (text: string) => T): Format<T> {
  return { accepted, examples, parse: (text) => parse(text.trim()) }
}

function words(all: readonly string[], normal = (text: string): string => text): Format<string> {
  return trimmed(`${all.slice(0, -1).join(', ')} or ${all.at(-1)}`, all, (text) => wordOf(normal(text), ...all))
}

function isServer(choice: boolean | string): boolean {
  return typeof choice === 'string'
}

function timeoutOf(text: string): number {
  const timeoutMs = durationMs(text) ?? 0
  if (timeoutMs >= 1 && timeoutMs <= MAX_TIMEOUT_MS) return Math.round(timeoutMs)
  throw invalid('duration', text, 'must be from 1ms to 24h, such as 30s')
}

function sizeOf(text: string): number {
  const sizeBytes = orElse(
    () => parseBytes(text),
    () => 0,
  )
  if (Number.isSafeInteger(sizeBytes) && sizeBytes > 0) return sizeBytes
  throw invalid('size', text, 'must be like 512k, 10m or 2g')
}
