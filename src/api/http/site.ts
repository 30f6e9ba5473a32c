// What the leader tells the nodes that run the HTTP proxy. Sites contain private keys, so workers keep them in memory.

import type { Route, RouteOptions, Step, Trust } from '../routes/route.ts'
import type { ProxySettings } from './proxy-settings.ts'

/** The worker's folder in the proxy's container, with the first configuration and the admin socket. */
export const PROXY_FOLDER = '/run/swarmctl'
export const PROXY_START_FILE = 'start.json'

export interface KeyPair {
  readonly certPem: string
  readonly keyPem: string
}

export interface Backend
  extends Pick<RouteOptions, 'sticky' | 'timeoutMs' | 'protocol' | 'proxyProtocol' | 'hidesHost'> {
  readonly serviceId: string
  /** the service's name, for the access log; undefined from older leaders */
  readonly service?: string
  readonly port: number
  /** undefined: the tasks speak plain HTTP */
  readonly tls?: Trust | undefined
  /** false: the proxy does not compress responses */
  readonly compress?: boolean | undefined
}

export interface SiteRoute extends Pick<Route, 'scheme' | 'path' | 'match' | 'when'> {
  /** the route's name in the access log; undefined from older leaders */
  readonly url?: string
  /** true: a later route has different access checks, so this route matches a request only if Traefik's matching rules do too */
  readonly isStrict?: boolean | undefined
  readonly steps: readonly Step[]
  readonly backend: Backend
  readonly canary?: { readonly percent: number; readonly backend: Backend } | undefined
}

/** Everything that the proxy needs for one host. */
export interface Site {
  readonly host: string
  /** The first route that matches takes the request. */
  readonly routes: readonly SiteRoute[]
  readonly certificate: KeyPair | undefined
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
  /** undefined from older leaders */
  readonly settings?: ProxySettings
}
