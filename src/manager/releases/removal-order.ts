// Decides when a release removes a service: after all its other steps have succeeded, so that a failed release leaves the old version
// serving. A service that blocks another one is removed just before that one needs its place.

import { hasFeature } from '../../api/feature-levels.ts'
import type { Service } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { withoutClaimsOf } from '../store/assumed-view.ts'
import type { StoreView } from '../store/types.ts'
import type { Observation } from './evaluate-steps.ts'
import { revisionsIn } from './history.ts'
import { holdersOfRoom, type Obstacle, obstaclesOf } from './obstacles.ts'
import { preStartOf } from './pre-start.ts'
import { runningMigration } from './running-migration.ts'
import { holdersIn } from './step-order.ts'

type Holders = (step: ReleaseStep) => readonly ReleaseStep[]

export interface RemovalOrder {
  /** the steps for which a step waits */
  readonly holders: Holders
  /** Whether the step must wait for a removal that is due now. */
  yields(step: ReleaseStep): boolean
  /** The view in which to check a step. Services that block it are left out, because they keep serving while its `pre_start` runs. */
  viewFor(step: ReleaseStep): StoreView
}

/** @param specOf as for `holdersIn` */
export function removalOrder(
  observation: Observation,
  steps: readonly ReleaseStep[],
  specOf: (service: string) => ServiceSpec | undefined,
): RemovalOrder {
  const { view, release, services } = observation
  const removals = steps.filter(({ action, state }) => action === 'remove' && state !== 'done')
  // An automatic rollback removes services first, because they have failed and serve no traffic.
  if (removals.length === 0 || release.cause === 'take-back' || !hasFeature(view.cluster(), 'safeUpdates')) {
    const removes = removals.some(
      (step) => step.state === 'waiting' && !runningMigration(view, release, step, services.get(step.service)),
    )
    return {
      holders: holdersIn(steps, specOf),
      yields: ({ action }) => removes && action !== 'remove',
      viewFor: () => view,
    }
  }
  const servicesOf = (some: readonly ReleaseStep[]): readonly Service[] =>
    some.flatMap(({ service }) => services.get(service) ?? [])
  const open = steps.filter(({ action, state }) => action !== 'remove' && state !== 'done')
  const revisions = revisionsIn(view, release)
  const leaving = servicesOf(removals)
  const obstacles = obstaclesOf(
    view,
    leaving,
    open.flatMap(({ service }) => revisions.get(service)?.spec ?? []),
  )
  const byNeed = groupBy(obstacles, ({ neededBy }) => neededBy)
  // A new service that replaces an old one waits for its dependencies in the release, like an update, and not in the scheduler.
  const byName = new Map(
    steps.map((step): [string, ReleaseStep] => [
      step.service,
      byNeed.has(step.service) ? { ...step, action: 'update' } : step,
    ]),
  )
  const holders = holdersIn([...byName.values()], specOf)
  const dependencies: Holders = ({ service }) => holders(byName.get(service)!)
  // A `pre_start` step may write to the service's volumes, but has no ports, routes or static addresses.
  const isNeededNow = ({ neededBy, kind }: Obstacle): boolean => {
    const step = byName.get(neededBy)!
    if (step.state !== 'waiting' || dependencies(step).length > 0) return false
    return kind === 'volume' || preStartOf(view, release, step, services.get(neededBy)).kind === 'passed'
  }
  const due = new Set([
    ...obstacles.filter(isNeededNow).map(({ holder }) => holder),
    ...holdersOfRoom(view, leaving, servicesOf(open)).map(({ spec }) => spec.Name),
  ])
  const inTheWayOf = ({ service }: ReleaseStep): readonly ReleaseStep[] =>
    (byNeed.get(service) ?? []).map(({ holder }) => byName.get(holder)!)
  return {
    holders: (step) => {
      if (step.action === 'remove') return due.has(step.service) ? [] : open
      return [...dependencies(step), ...inTheWayOf(step).filter(({ state }) => state === 'failed')]
    },
    yields: (step) => inTheWayOf(step).some(({ service, state }) => state === 'waiting' && due.has(service)),
    viewFor: (step) => withoutClaimsOf(view, servicesOf(inTheWayOf(step))),
  }
}
