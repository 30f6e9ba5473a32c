// Says which images a node that lacks them asks other nodes for, even while their registry works.

import type { PullPolicy } from '../service-labels.ts'
import { parseBuiltImage } from './built-image.ts'

/**
 * Built images, and those of services that an admin has allowed to run without the registry's word. For any other service, a manager's
 * copy of a private image would take the place of the login.
 */
export function comesFromPeers(image: string, policy: PullPolicy): boolean {
  return parseBuiltImage(image) !== undefined || policy !== 'always'
}
