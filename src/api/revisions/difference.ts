// Compares a service with a release. Pure.

import type { Release, Revision, Service } from '../objects.ts'
import type { ServiceSpec } from '../spec.ts'
import { specsEqual } from '../specs/spec-equality.ts'
import { updateOf } from './update-of.ts'

/**
 * How a service differs from a revision. A forced restart (`service update --force`) counts as `none`, because a rollback must not restart
 * tasks to undo it.
 */
export type Difference = 'none' | 'scale' | 'other'

const DIFFERENCES = new WeakMap<Revision, { readonly specVersion: number; readonly difference: Difference }>()

/** The result is cached, because the leader compares every service of a stack whenever one changes. */
export function differenceOf(service: Service, revision: Revision): Difference {
  const known = DIFFERENCES.get(revision)
  if (known?.specVersion === service.specVersion) return known.difference
  const found = difference(service, revision.spec)
  DIFFERENCES.set(revision, { specVersion: service.specVersion, difference: found })
  return found
}

/** How a user has changed a service since the release was requested, before the release has written that service. */
export function changeSince({ baseIndex }: Release, service: Service): Difference {
  const { specVersion, previousSpec } = service
  return specVersion > baseIndex && previousSpec ? difference(service, previousSpec) : 'none'
}

function difference(service: Service, spec: ServiceSpec): Difference {
  if (updateOf(service, { spec }).kind !== 'scale or restart') return 'other'
  return specsEqual(service.spec.Mode, spec.Mode) ? 'none' : 'scale'
}
