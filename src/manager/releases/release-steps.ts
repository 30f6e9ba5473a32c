// Decides what a release does with each service.

import { releaseSteps } from '../../api/hooks/pre-start.ts'
import type { Release, Revision, Service } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { differenceOf } from '../../api/revisions/difference.ts'
import { externalHost } from '../../api/services/external-host.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { isSameSpec } from '../../api/specs/spec-equality.ts'
import { withLaterLabelsOf } from '../../api/stacks/depends-on.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { isScheduled } from '../cron/schedule-of.ts'
import { runsPreStart } from '../specs/pre-start-warnings.ts'
import type { StoreView } from '../store/types.ts'
import { isMigration } from '../tasks/migrations.ts'
import { currentTasks } from '../tasks/restart-policy.ts'
import { isGlobal, isJob } from '../tasks/service-settings.ts'
import { isLive, isRunning, slotsOf } from '../tasks/slots.ts'
import { isRefilled } from '../tasks/stack-copies.ts'
import { isPaused } from '../tasks/update-run.ts'
import { endedTasks } from './ended-tasks.ts'
import { hasRolledBackItself, lastingServices, releasedServices, revisionsIn } from './history.ts'

const STAYS_ENDED = 'a task has ended, and neither its restart policy nor a rollback starts it again'

export interface PlannedSteps {
  /**
   * One step for each service. A step may be an `update` even if the spec is unchanged: it then runs a job again, starts ended tasks
   * again, or retries a service whose update has failed.
   */
  readonly steps: readonly ReleaseStep[]
  /** False if the deployment changes nothing. No release is stored then, and all steps are `keep`. */
  readonly makesRelease: boolean
}

/**
 * @param specs the wanted specs, in the form in which services store them
 * @param startsEnded as `DeployRequest.StartEnded`
 */
export function plannedSteps(
  view: StoreView,
  stack: string,
  specs: readonly ServiceSpec[],
  prune: boolean,
  startsEnded = false,
): PlannedSteps {
  const services = releasedServices(view, stack)
  const newest = view.releasesOf(stack).at(-1)
  const failed = failedIn(newest)
  const isRetried = (service: Service): boolean =>
    failed.has(service.spec.Name ?? '') ||
    (startsEnded && isFailedMigration(view, service)) ||
    isPaused(service.updateStatus?.State) ||
    isInterrupted(view, service) ||
    isRestoredUndone(view, stack, service)
  const hasOtherData = isRefilled(view, stack)
  const own = specs.map((spec): ReleaseStep => {
    const name = spec.Name ?? ''
    const service = services.get(name)
    const hasPreStart =
      runsPreStart(spec, hasOtherData ? undefined : service) || (service && hasSkippedPreStart(view, stack, service))
    // A service that stands for a host outside the cluster starts nothing, and its image may not exist.
    if (hasPreStart && !externalHost(spec)) return { ...step(name, service ? 'update' : 'create'), runsPreStart: true }
    if (!service) return step(name, 'create')
    return step(name, isRetried(service) || !isSameSpec(service.spec, spec) ? 'update' : 'keep')
  })
  const removals = prune ? surplus(services, own) : []
  const isUnfinished = newest?.state === 'failed' || newest?.steps.some(({ state }) => state === 'waiting')
  const withStarts = (one: ReleaseStep, at: number): ReleaseStep => {
    const service = services.get(one.service)
    const lacksRun = hasOtherData && service !== undefined && isMigration(view, service)
    const which = lacksRun ? 'migration' : startsEnded ? 'ended' : service && isRetried(service) && 'failed'
    // An update would run a job again, so the request itself starts a stopped one.
    if (service?.stopped && !service.jobStatus)
      return { ...one, ...step(one.service, 'update'), startsAgain: which || 'failed' }
    if (!service || !which || endedTasks(view, service, specs[at]!, which).length === 0) return one
    return { ...one, ...step(one.service, 'update'), startsAgain: which }
  }
  const isSameWork = ({ action, service: name, runsPreStart: hasPreStart }: ReleaseStep, at: number): boolean => {
    const service = services.get(name)
    if (action === 'keep' || !service) return action === 'keep'
    return !hasPreStart && !isRetried(service) && isSameSpec(service.spec, withLaterLabelsOf(service.spec, specs[at]!))
  }
  if (!isUnfinished && !hasOtherData && removals.length === 0 && own.every(isSameWork)) {
    // No service changes what it does, so no job runs again.
    const steps = own.map(withStarts)
    return { steps, makesRelease: steps.some(({ action }) => action !== 'keep') }
  }
  const withJobs = own.map((one, at) =>
    one.action === 'keep' && isJob(specs[at]!) && !isScheduled(view, specs[at]!) ? step(one.service, 'update') : one,
  )
  return { steps: [...removals, ...withJobs.map(withStarts)], makesRelease: true }
}

/** The steps of a rollback, which take the stack's services back to the given revisions. */
export function restoringSteps(
  view: StoreView,
  stack: string,
  revisions: ReadonlyMap<string, Revision>,
): readonly ReleaseStep[] {
  const services = lastingServices(view, stack)
  const own = [...revisions].map(([name, revision]): ReleaseStep => {
    const service = services.get(name)
    if (!service) return step(name, 'create')
    if (differenceOf(service, revision) !== 'none' || isPaused(service.updateStatus?.State)) return step(name, 'update')
    // A rollback runs no job again, so the outcome of the job's last run does not matter.
    if (isJob(service.spec) || isMigration(view, service)) return { ...step(name, 'keep'), state: 'done' }
    return hasOnlyEndedOrRunning(view, service)
      ? { ...step(name, 'keep'), state: 'done', reason: STAYS_ENDED }
      : step(name, 'keep')
  })
  return [...surplus(services, own), ...own]
}

/** Whether a task has failed for good, and all others run. A rollback that waited for such a service could never succeed. */
function hasOnlyEndedOrRunning(view: StoreView, service: Service): boolean {
  const live = view.tasksOfService(service.id).filter(isLive)
  return live.every(isRunning) && endedTasks(view, service, service.spec, 'failed').length > 0
}

function step(service: string, action: ReleaseStep['action']): ReleaseStep {
  return { service, action, state: action === 'keep' ? 'applied' : 'waiting' }
}

/** Whether the service got its spec without a release, such as by `service update`, so that its `pre_start` steps have not run. */
function hasSkippedPreStart(view: StoreView, stack: string, service: Service): boolean {
  if (releaseSteps(service.spec.Labels).length === 0 || hasRolledBackItself(service)) return false
  if (service.releaseId === undefined) return true
  const history = view.releasesOf(stack)
  // Find the release that last wrote the service. If it was trimmed from the history, the oldest remaining release is the closest to it.
  const written = history.find(({ id }) => id === service.releaseId) ?? history[0]
  const revision = written && revisionsIn(view, written).get(service.spec.Name ?? '')
  return revision !== undefined && differenceOf(service, revision) === 'other'
}

/** The tasks tell, because a later release, such as the record of a removal, no longer has the failure. */
function isFailedMigration(view: StoreView, service: Service): boolean {
  if (service.jobStatus || !isMigration(view, service)) return false
  return slotsOf(view.tasksOfService(service.id), isGlobal(service.spec)).some(
    (slot) =>
      slot.live.length === 0 &&
      currentTasks(service, slot).some(({ status: { state } }) => state === 'failed' || state === 'rejected'),
  )
}

/** Whether the service is a migration that a restore of a backup has made idle before its release saw it complete. */
function isInterrupted(view: StoreView, { spec, jobStatus, schedule, releaseId = '' }: Service): boolean {
  const release = jobStatus?.isIdle && !schedule ? view.get('release', releaseId) : undefined
  return (
    release?.cause === 'deploy' && release.steps.some(({ service, state }) => service === spec.Name && state !== 'done')
  )
}

/** Whether a rollback has restored this job without running it, and no deployment has ever completed that spec. */
function isRestoredUndone(view: StoreView, stack: string, { spec, jobStatus, schedule }: Service): boolean {
  if (!jobStatus?.isIdle || schedule) return false
  const attempts = view.releasesOf(stack).flatMap((release) => {
    const revision = revisionsIn(view, release).get(spec.Name ?? '')
    const hasDeployed = release.cause === 'deploy' && revision !== undefined && isSameSpec(revision.spec, spec)
    return hasDeployed ? release.steps.filter(({ service }) => service === spec.Name) : []
  })
  return attempts.length > 0 && attempts.every(({ state }) => state !== 'done')
}

function failedIn(release: Release | undefined): ReadonlySet<string> {
  return new Set(release?.steps.filter(({ state }) => state === 'failed').map(({ service }) => service))
}

function surplus(services: ReadonlyMap<string, Service>, wanted: readonly ReleaseStep[]): readonly ReleaseStep[] {
  const names = new Set(wanted.map(({ service }) => service))
  return [...services.keys()]
    .filter((name) => !names.has(name))
    .sort(compareText)
    .map((name) => step(name, 'remove'))
}
