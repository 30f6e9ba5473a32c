// Tells whether a volume has got another service since an earlier moment.

import type { Volume } from '../../../api/objects.ts'

/** The ids of the services that claim the volume. A service that is deployed again has a new id, so the text changes then. */
export function claimants({ slots }: Volume): string {
  return [...new Set(slots.map(({ serviceId }) => serviceId))].sort().join()
}
