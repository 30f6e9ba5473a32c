// Reads the cluster's settings for the HTTP proxy and its listeners.

import { PROXY } from '../settings/proxy.ts'
import { settingValue } from '../settings/setting.ts'
import type { SwarmSpec } from '../spec.ts'

export interface ProxySettings {
  /** address ranges whose `clientHeader` and X-Forwarded-Proto headers are trusted */
  readonly trustedProxies: readonly string[]
  readonly clientHeader: string
  /** ranges that may begin a connection with the PROXY protocol */
  readonly proxyProtocolFrom: readonly string[]
  readonly logsAccess: boolean
}

export function proxySettings(spec: SwarmSpec | undefined): ProxySettings {
  const labels = spec?.Labels ?? {}
  return {
    trustedProxies: settingValue(PROXY.trustedProxies, labels) ?? [],
    clientHeader: settingValue(PROXY.clientHeader, labels),
    proxyProtocolFrom: settingValue(PROXY.proxyProtocolFrom, labels) ?? [],
    logsAccess: settingValue(PROXY.logsAccess, labels),
  }
}

export const DEFAULT_PROXY_SETTINGS: ProxySettings = proxySettings(undefined)

/** Whether an upstream proxy is configured, so that a connection's source address may not be the client's. */
export function hasUpstreamProxy({ trustedProxies, proxyProtocolFrom }: ProxySettings): boolean {
  return trustedProxies.length + proxyProtocolFrom.length > 0
}

export interface HttpSettings {
  readonly isOn: boolean
  /** the container image of the proxy; undefined unless the user has chosen one */
  readonly image: string | undefined
  readonly constraints: readonly string[]
  readonly readsTraefik: boolean
}

export function httpSettings(spec: SwarmSpec | undefined): HttpSettings {
  const labels = spec?.Labels
  return {
    isOn: settingValue(PROXY.isOn, labels),
    image: labels?.[PROXY.image.label],
    constraints: settingValue(PROXY.placement, labels) ?? [],
    readsTraefik: settingValue(PROXY.readsTraefik, labels),
  }
}
