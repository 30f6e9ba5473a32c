// Decides which steps of a release wait for others (depends_on). The scheduler delays only a service's first tasks, and only until a
// dependency runs in any version. In a release, a service must also wait for the dependency's new version.

import type { ReleaseStep } from '../../api/releases/records.ts'
import { externalHost } from '../../api/services/external-host.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { dependenciesOf } from '../../api/stacks/depends-on.ts'
import { strongComponents } from '../../lib/collections/strong-components.ts'
import { neededNames, wantsNoTask } from '../placement/dependencies.ts'
import { isFailingToStart } from '../placement/failed-dependency.ts'
import type { StoreView } from '../store/types.ts'
import { isAwayForStep } from '../tasks/server-gap.ts'
import type { HandOver } from './hand-over.ts'

/** @returns a function that gives the steps for which a step waits */
export function holdersIn(
  view: StoreView,
  steps: readonly ReleaseStep[],
  specOf: (service: string) => ServiceSpec | undefined,
  handOver: HandOver,
): (step: ReleaseStep) => readonly ReleaseStep[] {
  const byName = new Map(steps.filter(({ action }) => action !== 'remove').map((step) => [step.service, step]))
  const needs = (step: ReleaseStep): readonly ReleaseStep[] =>
    dependenciesOf(specOf(step.service)?.Labels).flatMap(({ service }) => byName.get(service) ?? [])
  const circlesOf = (namesFor: (service: string) => readonly string[]) =>
    strongComponents(byName.values(), ({ service }) => namesFor(service).flatMap((name) => byName.get(name) ?? []))
  const needed = (service: string): readonly string[] => neededNames(specOf(service)?.Labels)
  const circles = circlesOf(needed)
  const withGivers = circlesOf((service) => [...needed(service), ...handOver.giversTo(service)])
  const known = new Map<ReleaseStep, readonly ReleaseStep[]>()

  const awaitsEnd = (step: ReleaseStep, other: ReleaseStep): boolean =>
    dependenciesOf(specOf(step.service)?.Labels).some(
      ({ service, condition }) => service === other.service && condition === 'completed',
    )
  const isOpenMigration = (step: ReleaseStep, other: ReleaseStep): boolean =>
    step.action !== 'create' && (other.state === 'applied' || other.state === 'failed') && awaitsEnd(step, other)
  const isAway = ({ service, state }: ReleaseStep): boolean => state !== 'done' && isAwayForStep(view, service)
  const hasNothingToAwait = (step: ReleaseStep, other: ReleaseStep): boolean => {
    const spec = specOf(other.service)
    const isPlain = dependenciesOf(specOf(step.service)?.Labels).every(
      ({ service, condition }) => service !== other.service || condition === 'started',
    )
    // A client's new version expects the name to lead to the outside already.
    if (spec === undefined || externalHost(spec)) return false
    return isPlain && !other.runsPreStart && wantsNoTask(view, spec)
  }
  const heldBy = (step: ReleaseStep, other: ReleaseStep): readonly ReleaseStep[] => {
    // Ignore dependencies within a cycle, which would deadlock.
    if (circles.get(step) === circles.get(other)) return []
    // Ignore a dependency that itself waits for this service's port, route or address, unless it is this service's migration.
    if (withGivers.get(step) === withGivers.get(other) && !awaitsEnd(step, other)) return []
    // An unchanged service blocks no update, unless it is an unfinished migration of an overtaken release, or has stopped for a step.
    if (other.action === 'keep') return isOpenMigration(step, other) || isAway(other) ? [other] : holders(other)
    if (other.state === 'done') return []
    if (hasNothingToAwait(step, other)) return holders(other)
    const isComing =
      other.state === 'applied' || (other.state === 'waiting' && !other.runsPreStart && holders(other).length === 0)
    // A new service need not wait here for a new dependency: the scheduler delays its tasks, and does so without waiting for a monitor
    // period. A service with `pre_start` steps does wait here, because time in the scheduler would count against the timeout of its job.
    return step.action === 'create' && !step.runsPreStart && other.action === 'create' && isComing ? [] : [other]
  }
  const isLost = (step: ReleaseStep): boolean => {
    if (step.state === 'waiting') return holders(step).some(hasFailed)
    return step.state === 'failed' || (step.state === 'applied' && isFailingToStart(view, step.service))
  }
  const hasFailed = (step: ReleaseStep): boolean => (step.state === 'waiting' ? isLost(step) : step.state === 'failed')
  const isOptional = (step: ReleaseStep, other: ReleaseStep): boolean =>
    dependenciesOf(specOf(step.service)?.Labels).some((one) => one.service === other.service && one.isOptional)
  const awaited = (step: ReleaseStep, other: ReleaseStep): readonly ReleaseStep[] =>
    isOptional(step, other) ? heldBy(step, other).filter((one) => !isLost(one)) : heldBy(step, other)
  const holders = (step: ReleaseStep): readonly ReleaseStep[] => {
    const found = known.get(step) ?? [...new Set(needs(step).flatMap((other) => awaited(step, other)))]
    known.set(step, found)
    return found
  }
  return holders
}
