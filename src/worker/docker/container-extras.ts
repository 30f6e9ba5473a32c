// Adds container options that Swarm's specs lack to the body of POST /containers/create. Users set these options
// through labels of the service (see api/services/container-labels.ts).

import { engineFields } from '../../api/services/container-labels.ts'
import type { Labels } from '../../api/spec.ts'

type Body = Readonly<Record<string, unknown>>

/** Returns `body` with the options from the labels. If both have a list for an option, the lists are joined. */
export function withContainerExtras(body: Body, labels: Labels | undefined): Body {
  const { config, host } = engineFields(labels)
  if (Object.keys(config).length === 0 && Object.keys(host).length === 0) return body
  const hostConfig = (body.HostConfig ?? {}) as Body
  const merged = Object.entries(host).map(([name, value]) => {
    const earlier = hostConfig[name]
    return [name, Array.isArray(earlier) && Array.isArray(value) ? [...earlier, ...value] : value] as const
  })
  return { ...body, ...config, HostConfig: { ...hostConfig, ...Object.fromEntries(merged) } }
}
