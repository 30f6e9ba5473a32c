// Reads the cluster's settings for the listeners of the proxy: who may speak for a client, and whether requests are logged.

import { PROXY } from '../settings/proxy.ts'
import { settingValue } from '../settings/setting.ts'
import type { SwarmSpec } from '../spec.ts'

export interface ProxySettings {
  /** ranges whose `clientHeader` and X-Forwarded-Proto count */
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

/** Whether the address of a connection may be another one than the client's. */
export function hasFront({ trustedProxies, proxyProtocolFrom }: ProxySettings): boolean {
  return trustedProxies.length + proxyProtocolFrom.length > 0
}
