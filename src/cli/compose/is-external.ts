import { outsideHost } from '../../api/outside-host.ts'
import type { ServiceModel } from './model.ts'
import { stackLabels } from './names.ts'

/** Whether the file lets the service stand for a host outside the cluster, so that it needs no image. */
export function isExternal({ deploy, scale }: ServiceModel): boolean {
  const Mode = { Replicated: { Replicas: deploy?.replicas ?? scale ?? 1 } }
  return outsideHost({ Labels: stackLabels('', deploy?.labels), Mode }) !== undefined
}
