// Decides which missing images a node fetches from other nodes even if the registry is reachable.

import type { PullPolicy } from '../services/service-labels.ts'
import { parseBuiltImage } from './built-image.ts'

/**
 * True for built images, and for services that an admin has allowed to run without a registry check. For any other service, copying a
 * private image from a manager would bypass the registry's login.
 */
export function comesFromPeers(image: string, policy: PullPolicy): boolean {
  return parseBuiltImage(image) !== undefined || policy !== 'always'
}
