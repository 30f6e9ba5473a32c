// A service that stands for an outside host is never down, so what keeps its name from that host is a hint.

import type { Service } from '../../api/objects.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { externalObstacles } from '../diagnosis/external-obstacles.ts'
import { unknownHost } from '../diagnosis/host-reports.ts'
import type { StoreView } from '../store/types.ts'
import { command } from './problem.ts'

export function externalHints(view: StoreView, services: readonly Service[]): readonly HintJson[] {
  return services.flatMap((service) =>
    [...externalObstacles(view, service), ...unknownHost(view, service)].map((obstacle) => ({
      ...obstacle,
      Command: command('why', '--type', 'service', service.spec.Name ?? ''),
    })),
  )
}
