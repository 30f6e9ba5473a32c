// Tells the time for a first start that `up` has written from the same time in a stack file. Pure.

import { SERVICE } from '../settings/services.ts'
import type { ServiceSpec } from '../spec.ts'
import { hasDefaultFirstStart } from '../tasks/first-start.ts'
import { hasDefaultName } from './container-names.ts'

/** `up` also leaves one of two other traces, except on a global or start-first service that has a `container_name` or no network. */
export function hasTimeOfUp(spec: ServiceSpec): boolean {
  const { Labels = {} } = spec
  return hasDefaultFirstStart(Labels) && (SERVICE.imageVolumes.label in Labels || hasDefaultName(spec))
}
