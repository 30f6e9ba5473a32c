// The cluster's settings for the listeners of the proxy: who may speak for a client, and whether requests are logged.

import type { ClusterSetting } from '../cluster-settings.ts'
import { LEVELS } from '../feature-levels.ts'
import type { SwarmSpec } from '../spec.ts'
import { sendersIn } from './route-values.ts'

export const TRUSTED_PROXIES_LABEL = 'io.swarmctl.http.trusted-proxies'
const CLIENT_HEADER_LABEL = 'io.swarmctl.http.trusted-proxies.header'
export const PROXY_PROTOCOL_LABEL = 'io.swarmctl.http.proxy-protocol.from'
export const ACCESS_LOG_LABEL = 'io.swarmctl.http.access-log'

const FORWARDED_FOR = 'X-Forwarded-For'

const RANGES: Omit<ClusterSetting, 'label' | 'summary'> = {
  featureLevel: LEVELS.proxySettings,
  byDefault: 'none',
  accepted: 'at most 1,000 addresses or ranges such as 192.0.2.0/24, separated by commas, and none that is /0',
  examples: [],
  accepts: (value) => sendersIn(value).length > 0,
}

export const PROXY_SETTINGS: readonly ClusterSetting[] = [
  { label: TRUSTED_PROXIES_LABEL, summary: 'the proxies in front whose headers name the client', ...RANGES },
  {
    label: CLIENT_HEADER_LABEL,
    featureLevel: LEVELS.proxySettings,
    summary: 'the header in which a trusted proxy names the client',
    byDefault: FORWARDED_FOR,
    accepted: 'the name of a header that has only addresses, such as CF-Connecting-IP',
    examples: [FORWARDED_FOR, 'CF-Connecting-IP', 'X-Real-Ip'],
    accepts: (value) => /^(?=.{1,64}$)[a-z0-9]+(?:-[a-z0-9]+){1,4}$/i.test(value) && !isReserved(value),
  },
  { label: PROXY_PROTOCOL_LABEL, summary: 'the load balancers that may send the PROXY protocol', ...RANGES },
  {
    label: ACCESS_LOG_LABEL,
    featureLevel: LEVELS.proxySettings,
    summary: 'whether the proxies log requests, for route logs and the metrics of routes',
    byDefault: 'on',
    accepted: 'on or off',
    examples: ['on', 'off'],
    accepts: (value) => value === 'on' || value === 'off',
  },
]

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
    trustedProxies: sendersIn(labels[TRUSTED_PROXIES_LABEL] ?? ''),
    clientHeader: labels[CLIENT_HEADER_LABEL] ?? FORWARDED_FOR,
    proxyProtocolFrom: sendersIn(labels[PROXY_PROTOCOL_LABEL] ?? ''),
    logsAccess: labels[ACCESS_LOG_LABEL] !== 'off',
  }
}

export const DEFAULT_PROXY_SETTINGS: ProxySettings = proxySettings(undefined)

/** Whether the address of a connection may be another one than the client's. */
export function hasFront({ trustedProxies, proxyProtocolFrom }: ProxySettings): boolean {
  return trustedProxies.length + proxyProtocolFrom.length > 0
}

/** The proxy overwrites the client's header, so it must not be one with another meaning. */
function isReserved(header: string): boolean {
  return /^(?:content-|accept-|if-|sec-|proxy-|transfer-|cache-|keep-alive$|user-agent$|x-forwarded-(?!for$))/i.test(
    header,
  )
}
