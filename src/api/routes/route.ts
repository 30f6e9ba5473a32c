// What the labels of a service mean for the HTTP proxy, whether they are our own labels or Traefik's.

export const PROXY_SERVICE = 'swarmctl_proxy'
export const MAX_ROUTES = 1_000

export interface Route {
  readonly scheme: 'http' | 'https'
  /** the host name in lower-case ASCII, possibly with `*.` in front; empty: every host */
  readonly host: string
  /** the path that a request must match, in the way that `match` says; empty: every path */
  readonly path: string
  /** `folder`: the path and all below it; `prefix`: every path that begins with this text */
  readonly match: 'folder' | 'prefix' | 'exact'
  /** further conditions that a request must meet */
  readonly when?: readonly Condition[] | undefined
  /** Among the routes of a host, the proxy tries the highest priority first. */
  readonly priority: number
  /** the container's port; undefined: managers detect it */
  readonly port: number | undefined
  /** what the proxy does with a request before it forwards it, in order */
  readonly steps: readonly RouteStep[]
  readonly options: RouteOptions
}

/** A further test that a request must pass to match a route. Regular expressions are in Go's syntax. */
export type Condition =
  | { readonly kind: 'host' | 'path'; readonly regex: string }
  | { readonly kind: 'plain-path'; readonly path: string; readonly isExact: boolean }
  | { readonly kind: 'method'; readonly names: readonly string[] }
  | { readonly kind: 'header'; readonly name: string; readonly regex: string }
  | { readonly kind: 'query'; readonly name: string; readonly value: string }
  | { readonly kind: 'client'; readonly ranges: readonly string[] }
  /** Matches if, in each of these lists, at least one condition is not met. */
  | { readonly kind: 'none'; readonly of: readonly (readonly Condition[])[] }

export interface RouteOptions {
  /** This route takes this percentage of the requests from an identical route of another service. */
  readonly weight?: number | undefined
  /** name of the cookie that keeps a client on one task */
  readonly sticky?: string | undefined
  /** false: the proxy does not compress responses */
  readonly compress?: boolean | undefined
  /** how long the proxy waits for the response headers */
  readonly timeoutMs?: number | undefined
  readonly protocol?: string | undefined
  readonly proxyProtocol?: string | undefined
  /** true: the Host header that the task receives is the task's own address */
  readonly hidesHost?: boolean | undefined
  /** for tasks that serve HTTPS: the name of the config with their CA, the name in their certificate, and whether to verify it */
  readonly tlsCa?: string | undefined
  readonly tlsName?: string | undefined
  readonly tlsVerify?: boolean | undefined
  /** name of the secret with the user's own certificate and key */
  readonly certificate?: string | undefined
  /** false: the cluster signs the certificate, even if it has an ACME server; string: the directory URL of another ACME server */
  readonly acme?: boolean | string | undefined
  /** name of the secret with the external account at that server */
  readonly acmeEab?: string | undefined
  readonly limits?: readonly Limit[] | undefined
}

/** Whose requests count together: those of one client, those for one host, or those with the same value in a header. */
export type LimitSource = 'client' | 'host' | { readonly header: string }

/** A limit that each node's proxy keeps by itself. A request over it gets 429. */
export type Limit = {
  /** Routes of one service share the count of an equal limit, unless it has different scopes. */
  readonly scope: string
  readonly source: LimitSource
} & (
  | { readonly kind: 'rate'; readonly requests: number; readonly periodMs: number; readonly burst: number }
  | { readonly kind: 'concurrent'; readonly requests: number }
)

/** The most limits of each kind on one route. The proxy has a counter for each. */
export const MAX_LIMITS = 3

export interface User {
  readonly name: string
  readonly bcrypt: string
}

export interface Login {
  readonly realm?: string | undefined
  /** the header in which the task gets the user's name */
  readonly userHeader?: string | undefined
  /** true: the task does not get the password */
  readonly removes?: boolean | undefined
}

export interface Header {
  readonly name: string
  /** the value to set; an empty value removes the header */
  readonly value: string
}

/** How the proxy verifies the certificate of an HTTPS server. */
export interface Trust {
  /** the name that the certificate must have; empty: the host of the request */
  readonly name: string
  /** the trusted root certificates, each as DER in base64; undefined: the public roots */
  readonly roots?: readonly string[] | undefined
  readonly verifies: boolean
}

/** An auxiliary server that the proxy calls, such as for authentication or error pages, as a label names it. */
export type PeerName = PeerUrl | { readonly kind: 'traefik-service'; readonly name: string }

export interface PeerUrl {
  readonly kind: 'url'
  readonly isSecure: boolean
  readonly host: string
  readonly port: number | undefined
  /** the stack in which a short service name is resolved */
  readonly stack: string | undefined
  readonly verifies: boolean
}

/** A `PeerName` after the managers have resolved it. */
export interface Peer {
  /** the service that runs the server; undefined if the server is outside the cluster, at the host in `origin` */
  readonly serviceId?: string | undefined
  /** the host outside the cluster that this service stands for */
  readonly external?: string | undefined
  /** the server's scheme, host and port as the label gives them, such as http://authelia:9091; empty if the label gives no URL */
  readonly origin: string
  readonly port: number
  readonly protocol?: string | undefined
  readonly tls?: Trust | undefined
}

export type Step<Server = Peer> =
  | { readonly kind: 'allow'; readonly ranges: readonly string[]; readonly status?: number | undefined }
  | { readonly kind: 'allow-hosts'; readonly hosts: readonly string[] }
  /** `weakUsers`: lines of htpasswd with other hashes than bcrypt */
  | ({
      readonly kind: 'basic-auth'
      readonly users: readonly User[]
      readonly weakUsers?: readonly string[] | undefined
    } & Login)
  | {
      readonly kind: 'forward-auth'
      readonly peer: Server
      readonly uri: string
      /** headers of the server's answer that the task gets */
      readonly copied: readonly string[]
      /** headers of the request that the server gets; undefined: all */
      readonly sent?: readonly string[] | undefined
      /** cookies of the server's answer that the client gets */
      readonly cookies?: readonly string[] | undefined
      /** where the client goes after a 401; `{url}` stands for the request's URL */
      readonly signIn?: string | undefined
      /** true: a relative Location header is resolved against the server's own URL */
      readonly resolvesLocation?: boolean
    }
  | { readonly kind: 'headers'; readonly request: readonly Header[]; readonly response: readonly Header[] }
  | {
      readonly kind: 'cors'
      readonly origins: readonly string[]
      readonly originRegexes: readonly string[]
      readonly methods: readonly string[]
      readonly headers: readonly string[]
      readonly exposed: readonly string[]
      readonly credentials: boolean
      /** true: answers have `Vary: Origin` */
      readonly varies: boolean
      readonly maxAgeSeconds: number
    }
  /** Gives the sticky cookie these attributes. */
  | { readonly kind: 'cookie'; readonly name: string; readonly attributes: string }
  /** Replaces responses that have these statuses with a page. `uri` may contain `{status}`, `{originalStatus}` and `{url}`. */
  | {
      readonly kind: 'error-pages'
      readonly peer: Server
      readonly uri: string
      readonly statuses: readonly number[]
      readonly rewrites: readonly { readonly statuses: readonly number[]; readonly to: number }[]
    }
  | { readonly kind: 'replace-path'; readonly regex: string; readonly to: string }
  | { readonly kind: 'strip-regex'; readonly regexes: readonly string[] }
  | { readonly kind: 'max-body'; readonly sizeBytes: number }
  | { readonly kind: 'strip-prefix'; readonly prefixes: readonly string[] }
  | { readonly kind: 'add-prefix'; readonly prefix: string }
  /** An empty host stands for the host of the request. */
  | { readonly kind: 'redirect'; readonly scheme: string; readonly host: string; readonly permanent: boolean }
  | { readonly kind: 'redirect-regex'; readonly regex: string; readonly to: string; readonly permanent: boolean }
  /** Answers 503 with this page. */
  | { readonly kind: 'unavailable'; readonly html: string }

/** Steps that refer to a secret or config by name. Managers turn them into ordinary steps with that object's content. */
export type StepFromObject =
  | ({ readonly kind: 'users-secret'; readonly name: string } & Login)
  | { readonly kind: 'page-config'; readonly name: string }

export type RouteStep = Step<PeerName> | StepFromObject

export const UNAVAILABLE: Extract<Step, { kind: 'unavailable' }> = {
  kind: 'unavailable',
  html: '<h1>503 Service Unavailable</h1>\n',
}

export interface ServiceRoutes {
  readonly routes: readonly Route[]
  /** labels that have no effect, or not the intended one, as text for users */
  readonly problems: readonly string[]
}

/** Headers that only describe how a request arrived. Any other header that a label sets may tell the task who the client is. */
const TRANSPORT_HEADER =
  /^(Host|Connection|Upgrade|X-Script-Name|X-Scheme|X-Forwarded-(Proto|Protocol|Scheme|Ssl|Host|Port|Prefix))$/

/** Whether the step is a guard: without it, a client could gain access that it should not have. */
export function isGuard(step: Step | RouteStep): boolean {
  if (step.kind === 'headers') return step.request.some(({ name }) => !TRANSPORT_HEADER.test(name))
  return step.kind === 'allow-hosts' || checksClient(step)
}

/** Whether this step lets only some clients in. */
export function checksClient({ kind }: Step | RouteStep): boolean {
  return ['allow', 'basic-auth', 'users-secret', 'forward-auth'].includes(kind)
}

/** Whether this step blocks some or all clients. */
export function blocksClients(step: Step | RouteStep): boolean {
  return step.kind === 'unavailable' || checksClient(step)
}

/** Whether the route is a redirect for all hosts. Many stacks define such a route, so no single service owns it. */
export function isFallback({ host, path, steps }: Route): boolean {
  return host === '' && path === '' && steps.some(({ kind }) => kind === 'redirect')
}

export function routeUrl({ scheme, host, path }: Pick<Route, 'scheme' | 'host' | 'path'>): string {
  return `${scheme}://${host || '*'}${path}`
}

/** A route's steps and options as text for users, without password hashes. */
export function routeFeatures({ match, path, when = [], steps, options }: Route): readonly string[] {
  const { weight, sticky, timeoutMs, protocol, proxyProtocol } = options
  const values = {
    weight,
    sticky,
    compress: options.compress === false ? 'off' : undefined,
    timeout: timeoutMs && `${timeoutMs / 1e3}s`,
    protocol,
    'proxy-protocol': proxyProtocol,
    'tls-verify': options.tlsVerify === false ? 'off' : undefined,
  }
  return [
    ...(path !== '' && match !== 'folder' ? [`match=${match}`] : []),
    ...when.map((condition) => `if=${conditionText(condition)}`),
    ...steps.map(stepText),
    ...(options.limits ?? []).map(limitText),
    ...Object.entries(values).flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${value}`])),
  ]
}

/** Such as `rate-limit=100/m,burst=20` or `max-concurrent=10,per=host`. */
export function limitText(limit: Limit): string {
  const { source, requests } = limit
  const per = source === 'client' ? '' : `,per=${source === 'host' ? source : `header(${source.header})`}`
  if (limit.kind === 'concurrent') return `max-concurrent=${requests}${per}`
  return `rate-limit=${requests}/${periodText(limit.periodMs)},burst=${limit.burst}${per}`
}

const UNITS: ReadonlyMap<number, string> = new Map([
  [1000, 's'],
  [60_000, 'm'],
  [3_600_000, 'h'],
])

function periodText(periodMs: number): string {
  const [unitMs, unit] = [...UNITS].findLast(([ms]) => periodMs % ms === 0) ?? [1, 'ms']
  return periodMs === unitMs && unit !== 'ms' ? unit : `${periodMs / unitMs}${unit}`
}

function conditionText(condition: Condition): string {
  switch (condition.kind) {
    case 'host':
    case 'path':
      return `${condition.kind}(${condition.regex})`
    case 'plain-path':
      return `path(${condition.path}${condition.isExact ? '' : '*'})`
    case 'method':
      return `method(${condition.names.join()})`
    // The value is not shown, because it may be a secret key.
    case 'header':
    case 'query':
      return `${condition.kind}(${condition.name})`
    case 'client':
      return `client(${condition.ranges.join()})`
    case 'none':
      return `not(${condition.of.map((all) => all.map(conditionText).join('&')).join('|')})`
  }
}

function stepText(step: RouteStep): string {
  switch (step.kind) {
    case 'forward-auth':
    case 'error-pages':
      return `${step.kind}=${step.peer.kind === 'url' ? step.peer.host : step.peer.name}`
    case 'headers':
      return `headers=${[...step.request, ...step.response].map(({ name }) => name).join()}`
    case 'allow-hosts':
    case 'cors':
    case 'cookie':
    case 'replace-path':
    case 'strip-regex':
      return step.kind
    case 'allow':
      return `allow=${step.ranges.join(',')}`
    case 'basic-auth':
    case 'users-secret':
      return 'basic-auth'
    case 'max-body':
      return `max-body=${step.sizeBytes}`
    case 'strip-prefix':
      return `strip-prefix=${step.prefixes.join(',')}`
    case 'add-prefix':
      return `add-prefix=${step.prefix}`
    case 'redirect':
      return `redirect=${step.scheme}${step.host && `://${step.host}`}`
    case 'redirect-regex':
      return `redirect=${step.to}`
    case 'unavailable':
    case 'page-config':
      return 'unavailable'
  }
}
