// Decides when a release removes a service: after all its other steps have succeeded, so that a failed release leaves the old version
// serving. A service that holds something that another one needs, such as a port, is removed earlier: just before the other service needs
// it.

import type { Service } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { withoutClaimsOf } from '../store/assumed-view.ts'
import type { StoreView } from '../store/types.ts'
import type { Observation } from './evaluate-steps.ts'
import type { HandOver } from './hand-over.ts'
import { revisionsIn } from './history.ts'
import { holdersOfResources, type Obstacle, obstaclesOf } from './obstacles.ts'
import { preStartOf } from './pre-start.ts'
import { runningMigration } from './running-migration.ts'
import { holdersIn } from './step-order.ts'

type Holders = (step: ReleaseStep) => readonly ReleaseStep[]

export interface RemovalOrder {
  /** Returns the steps that have to finish before the given step. */
  readonly holders: Holders
  /** Whether the step must wait for a removal that is due now. */
  yields(step: ReleaseStep): boolean
  /**
   * The view in which to validate a step's spec. It omits the claims of services that will be removed to make room for the step, because
   * those services still exist and serve while the step's `pre_start` job runs.
   */
  viewFor(step: ReleaseStep): StoreView
}

/** @param specOf returns the spec from which a service's dependencies are read */
export function removalOrder(
  observation: Observation,
  steps: readonly ReleaseStep[],
  specOf: (service: string) => ServiceSpec | undefined,
  handOver: HandOver,
  nowMs: number,
): RemovalOrder {
  const { view, release, services } = observation
  const removals = steps.filter(({ action, state }) => action === 'remove' && state !== 'done')
  // An automatic rollback removes services first, because they were added by the failed release and serve no traffic.
  if (removals.length === 0 || release.cause === 'take-back') {
    const removes = removals.some(
      (step) => step.state === 'waiting' && !runningMigration(view, release, step, services.get(step.service)),
    )
    return {
      holders: holdersIn(view, steps, specOf, handOver),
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
  // If a new service needs something from a removed one, treat its step as an update. The step then waits here for its dependencies, and
  // not in the scheduler after its creation, so the old service keeps serving meanwhile.
  const byName = new Map(
    steps.map((step): [string, ReleaseStep] => [
      step.service,
      byNeed.has(step.service) ? { ...step, action: 'update' } : step,
    ]),
  )
  const holders = holdersIn(view, [...byName.values()], specOf, handOver)
  const dependencies: Holders = ({ service }) => holders(byName.get(service)!)
  // A volume must be free before the `pre_start` steps, which may write to it. All else is needed only after them: services
  // often share a folder, so a failed migration must leave its other writer serving.
  const isNeededNow = ({ neededBy, kind }: Obstacle): boolean => {
    const step = byName.get(neededBy)!
    if (step.state !== 'waiting' || dependencies(step).length > 0) return false
    return kind === 'volume' || preStartOf(view, release, step, services.get(neededBy), nowMs).kind === 'passed'
  }
  const due = new Set([
    ...obstacles.filter(isNeededNow).map(({ holder }) => holder),
    ...holdersOfResources(view, leaving, servicesOf(open)).map(({ spec }) => spec.Name),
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
