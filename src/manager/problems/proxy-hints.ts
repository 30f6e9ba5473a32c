// Reports that the internet-facing proxy runs a version with known faults. This is only a hint: the proxy works, and a later version may
// behave differently for applications.

import { faultyProtocols, GO_FIXES } from '../../api/http/caddy-versions.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import { proxyNodes, proxyService } from '../http/proxy-service.ts'
import { routeTable } from '../http/route-table.ts'
import type { StoreView } from '../store/types.ts'
import { command } from './problem.ts'

export function proxyHints(view: StoreView): readonly HintJson[] {
  const image = proxyService(view)?.spec.TaskTemplate?.ContainerSpec?.Image ?? ''
  const routes = [...routeTable(view).values()].flatMap(({ entries }) => entries)
  const limitsBodies = routes.some(({ steps }) => steps.some(({ kind }) => kind === 'max-body'))
  const ofNodes = proxyNodes(view).flatMap(({ description }) =>
    faultyProtocols(image, description.Proxy?.GoVersion, limitsBodies),
  )
  const protocols = [...new Set(ofNodes)].sort()
  if (protocols.length === 0) return []
  const fixedGo = (limitsBodies ? GO_FIXES.http1 : GO_FIXES.http2).join(', ')
  return [
    {
      Summary: `the proxy's image ${image} has known faults in ${protocols.join(', ')}, which need no login`,
      Advice: `Choose an image of Caddy 2.11.3 or later, built with Go ${fixedGo} or later. If it fails, it is rolled back.`,
      Command: command('swarm', 'update', '--label-add', `${PROXY.image.label}=IMAGE`),
    },
  ]
}
