// The ways in which HAProxy connects to a server. Each is a back end of the configuration, which all services share: the script gives
// every request its address (scripts/forward.lua). So a new service needs no reload, which a back end of its own would.

import { createHash } from 'node:crypto'
import type { Backend } from '../../api/http/site.ts'

export interface Transport {
  readonly id: string
  readonly isH2c: boolean
  readonly proxyProtocol: 'v1' | 'v2' | undefined
  /** undefined: no TLS; a list: the trusted roots, each as DER in base64 */
  readonly trust: undefined | 'any' | 'public' | readonly string[]
}

export function transportOf({
  protocol,
  proxyProtocol,
  tls,
}: Pick<Backend, 'protocol' | 'proxyProtocol' | 'tls'>): Transport {
  const facts = {
    isH2c: protocol === 'h2c',
    proxyProtocol: (['v1', 'v2'] as const).find((version) => version === proxyProtocol),
    trust: tls && (tls.verifies ? (tls.roots ?? ('public' as const)) : ('any' as const)),
  }
  return { id: digestOf(JSON.stringify(facts)), ...facts }
}

/** Every proxy has these from its start, so that nearly no route needs a reload. */
export const USUAL_TRANSPORTS: readonly Transport[] = [
  transportOf({}),
  transportOf({ protocol: 'h2c' }),
  ...[true, false].map((verifies) => transportOf({ tls: { name: '', verifies } })),
]

export function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 24)
}
