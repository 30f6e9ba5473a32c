// What a node must know to judge the host of an external service for its HTTP proxy. Pure.

import { labelRoutes } from '../../api/http/route-labels.ts'
import type { ExternalRoutes } from '../../api/networks/data-plane.ts'
import { isNodeLocal } from '../../api/networks/node-local-network.ts'
import type { Service } from '../../api/objects.ts'
import { HTTP_LABEL } from '../../api/settings/routes.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { traefikRoutes } from '../../traefik/traefik-labels.ts'
import type { StoreView } from '../store/types.ts'

export function externalRoutes(view: Pick<StoreView, 'list'>, { spec: { Labels } }: Service): ExternalRoutes {
  // The middlewares of other services change no port.
  const { routes } = Labels?.[HTTP_LABEL] === undefined ? traefikRoutes(Labels, () => undefined) : labelRoutes(Labels)
  const ports = routes.map(({ port, options }) => port ?? (options.protocol === 'https' ? 443 : 80))
  const subnets = view
    .list('network')
    .filter((network) => !isNodeLocal(network))
    .flatMap(({ spec: { Name = '' }, allocated }) =>
      (allocated?.subnets ?? []).map(({ subnet }) => ({ network: Name, subnet })),
    )
  // Sorted, so that every leader derives the same record.
  return { ports: [...new Set(ports)], subnets: subnets.sort((a, b) => compareText(a.subnet, b.subnet)) }
}
