// Asks the engine to create, connect, start and delete a task's container, with a limit on parallel requests. A request may meet what a
// crash has left, or find that a prune has removed the container or its image; it then takes the existing container, or fails with
// PREPARATION_LOST so that the task is prepared again.

import { type Task, taskName } from '../../api/objects.ts'
import { Limiter } from '../../lib/async/limiter.ts'
import { errorMessage } from '../../lib/errors.ts'
import { type ObservedContainer, preparationLost } from '../executor.ts'
import { type ContainerBody, TASK_ID_LABEL } from './container-body.ts'
import type { ContainerTracker } from './container-tracker.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import { isPruned } from './is-pruned.ts'
import { type InspectedContainer, isIncomplete } from './observed.ts'
import type { TaskLogOptions } from './task-log-options.ts'
import type { ContainerNetworks } from './task-networks.ts'

export interface ContainerRequestsOptions {
  readonly engine: EngineClient
  readonly tracker: Pick<ContainerTracker, 'inspect' | 'removed'>
  readonly logOptions: Pick<TaskLogOptions, 'areTriedBy' | 'drop'>
  readonly concurrency: number
}

export class ContainerRequests {
  readonly #engine: EngineClient
  readonly #tracker: ContainerRequestsOptions['tracker']
  readonly #logOptions: ContainerRequestsOptions['logOptions']
  readonly #limiter: Limiter
  /**
   * Limits how many containers with volumes of a plugin are created and started at the same time. A plugin may block such a request for
   * long, and other containers must not wait for it.
   */
  readonly #pluginLimiter: Limiter
  readonly #onPlugins = new Set<string>()

  constructor({ engine, tracker, logOptions, concurrency }: ContainerRequestsOptions) {
    this.#engine = engine
    this.#tracker = tracker
    this.#logOptions = logOptions
    this.#limiter = new Limiter(concurrency)
    this.#pluginLimiter = new Limiter(concurrency)
  }

  /** Until `forget`, the task's requests count toward the limit for containers with volumes of a plugin. */
  usesPlugin(taskId: string): void {
    this.#onPlugins.add(taskId)
  }

  forget(taskId: string): void {
    this.#onPlugins.delete(taskId)
  }

  /** Creates a task's container. @returns the new container's id, or the state of the existing container */
  async create(task: Task, body: ContainerBody): Promise<string | ObservedContainer> {
    const name = taskName(task)
    for (let retry = true; ; retry = false) {
      try {
        const create = () => this.#engine.docker().createContainer({ ...body, name })
        return (await this.#limiterOf(task.id).run('begin', create)).id
      } catch (error) {
        if (
          isEngineError(error, 404) &&
          !(await this.#engine.docker().getImage(String(body.Image)).inspect().catch(unlessGone))
        )
          throw preparationLost(errorMessage(error), error)
        const there = isEngineError(error, 409) ? await this.#find(name) : undefined
        if (there !== undefined && there.taskId === task.id) return there
        if (there !== undefined || !retry || !isEngineError(error, 409)) throw error
      }
    }
  }

  /** Connects a created container to further networks. @throws {CodedError} ENGINE_ERROR or PREPARATION_LOST after removing the container */
  async connect(containerId: string, endpoints: ContainerNetworks['endpoints']): Promise<void> {
    try {
      for (const [name, settings] of endpoints) {
        const body = { Container: containerId, EndpointConfig: settings }
        await this.#engine.docker().getNetwork(encodeURIComponent(name)).connect(body)
      }
    } catch (error) {
      const isLost = isEngineError(error, 404) || (isEngineError(error) && (await isPruned(this.#engine, containerId)))
      await this.discard(containerId)
      throw isLost ? preparationLost(errorMessage(error), error) : error
    }
  }

  /** @throws {CodedError} PREPARATION_LOST if a new container may succeed where this one has failed; the errors of EngineClient */
  async start({ containerId, taskId, state }: ObservedContainer): Promise<void> {
    try {
      await this.#limiterOf(taskId).run('finish', () => this.#engine.docker().getContainer(containerId).start())
    } catch (error) {
      if (!isEngineError(error)) throw error
      if (!(await isPruned(this.#engine, containerId))) {
        if (state !== 'created' || !(await this.#logOptions.areTriedBy(containerId))) throw error
        this.#logOptions.drop(taskId, error)
      }
      await this.discard(containerId)
      throw preparationLost(`starting container failed: ${errorMessage(error)}`, error)
    }
  }

  /** Removes a container that has never run, but not the task's files, which the next container needs. */
  async discard(containerId: string): Promise<void> {
    await this.delete(containerId).catch((error: unknown) => {
      if (!isEngineError(error, 409)) throw error // 409: somebody else is removing it
    })
    this.#tracker.removed(containerId)
  }

  async delete(containerId: string, signal?: AbortSignal): Promise<void> {
    await this.#engine.docker(signal).getContainer(containerId).remove({ v: true, force: true }).catch(unlessGone)
  }

  inspect(containerId: string): Promise<InspectedContainer> {
    return this.#engine.docker().getContainer(containerId).inspect()
  }

  #limiterOf(taskId: string): Limiter {
    return this.#onPlugins.has(taskId) ? this.#pluginLimiter : this.#limiter
  }

  /** Finds a task's container by its name; undefined if there is none. An incomplete container is removed and counts as missing. */
  async #find(name: string): Promise<ObservedContainer | undefined> {
    try {
      const found = await this.inspect(name)
      if (!found.Config.Labels?.[TASK_ID_LABEL]) return undefined
      // The engine keeps the name until the removal has ended. Without this wait, the caller's only retry would meet the same conflict.
      if (found.State.Status === 'removing') {
        await this.#engine.docker().getContainer(found.Id).wait({ condition: 'removed' })
        return undefined
      }
      if (!isIncomplete(found)) return await this.#tracker.inspect(found.Id)
      await this.delete(found.Id)
      return undefined
    } catch (error) {
      if (isEngineError(error, 404)) return undefined
      throw error
    }
  }
}
