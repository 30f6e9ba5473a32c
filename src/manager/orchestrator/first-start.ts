// Decides how long a new task may fail its health check, if that is not what its own label says. The answer is stored on the task, so it
// outlasts a leader, and it is revised until the task serves, so that a user can shorten a wait that has begun.

import { hasFeature } from '../../api/feature-levels.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import { hasTimeOfUp } from '../../api/projects/has-time-of-up.ts'
import { firstStartMs } from '../../api/services/service-labels.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { hasDefaultFirstStart } from '../../api/tasks/first-start.ts'
import { isClosed, mayBeRandom } from '../../api/tasks/listening.ts'
import type { StoreView } from '../store/types.ts'
import { mayReachData } from '../tasks/may-reach-data.ts'
import { currentUpdateSettings } from '../tasks/service-settings.ts'
import { isRunning, isStarting } from '../tasks/slots.ts'

/** Create one instance per service and reconciliation, because it caches what it reads about other services. */
export class FirstStart {
  readonly #view: StoreView
  readonly #service: Service
  #failsEarly: boolean | undefined

  constructor(view: StoreView, service: Service) {
    this.#view = view
    this.#service = service
  }

  /**
   * The task with the terms of its first start; the task itself if it has them.
   * @param task has the service's current version
   * @param formerPorts where its predecessor has listened
   */
  applyTo(task: Task, formerPorts: () => readonly number[] | undefined): Task {
    if (!hasFeature(this.#view.cluster(), 'firstStartTimes')) return task
    const givenFirstStartMs = this.#givenMs(task)
    const ports = this.#mayFailEarly() ? (formerPorts() ?? task.failsOnPorts) : undefined
    const failsOnPorts = ports?.filter((port) => !mayBeRandom(port)) ?? []
    if (givenFirstStartMs === task.givenFirstStartMs && failsOnPorts.join() === (task.failsOnPorts ?? []).join())
      return task
    const { givenFirstStartMs: _time, failsOnPorts: _ports, ...bare } = task
    return {
      ...bare,
      ...(givenFirstStartMs !== undefined && { givenFirstStartMs }),
      ...(failsOnPorts.length > 0 && { failsOnPorts }),
    }
  }

  /** A task keeps the time of a release that has ended, or the failure of another service could cut its migration short. */
  #givenMs({ givenFirstStartMs, serviceLabels }: Task): number | undefined {
    const { Labels } = this.#service.spec
    if (hasDefaultFirstStart(Labels)) return this.#release()?.firstStartMs ?? givenFirstStartMs
    const limitMs = firstStartMs(Labels)
    // Removing the label must not end a start that is under way.
    return limitMs === 0 || limitMs === firstStartMs(serviceLabels) ? undefined : limitMs
  }

  #mayFailEarly(): boolean {
    const service = this.#service
    this.#failsEarly ??=
      service.updateStatus?.State === 'updating' &&
      hasTimeOfUp(service.spec) &&
      this.#rollsBack() &&
      !mayReachData(this.#view, service)
    return this.#failsEarly
  }

  #rollsBack(): boolean {
    if (currentUpdateSettings(this.#service).failureAction === 'rollback' && this.#service.previousSpec) return true
    const release = this.#release()
    const mayReturnTo = ({ state, asker }: Release): boolean => state === 'live' || !asker
    return release?.rollsBackOnFailure === true && this.#view.releasesOf(release.stack).some(mayReturnTo)
  }

  /** The running release, if it deploys the service, or has taken over the wait for it from an earlier release. */
  #release(): Release | undefined {
    const { spec, releaseId = '' } = this.#service
    const release = this.#view.releasesOf(spec.Labels?.[STACK_LABEL] ?? '').at(-1)
    if (release?.state !== 'running' || !release.steps.some(({ service }) => service === spec.Name)) return undefined
    // A service that only recovers from a crash meanwhile is none of the release's business.
    const step = this.#view.get('release', releaseId)?.steps.find(({ service }) => service === spec.Name)
    return step && step.state !== 'done' ? release : undefined
  }
}

/** A task without a health check runs before it listens. */
export function isInFirstStart(task: Task): boolean {
  return isStarting(task) || (isRunning(task) && isClosed(task))
}
