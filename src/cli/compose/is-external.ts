import { externalHost } from '../../api/services/external-host.ts'
import type { ServiceModel } from './model.ts'
import { stackLabels } from './names.ts'

/** Whether the file lets the service stand for a host outside the cluster, so that it needs no image. */
export function isExternal({ deploy, scale }: ServiceModel): boolean {
  const Mode = { Replicated: { Replicas: deploy?.replicas ?? scale ?? 1 } }
  return externalHost({ Labels: stackLabels('', deploy?.labels), Mode }) !== undefined
}
