// When the names and routes of a service lead to the host outside the cluster that its label names.

import type { Service } from '../../api/objects.ts'
import { externalHost } from '../../api/services/external-host.ts'
import type { StoreView } from '../store/types.ts'
import { hasEndpoints } from './serving.ts'

/**
 * The host that the service stands for now. It is undefined until the service's last task has ended, because clients would otherwise write
 * to two databases at once.
 */
export function servingHost(view: Pick<StoreView, 'tasksOfService'>, service: Service): string | undefined {
  const host = externalHost(service.spec)
  return host === undefined || view.tasksOfService(service.id).some(hasEndpoints) ? undefined : host
}
