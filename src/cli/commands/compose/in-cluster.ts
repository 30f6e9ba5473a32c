// Leaves out the services that stand for a host outside the cluster, for commands that act on containers.

import { standsForText } from '../../../api/services/external-host.ts'
import type { Context } from '../../command.ts'
import type { ProjectService } from './services.ts'

/** Says on standard error that such a service has no container. */
export function inCluster({ stderr }: Context, services: readonly ProjectService[]): readonly ProjectService[] {
  for (const { service } of services) {
    const text = service.External && standsForText(service.Spec)
    if (text) stderr.write(`${text}, and has no container. Its name and routes stay as they are\n`)
  }
  return services.filter(({ service }) => !service.External)
}
