// Decides the next action for a service that runs `pre_start` steps before it gets its spec. The stored jobs record the progress.

import { releaseSteps } from '../../api/hooks/pre-start.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import { waitLine } from '../../api/observe/task-wait.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { type Dependency, dependenciesOf } from '../../api/stacks/depends-on.ts'
import { formatDuration } from '../../lib/go-text/fmt.ts'
import { waitsFor, waitsForPorts } from '../placement/dependencies.ts'
import type { StoreView } from '../store/types.ts'
import { hasEnded, isDown, isLive, mayRun } from '../tasks/slots.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { revisionsIn } from './history.ts'
import { type StepRun, stepJobId, stepJobSpec } from './pre-start-job.ts'

export type PreStart =
  /** No `pre_start` step is left to run, so the service may get its new spec. */
  { readonly kind: 'passed' } | { readonly kind: 'next'; readonly run: StepRun } | Unfinished

interface Unfinished {
  readonly kind: 'waiting' | 'failed'
  readonly reason: string
  readonly ids?: Pick<ReleaseStep, 'preStartJobId' | 'taskId' | 'awaitedListener'>
}

const PASSED: PreStart = { kind: 'passed' }
const UNKNOWN = 'so its outcome is unknown'

/** @param step a waiting step that is not held back by another step */
export function preStartOf(
  view: StoreView,
  release: Release,
  step: ReleaseStep,
  current: Service | undefined,
  nowMs: number,
): PreStart {
  const revision = revisionsIn(view, release).get(step.service)
  if (release.cause !== 'deploy' || !revision) return PASSED
  const earlier = earlierPreStart(view, release, step.service)
  if (earlier) return { kind: 'waiting', reason: earlier }
  const hooks = step.runsPreStart ? releaseSteps(revision.spec.Labels) : []
  const ids = hooks.map(({ number }) => stepJobId(release.id, step.service, number))
  // Look at the last job only: a job starts only after the previous one has succeeded, so a user may have removed earlier ones.
  const at = ids.findLastIndex((id) => id === step.preStartJobId || view.get('service', id))
  const outcome = at < 0 ? undefined : outcomeOf(view, ids[at]!)
  if (outcome) return { ...outcome, reason: `pre_start step ${hooks[at]!.number} ${outcome.reason}` }
  const next = hooks[at + 1]
  if (!next) return PASSED
  const dependencies = openDependencies(view, release, step.service)
  const run = { release, revision, step: next, current, dependencies }
  return awaitingPorts(view, run, nowMs) ?? { kind: 'next', run }
}

/** The scheduler would hold the job too, but that time would count against its `x-timeout`. */
function awaitingPorts(view: StoreView, run: StepRun, nowMs: number): Unfinished | undefined {
  const waiting = waitsForPorts(view, stepJobSpec(run), run.dependencies, nowMs)
  if (!waiting) return undefined
  const reason = `pre_start step ${run.step.number} is ${waitLine(waiting.wait)}`
  return { kind: 'waiting', reason, ids: { awaitedListener: waiting.services.join(', ') } }
}

/** The required services for which the step's `pre_start` job waits before it gets a node. */
export function awaitedByPreStart(
  view: StoreView,
  { preStartJobId = '' }: ReleaseStep,
  nowMs: number,
): readonly string[] {
  const isPlaced = view.tasksOfService(preStartJobId).some(({ nodeId }) => nodeId !== '')
  const wait = isPlaced ? undefined : waitsFor(view, view.get('service', preStartJobId), nowMs)?.wait
  return wait?.For === 'services' ? wait.Services.flatMap(({ Name, IsOptional }) => (IsOptional ? [] : Name)) : []
}

/** Whether the step failed because a node was lost, and that node has since reported that the `pre_start` job succeeded. */
export function hasCompletedLate(view: StoreView, { state, taskId = '' }: ReleaseStep): boolean {
  const task = state === 'failed' ? view.get('task', taskId) : undefined
  return task?.standsFor !== undefined && task.status.state === 'complete' && isLive(task)
}

/** Why the job of a `pre_start` step is still awaited or has failed; undefined if it has succeeded. */
function outcomeOf(view: StoreView, jobId: string): Unfinished | undefined {
  const job = view.get('service', jobId)
  const [task] = view.tasksOfService(jobId)
  const waiting = (reason: string): Unfinished => ({ kind: 'waiting', reason, ids: { preStartJobId: jobId } })
  const failed = (reason: string): Unfinished => ({ kind: 'failed', reason, ids: task ? { taskId: task.id } : {} })
  if (!job?.preStartOf) return failed(`was removed, ${UNKNOWN}`)
  const { hasTask, late, timeoutMs } = job.preStartOf
  if (!task) return hasTask ? failed(`has lost its task, ${UNKNOWN}`) : waiting('is starting')
  const { state, error, message } = task.status
  // Exit code 0 is a success only if the task was not told to stop, because a program may exit with 0 on the stop signal.
  if (state === 'complete' && isLive(task)) return undefined
  if (state === 'orphaned' || isCutOff(view, task))
    return failed(`has lost its node ${nodeName(view, task.nodeId)}, ${UNKNOWN}`)
  const limit = `within ${formatDuration(timeoutMs * 1e6)} (x-timeout)`
  if (late) return failed(late.obstacle ? `could not start ${limit}: ${late.obstacle}` : `has not ended ${limit}`)
  if (hasEnded(task)) return failed(`has failed: ${error || message}`)
  if (state === 'running') return waiting(`runs as ${job.spec.Name}`)
  return waiting(error ? `cannot start yet: ${error}` : 'is starting')
}

function isCutOff(view: StoreView, task: Task): boolean {
  return mayRun(task) && isDown(view.get('node', task.nodeId))
}

/**
 * Why the release must wait for a `pre_start` job of an earlier release; undefined if no such job may still be running.
 * @param service the service whose jobs count; by default, all do
 */
export function earlierPreStart(view: StoreView, release: Release, service?: string): string | undefined {
  for (const job of view.servicesOfStack(release.stack)) {
    if (!job.preStartOf || job.preStartOf.releaseId === release.id) continue
    if (service !== undefined && job.preStartOf.service !== service) continue
    const [task] = view.tasksOfService(job.id)
    if (task && hasEnded(task)) continue
    const state =
      task && isCutOff(view, task) ? `may still run on the lost node ${nodeName(view, task.nodeId)}` : 'still runs'
    return `a pre_start step of an earlier release ${state}; wait for it, or \`swarmctl service rm ${job.spec.Name}\` ends it`
  }
  // The task of a removed job needs time to stop.
  const isStopping = removedJobIds(view, release, service)
    .flatMap((id) => view.tasksOfService(id))
    .some((task) => mayRun(task) && !isCutOff(view, task))
  return isStopping ? 'a pre_start step of an earlier release is stopping' : undefined
}

function removedJobIds(view: StoreView, release: Release, service: string | undefined): readonly string[] {
  return view.releasesOf(release.stack).flatMap((other) => {
    if (other.id === release.id) return []
    const revisions = revisionsIn(view, other)
    return (service === undefined ? [...revisions.keys()] : [service]).flatMap((name) =>
      releaseSteps(revisions.get(name)?.spec.Labels).map(({ number }) => stepJobId(other.id, name, number)),
    )
  })
}

/** The service's dependencies, except those that depend on it in turn, which would deadlock. */
function openDependencies(view: StoreView, release: Release, service: string): readonly Dependency[] {
  const revisions = revisionsIn(view, release)
  const needs = (name: string): readonly Dependency[] => dependenciesOf(revisions.get(name)?.spec.Labels)
  return needs(service).filter((dependency) => {
    const reached = new Set([dependency.service])
    for (const name of reached) for (const other of needs(name)) reached.add(other.service)
    return !reached.has(service)
  })
}
