// Reports that the internet-facing proxy runs a version with known faults. This is only a hint: the proxy works, and a later version may
// behave differently for applications.

import { faultyProtocols } from '../../api/http/caddy-versions.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import { proxyNodes, proxyService } from '../http/proxy-service.ts'
import type { StoreView } from '../store/types.ts'
import { command } from './problem.ts'

export function proxyHints(view: StoreView): readonly HintJson[] {
  const image = proxyService(view)?.spec.TaskTemplate?.ContainerSpec?.Image ?? ''
  const ofNodes = proxyNodes(view).flatMap(({ description }) => faultyProtocols(image, description.Proxy?.GoVersion))
  const protocols = [...new Set(ofNodes)].sort()
  if (protocols.length === 0) return []
  return [
    {
      Summary: `the proxy's image ${image} has known faults in ${protocols.join(', ')}, which need no login`,
      Advice:
        'Choose an image of Caddy 2.11.3 or later, built with Go 1.26.9, 1.27.2 or later. If it fails, it is rolled back.',
      Command: command('swarm', 'update', '--label-add', `${PROXY.image.label}=IMAGE`),
    },
  ]
}
