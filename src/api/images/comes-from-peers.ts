// Says which images a node that lacks them asks other nodes for.

import type { Task } from '../objects.ts'
import { pullPolicy } from '../service-labels.ts'
import { parseBuiltImage } from './built-image.ts'

/**
 * Built images, and those of services that an admin has allowed to run without the registry's word. For any other service, a manager's
 * copy of a private image would take the place of the login.
 */
export function comesFromPeers({ spec, serviceLabels }: Task): boolean {
  return parseBuiltImage(spec.ContainerSpec?.Image ?? '') !== undefined || pullPolicy(serviceLabels) !== 'always'
}
