// The part of Caddy's configuration that looks up routes and certificates in the table (table-files.ts). The only request text that
// becomes part of a file path is a host name that matches TIDY_HOST or VALID_HOST.
//
// For each request, Caddy sets up all routes of a subroute again, and stores each group of a regular expression twice. So a typical
// request should pass few subroutes and few groups.

import type { Site, SiteRoute } from '../../api/http/site.ts'
import { quoted } from '../../api/routes/go-regex.ts'
import { TABLE_FOLDER } from '../proxy/proxy-program.ts'
import { routeHandlers } from './caddy-handlers.ts'
import { answer, type CaddyRoute, every } from './caddy-routes.ts'
import { NO_DOT_SEGMENTS } from './caddy-steps.ts'
import { type Chain, chainOf, VALUES_REGEX, withValues } from './chains.ts'
import { USUAL_ROUTES } from './common-site.ts'
import { ENTRY_FIELDS, LINK_LEVELS, NAME_MARK, onlyEntryStart, SLASH_MARK } from './table-files.ts'

export interface Lookup {
  readonly chains: readonly Chain[]
  /** Part of the URL that serves the private keys. It must be secret, because route labels can make the proxy send requests. */
  readonly secret: string
}

const CERTIFICATE_SERVER = '127.0.0.1:2020'
const MAX_LABELS = 127
const VALID_HOST = String.raw`^[\w-]+(?:\.[\w-]+){0,${MAX_LABELS - 1}}\.?(?::\d*)?$`
const TIDY_HOST = String.raw`^([a-z\d_-]+((?:\.[a-z\d_-]+)*))(?::\d*)?$`
/** Matches names that break the rules of IDNA, such as a_b.example.com. Caddy does not ask `certificateServer` for them. */
const ODD_NAME = String.raw`_|(?:^|\.)(?:-|[^x.][^.]--|x[^n.]--)|-(?:\.|$)`
/** A temporary header for the table entry, since Caddy can replace text only in headers. It never reaches a task. */
const SCRATCH_HEADER = 'Swarmctl-Entry'

const NAME = '{http.regexp.host.1}'
const WILDCARD = '+{http.regexp.host.2}'
const EVERY_HOST = '+'
const FOUND_FILE = '{http.matchers.file.relative}'
const READ_ENTRY = { handler: 'invoke', name: 'entry' }
const DROP_ENTRY = { handler: 'headers', request: { delete: [SCRATCH_HEADER] } }
const CHAINS_IN_LIST = 4
/**
 * The response if the table is inconsistent. The request ends here, so that it cannot fall through to a route that was not meant for it.
 */
const BROKEN = [answer(503, 'Service Unavailable\n')]

/** Routes that serve a request if the table has a route for it. The Caddy server that uses them must also get `namedRoutes`. */
export function lookupRoutes(scheme: SiteRoute['scheme']): readonly CaddyRoute[] {
  const at = (host: string): CaddyRoute => ({ match: [entryIn(`hosts/${scheme}/${host}`, 1)], handle: [READ_ENTRY] })
  return [readHost(), at(NAME), at(WILDCARD), at(EVERY_HOST)]
}

/** Routes that run the handlers if the table says that the proxy answers the ACME challenges of the request's host. */
export function ifChallenged(handle: readonly object[]): readonly CaddyRoute[] {
  return [readHost(), { match: [{ file: { root: `${TABLE_FOLDER}/challenges`, try_files: [NAME] } }], handle }]
}

export function namedRoutes({ chains }: Lookup): object {
  const field = (name: (typeof ENTRY_FIELDS)[number]): string => `{http.regexp.entry.${ENTRY_FIELDS.indexOf(name) + 1}}`
  const pattern = `^${ENTRY_FIELDS.map(() => '([^|]*)').join(String.raw`\|`)}(?P<values>(?:\\|.*)?)$`
  const decode = [
    { search: `/${NAME_MARK}`, replace: '' },
    { search: SLASH_MARK, replace: '/' },
  ]
  const read = { set: { [SCRATCH_HEADER]: [FOUND_FILE] }, replace: { [SCRATCH_HEADER]: decode } }
  const linked = LINK_LEVELS.map((levels) => entryIn(`links/${levels}/{http.vars.next}`, levels))
  const general: readonly CaddyRoute[] = [
    { match: [{ not: [{ header_regexp: { [SCRATCH_HEADER]: { name: 'entry', pattern } } }] }], handle: BROKEN },
    {
      handle: [DROP_ENTRY, { handler: 'vars', next: field('no') }],
    },
    when({ vars: { [field('dots')]: ['no'] } }, NO_DOT_SEGMENTS),
    when({ path: [field('path') + field('end'), field('path')] }, [
      { handle: [{ ...withValues('{http.regexp.entry.values}'), next: field('yes'), passed: '' }] },
      ...chainRoutes(chains, field('chain')),
      { match: [{ not: [{ vars: { passed: [field('chain')] } }] }], handle: BROKEN },
    ]),
    when({ not: [{ vars: { next: [''] } }] }, [{ match: [{ not: linked }], handle: BROKEN }, { handle: [READ_ENTRY] }]),
  ]
  const routes = [...USUAL_ROUTES.map(shortCut), { handle: [{ handler: 'subroute', routes: general }] }]
  return {
    [READ_ENTRY.name]: {
      handle: [
        { handler: 'headers', request: read },
        { handler: 'subroute', routes },
      ],
    },
  }
}

/** A fast path for a host whose only rule is of this kind: one regex recognises the entry and reads its values. */
function shortCut(route: SiteRoute): CaddyRoute {
  const { chain, parts } = chainOf(routeHandlers(route))
  const pattern = `^${quoted(onlyEntryStart(chain))}${parts.pattern}$`
  return {
    match: [{ header_regexp: { [SCRATCH_HEADER]: { name: VALUES_REGEX, pattern } } }],
    handle: [DROP_ENTRY, { handler: 'subroute', routes: parts.routes }, ...BROKEN],
  }
}

/**
 * Whether the site may serve a name that matches ODD_NAME. Its certificate must then be in Caddy's configuration as well as in the table.
 */
export function hasOddNames({ host }: Site): boolean {
  return host.startsWith('*') || new RegExp(ODD_NAME).test(host)
}

/**
 * TLS policies. Names that match ODD_NAME use the certificates in Caddy's configuration. For all other names, the second policy demands a
 * tag that no certificate has, so that Caddy always takes their certificate from the table.
 */
export const CONNECTION_POLICIES: readonly object[] = [
  { match: { sni_regexp: { pattern: `(?i)${ODD_NAME}` } } },
  { certificate_selection: { any_tag: ['none'] } },
]

/**
 * Makes Caddy ask `certificateServer` for the certificate in each TLS handshake. The permission check for on-demand certificates always
 * fails, so Caddy never orders a certificate itself.
 */
export function certificateAutomation({ secret }: Lookup): object {
  return {
    policies: [{ get_certificate: [{ via: 'http', url: `http://${CERTIFICATE_SERVER}/${secret}` }] }],
    on_demand: { permission: { module: 'http', endpoint: `http://${CERTIFICATE_SERVER}/never` } },
  }
}

export function certificateServer({ secret }: Lookup): object {
  const root = `${TABLE_FOLDER}/certificates`
  const send = [
    { handler: 'rewrite', uri: FOUND_FILE },
    { handler: 'file_server', root },
  ]
  const routes = [
    when({ path: [`/${secret}`] }, [
      { handle: [{ handler: 'headers', request: { set: { Host: ['{http.request.uri.query.server_name}'] } } }] },
      readHost(),
      { match: [{ file: { root, try_files: [NAME, WILDCARD] } }], handle: send },
    ]),
    { handle: [answer(404, '')] },
  ]
  return { listen: [CERTIFICATE_SERVER], protocols: ['h1'], automatic_https: { disable: true }, routes }
}

/**
 * A route that sets the placeholders NAME and WILDCARD from the request's host, in lower case and without a trailing dot. For an invalid
 * host, both are EVERY_HOST. For a tidy host, the matcher alone sets them.
 */
function readHost(): CaddyRoute {
  // Caddy converts only a host's single DNS labels to lower case, so the host is put together from them. Missing labels are empty.
  const labels = Array.from({ length: MAX_LABELS + 1 }, (_, at) => `{http.request.host.labels.${MAX_LABELS - at}}`)
  const hostIs = (host: string): readonly object[] => [{ handler: 'vars', host }]
  return when({ not: [{ header_regexp: { Host: { name: 'host', pattern: TIDY_HOST } } }] }, [
    { handle: hostIs(EVERY_HOST) },
    when({ header_regexp: { Host: { pattern: VALID_HOST } } }, [
      { handle: hostIs('{http.request.host}') },
      { match: [{ header_regexp: { Host: { pattern: '[A-Z]' } } }], handle: hostIs(labels.join('.')) },
    ]),
    { match: [{ vars_regexp: { host: { name: 'host', pattern: String.raw`([^.]+((?:\.[^.]+)*))` } } }], handle: [] },
  ])
}

/**
 * A matcher that finds the table entry in a folder. With `first_exist_fallback`, Caddy accepts the file name that it has listed, even if
 * the worker has replaced the file since. If the folder has no file, Caddy 2.11.8 and later match too, and give the pattern as the name.
 */
function entryIn(folder: string, levels: number): object {
  const pattern = Array(levels).fill('*').join('/')
  return every([
    { file: { root: `${TABLE_FOLDER}/${folder}`, try_files: [pattern], try_policy: 'first_exist_fallback' } },
    { not: [{ vars: { [FOUND_FILE]: [`/${pattern}`] } }] },
  ])
}

/**
 * Routes that run the handler chain whose id is in the placeholder `id`. They form a search tree, because comparing ids costs Caddy far
 * less than setting up routes.
 */
function chainRoutes(chains: readonly Chain[], id: string): readonly CaddyRoute[] {
  const passed = { handle: [{ handler: 'vars', passed: id }] }
  const size = Math.max(1, Math.ceil(chains.length / CHAINS_IN_LIST))
  return Array.from({ length: Math.ceil(chains.length / size) }, (_, at) => {
    const group = chains.slice(at * size, (at + 1) * size)
    const routes = group.length > 1 ? chainRoutes(group, id) : [...group[0]!.routes, passed]
    return when({ vars: { [id]: group.map((chain) => chain.id) } }, routes)
  })
}

function when(matcher: object, routes: readonly CaddyRoute[]): CaddyRoute {
  return { match: [matcher], handle: [{ handler: 'subroute', routes }] }
}
