// What the leader tells the nodes that run the HTTP proxy. Sites contain private keys, so workers keep them in memory or sealed.

import type { Limit, Route, RouteOptions, Step, Trust } from '../routes/route.ts'
import type { ProxySettings } from './proxy-settings.ts'

/** The path in the proxy's container of a folder that the worker provides. It holds the sockets between the two. */
export const PROXY_FOLDER = '/run/swarmctl'
/** Only for the kept Caddy: the configuration in PROXY_FOLDER with which it starts. */
export const PROXY_START_FILE = 'start.json'

export interface KeyPair {
  readonly certPem: string
  readonly keyPem: string
}

export interface Backend
  extends Pick<RouteOptions, 'sticky' | 'timeoutMs' | 'protocol' | 'proxyProtocol' | 'hidesHost'> {
  readonly serviceId: string
  /** the service's name, for the access log */
  readonly service: string
  /** the host outside the cluster that gets the requests in place of tasks */
  readonly external?: string | undefined
  readonly port: number
  /** how the proxy verifies the tasks' certificates; undefined if the tasks speak plain HTTP */
  readonly tls?: Trust | undefined
  /** false: the proxy does not compress responses */
  readonly compress?: boolean | undefined
}

export interface SiteRoute extends Pick<Route, 'scheme' | 'path' | 'match' | 'when'> {
  /** the route's name in the access log */
  readonly url: string
  /**
   * true: a later route has different access checks. This route then takes a request only if it also matches under Traefik's rules, in
   * which paths are case-sensitive; see worker/proxy/route-rules.ts.
   */
  readonly isStrict?: boolean | undefined
  readonly steps: readonly Step[]
  /** They are no steps, because a worker of an earlier release fails on a step that it does not know. */
  readonly limits?: readonly Limit[] | undefined
  readonly backend: Backend
  readonly canary?: { readonly percent: number; readonly backend: Backend } | undefined
}

/** Everything that the proxy needs for one host. */
export interface Site {
  readonly host: string
  /** The first route that matches takes the request. */
  readonly routes: readonly SiteRoute[]
  readonly certificate: KeyPair | undefined
  /** true: the cluster needs no HTTP-01 challenge for this host, so its routes get such requests. */
  readonly passesChallenges: boolean
}

export interface SitesMessage {
  readonly kind: 'sites'
  /** true: the worker first forgets all sites */
  readonly complete: boolean
  /** true: more messages of this change follow */
  readonly more: boolean
  readonly set: readonly Site[]
  readonly removed: readonly string[]
  /** thumbprint of the ACME account's key, with which the proxy answers challenges; empty without ACME */
  readonly thumbprint: string
  /** the cluster's settings for the proxy */
  readonly settings: ProxySettings
}
