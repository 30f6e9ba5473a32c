// Evaluates the services of releases with the same code and texts that swarmctl uses while it waits for a service to converge. A new leader
// starts its watches anew, which may delay a step's result but does not change it.

import { ServiceWatch, type Stage } from '../../api/convergence/service-watch.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import { withoutOutput } from '../../api/observe/task-cause.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import type { NodeJson, TaskJson } from '../../api/responses/docker-json.ts'
import { differenceOf } from '../../api/revisions/difference.ts'
import { serviceJson, taskJson } from '../render/render.ts'
import { isUpToDate } from '../specs/up-to-date.ts'
import type { StoreView } from '../store/types.ts'
import { isToBeRepeated } from '../tasks/migrations.ts'
import { isGlobal } from '../tasks/service-settings.ts'
import { isDown, isLive, mayRun, newest, slotsOf } from '../tasks/slots.ts'
import { withoutTasksBeforeStop } from '../tasks/stopped-service.ts'
import { revisionsIn } from './history.ts'
import { movingOut } from './moving-out.ts'

/** Polling interval, because some time limits of a watch expire without an event. */
export const POLL_MS = 1_000
/** A longer gap between two evaluations means a stall of the leader or a clock jump, and counts only as this much time. */
const MAX_GAP_MS = 5_000
/** An evaluation reads all tasks of the service, so the pause between two evaluations grows with their number. */
const REST_MS_PER_TASK = 0.5

interface Watched {
  readonly watch: ServiceWatch
  /** The iteration of the job that this watch follows, because each run needs a new watch. undefined if the service is not a job. */
  readonly iteration: number | undefined
  outdated?: readonly TaskJson[]
  stage: Stage
  elapsedMs: number
  lookedAtMs: number
  restsUntilMs: number
  nextLookMs: number
}

/** Holds a `ServiceWatch` for each service of one release. */
export class StepWatches {
  readonly releaseId: string
  /** The watch of each service, by service id. */
  readonly #watched = new Map<string, Watched>()

  constructor(releaseId: string) {
    this.releaseId = releaseId
  }

  /**
   * Notes that the service or one of its tasks has changed.
   * @returns whether it is watched
   */
  touch(serviceId: string): boolean {
    const watched = this.#watched.get(serviceId)
    if (watched) watched.nextLookMs = Math.min(watched.nextLookMs, watched.restsUntilMs)
    return watched !== undefined
  }

  /** @returns a function that evaluates one step at this moment, and says when to ask again without an event */
  at(
    view: StoreView,
    release: Release,
    isAwaited: ReadonlyMap<string, boolean>,
    nowMs: number,
  ): (step: ReleaseStep, service: Service) => { readonly stage: Stage; readonly nextLookMs: number } {
    let nodes: readonly NodeJson[] | undefined
    return (step, service) => {
      const known = this.#watched.get(service.id)
      const isCurrent = known !== undefined && known.iteration === service.jobStatus?.iteration
      const watched: Watched = isCurrent ? known : this.#begin(view, release, step, service, nowMs)
      if (nowMs >= watched.lookedAtMs && nowMs < watched.nextLookMs) return watched
      nodes ??= nodesOf(view)
      const all = tasksOf(view, service)
      const tasks = step.startsAgain ? withoutEarlierRuns(view, service, all) : all
      watched.outdated ??= tasksOf(view, service, false)
      watched.elapsedMs += Math.min(MAX_GAP_MS, Math.max(0, nowMs - watched.lookedAtMs))
      const { stage } = watched.watch.look(
        {
          service: serviceJson(service),
          tasks,
          outdated: watched.outdated,
          nodes,
          isAwaited,
          wallMs: nowMs,
        },
        watched.elapsedMs,
      )
      watched.stage = stage
      watched.lookedAtMs = nowMs
      watched.restsUntilMs = nowMs + Math.floor(tasks.length * REST_MS_PER_TASK)
      watched.nextLookMs = nowMs + Math.min(POLL_MS, (stage.kind === 'verifying' && stage.leftMs) || POLL_MS)
      return watched
    }
  }

  #begin(
    view: StoreView,
    release: Release,
    { action, service: name }: ReleaseStep,
    service: Service,
    nowMs: number,
  ): Watched {
    const revision = revisionsIn(view, release).get(name)
    const isOnSpec = revision !== undefined && differenceOf(service, revision) !== 'other'
    const watch = new ServiceWatch({
      isNew: action === 'create',
      before: action === 'keep' ? serviceJson(service).Spec : undefined,
      rollbackWanted: isOnSpec && service.updateStatus?.State?.startsWith('rollback') === true,
      hasDeadline: release.timeoutMs > 0,
      awaitsCompletions: true,
    })
    const stage: Stage = { kind: 'coming', why: '' }
    const iteration = service.jobStatus?.iteration
    const watched = { watch, iteration, stage, elapsedMs: 0, lookedAtMs: nowMs, restsUntilMs: nowMs, nextLookMs: nowMs }
    this.#watched.set(service.id, watched)
    return watched
  }
}

/** Whether the service runs as its spec says, and no update is under way. */
export function isSteady(view: StoreView, service: Service, wallMs: number): boolean {
  if (movingOut(view, service)) return false
  const json = serviceJson(service)
  const watch = new ServiceWatch({ before: json.Spec, rollbackWanted: true, isGlance: true })
  return (
    watch.look({ service: json, tasks: tasksOf(view, service), nodes: nodesOf(view), wallMs }, 0).stage.kind ===
    'converged'
  )
}

/**
 * The service's up-to-date tasks or, if `upToDate` is false, its outdated ones. A job's task that was replaced on a lost node is left out,
 * because it keeps its last state, which would hide its successor's completion.
 */
function tasksOf(view: StoreView, service: Service, upToDate = true): readonly TaskJson[] {
  const isGivenUp = (task: Task): boolean =>
    task.jobIteration !== undefined &&
    !isGlobal(service.spec) &&
    !isLive(task) &&
    mayRun(task) &&
    isDown(view.get('node', task.nodeId))
  return withoutTasksBeforeStop(service, view.tasksOfService(service.id))
    .filter((task) => isUpToDate(view, task) === upToDate && !isGivenUp(task) && !isToBeRepeated(view, service, task))
    .map((task) => taskJson(unquoted(task)))
}

/** Leaves out tasks that are about to get a successor, and completed ones that have one. Otherwise their slot would count as done. */
function withoutEarlierRuns(view: StoreView, service: Service, tasks: readonly TaskJson[]): readonly TaskJson[] {
  const slots = slotsOf(view.tasksOfService(service.id), isGlobal(service.spec))
  const last = new Set(slots.map((slot) => newest(slot.tasks)?.id))
  const isAsked = (id: string): boolean => view.get('task', id)?.leaving?.kind === 'release'
  return tasks.filter(({ ID, Status }) => !isAsked(ID) && (Status.State !== 'complete' || last.has(ID)))
}

/**
 * Removes the output of a health check from the task's status. That output must not get into a release's `reason` texts, which appear in
 * events and which users with the role viewer can read.
 */
export function unquoted(task: Task): Task {
  const { status } = task
  return status.cause ? { ...task, status: { ...status, cause: withoutOutput(status.cause) } } : task
}

function nodesOf(view: StoreView): readonly NodeJson[] {
  return view.list('node').map(({ id, spec, description, status }) => ({
    ID: id,
    Spec: spec,
    Description: description,
    Status: { State: status.state },
  }))
}
