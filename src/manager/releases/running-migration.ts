// Makes a release wait for the end of a migration (a job or one-shot service), both before and after it changes that service, and
// before it starts any other migration.

import type { Stage } from '../../api/convergence/service-watch.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { isScheduled } from '../cron/schedule-of.ts'
import { endOfWait } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { isMigration, isMigrationIn, isRunningMigration } from '../tasks/migrations.ts'
import { isDown } from '../tasks/slots.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { releasedServices, revisionsIn } from './history.ts'
import { earlierPreStart } from './pre-start.ts'

/**
 * How long a release waits for a node that went down while it ran a migration. If the node was only briefly disconnected, it reports the
 * migration's result within this time.
 */
const LOST_NODE_TIMEOUT_MS = 60_000

export interface MigrationWait {
  readonly state: 'waiting' | 'failed'
  readonly reason: string
}

/**
 * Why the step must not remove the service or run it again yet; undefined if it may. A rollback may restore the service's old spec at once,
 * because that starts nothing and stops nothing.
 */
export function runningMigration(
  view: StoreView,
  release: Release,
  step: ReleaseStep,
  service: Service | undefined,
): MigrationWait | undefined {
  if (!service || (release.cause !== 'deploy' && step.action !== 'remove')) return undefined
  // A scheduled job need not wait, because deploying it does not stop its current run.
  if (isScheduled(view, revisionsIn(view, release).get(step.service)?.spec ?? {})) return undefined
  return waitForRuns(view, service, 'its earlier run', 'has not ended')
}

/** Whether writing the step's service runs it as a migration. */
export function startsMigration(view: StoreView, release: Release, step: ReleaseStep): boolean {
  const spec = release.cause === 'deploy' ? revisionsIn(view, release).get(step.service)?.spec : undefined
  return spec !== undefined && isMigrationIn(view, release, spec) && !isScheduled(view, spec)
}

/**
 * Why the release must not start any migration yet; undefined if it may. Names and forms do not count, because a deployment may rename a
 * migration, or turn a job into a `pre_start` step.
 */
export function earlierMigration(view: StoreView, release: Release): MigrationWait | undefined {
  const waits = [...releasedServices(view, release.stack)].flatMap(([name, service]) =>
    service.releaseId === release.id
      ? []
      : (waitForRuns(view, service, `the migration ${name} of an earlier release`, 'still runs') ?? []),
  )
  if (waits.length > 0) return waits.find(({ state }) => state === 'failed') ?? waits[0]
  const reason = earlierPreStart(view, release)
  return reason === undefined ? undefined : { state: 'waiting', reason }
}

function waitForRuns(view: StoreView, service: Service, subject: string, goesOn: string): MigrationWait | undefined {
  const runs = runsOf(view, service)
  if (runs.length === 0) return undefined
  const lost = runs.find((task) => isDown(view.get('node', task.nodeId)))
  const advice = `wait for it, or to end it, run \`swarmctl service rm ${service.spec.Name}\` and deploy again`
  if (!lost) return { state: 'waiting', reason: `${subject} ${goesOn}; ${advice}` }
  const node = nodeName(view, lost.nodeId)
  return { state: 'failed', reason: `${subject} may go on on the lost node ${node}; ${advice}` }
}

/**
 * Corrects the `stage` of an applied step if its service is a migration. Other services converge as soon as they run, but a migration
 * converges only when it has completed.
 */
export function migrationStage(
  view: StoreView,
  release: Release,
  { action }: ReleaseStep,
  service: Service,
  stage: Stage,
  nowMs: number,
): Stage {
  if (!isMigration(view, service)) return stage
  if (service.jobStatus?.isIdle) {
    const hasToRun = release.cause === 'deploy' && action !== 'keep'
    return hasToRun ? { kind: 'failed', reason: 'it was rolled back or restored, which runs no migration' } : stage
  }
  const nodes = runsOf(view, service).flatMap(({ nodeId }) => view.get('node', nodeId) ?? [])
  const lost = nodes.find(
    (node) =>
      isDown(node) && endOfWait(parseTime(node.downSince || node.meta.updatedAt), LOST_NODE_TIMEOUT_MS, nowMs) <= nowMs,
  )
  if (lost) {
    const name = nodeName(view, lost.id)
    return {
      kind: 'failed',
      reason: `it has lost its node ${name}, so its outcome is unknown`,
      next: `The release goes on if it completes there; \`swarmctl service update --force ${service.spec.Name}\` runs it again`,
    }
  }
  // A task that cannot start, or keeps failing, fails the step as in any service.
  const isOpen = stage.kind !== 'failed' || nodes.some(isDown) || runsOf(view, service).some(runsWithoutFailures)
  return nodes.length > 0 && isOpen ? { kind: 'coming', why: '' } : stage
}

function runsOf(view: StoreView, { id }: Service): readonly Task[] {
  return view.tasksOfService(id).filter((task) => isRunningMigration(view, task))
}

function runsWithoutFailures({ status, failures }: Task): boolean {
  return status.state === 'running' && !failures
}
