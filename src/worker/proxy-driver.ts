// What the worker can tell a running proxy, whichever program it is.

import type { ProxySettings } from '../api/http/proxy-settings.ts'
import type { Site } from '../api/http/site.ts'
import type { ProxyReport } from '../api/spec.ts'

/** The parts of a proxy's configuration that belong to no site: the thumbprint of the ACME account's key, and the proxy's settings. */
export interface Frame {
  readonly thumbprint: string
  readonly settings: ProxySettings
}

export type ProxyVersion = Pick<ProxyReport, 'HAProxy'>

/** Drives one running proxy. A new swarmd makes a new driver for a proxy that an earlier one has loaded. */
export interface ProxyDriver {
  /**
   * Makes the proxy serve these sites. Calls must not overlap.
   * @returns what the proxy has refused while it serves the rest, as text for users
   * @throws {CodedError} PROXY_REFUSED with the program's reason; any other error while it does not answer
   */
  apply(sites: readonly Site[], frame: Frame, signal: AbortSignal): Promise<string | undefined>
  version(signal: AbortSignal): Promise<ProxyVersion>
}

export interface ProxyAccess extends ProxyDriver {
  /** The status of the answer to a trial request (proxy/probe.ts). */
  probe(request: { readonly host: string; readonly path: string }, signal: AbortSignal): Promise<number>
}
