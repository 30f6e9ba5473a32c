// Suggests the cluster settings that replace a Traefik service's flags for trusted upstream proxies.

import { upstreamRangesIn } from '../api/routes/route-values.ts'
import { PROXY } from '../api/settings/proxy.ts'
import type { ContainerSpec } from '../api/spec.ts'
import { traefikFlags } from './traefik-flags.ts'

const OPTIONS = { forwardedHeaders: PROXY.trustedProxies.label, proxyProtocol: PROXY.proxyProtocolFrom.label } as const

/**
 * Returns advice on which cluster settings replace Traefik's flags. These settings apply to both HTTP and HTTPS, so the advice combines the
 * address ranges of all of Traefik's entry points.
 */
export function traefikFrontAdvice(container: ContainerSpec): readonly string[] {
  const text = traefikFlags(container)
  return Object.entries(OPTIONS).flatMap(([option, label]) => {
    const flag = String.raw`--entrypoints\.[\w.-]{1,128}\.${option}\.`
    const lists = [...text.matchAll(new RegExp(String.raw`${flag}trustedips[= ](\S+)`, 'gi'))].map(([, list]) => list)
    const isInsecure = new RegExp(`${flag}insecure(?![= ]false)`, 'i').test(text)
    if (lists.length === 0 && !isInsecure) return []
    const ranges = isInsecure ? [] : [...new Set(upstreamRangesIn(lists.join()))]
    return ranges.length > 0
      ? [`for ${option}.trustedIPs, run: swarmctl swarm update --label-add ${label}=${ranges.join()}`]
      : [`${option} trusts every address, or has an invalid range: list your proxies in the cluster label ${label}`]
  })
}
