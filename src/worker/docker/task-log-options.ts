// Decides which log options a task's container gets besides those of its own log driver: the engine's configured ones, and those that the
// service has set without naming a driver.

import { replicaSteps } from '../../api/hooks/task-hooks.ts'
import type { Task } from '../../api/objects.ts'
import type { ContainerSpec } from '../../api/spec.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { hasLogOptionsWithoutDriver, LOG_OPTIONS_MARK } from './container-body.ts'
import type { EngineInfo } from './describe-engine.ts'
import type { EngineClient } from './engine-client.ts'
import { engineLogOptions, type LogDriverOptions } from './log-rotation.ts'
import type { InspectedContainer } from './observed.ts'
import { hasAnonymousVolume } from './task-volumes.ts'

export class TaskLogOptions {
  readonly #engine: EngineClient
  readonly #nodeId: string
  readonly #log: Log
  /** Ids of tasks whose container failed with log options that name no driver. Their next container omits these options. */
  readonly #dropped = new Set<string>()
  /** one request for all tasks, since it creates a container */
  #ofEngine: Promise<LogDriverOptions> | undefined

  constructor(engine: EngineClient, { nodeId, log }: { readonly nodeId: string; readonly log: Log }) {
    this.#engine = engine
    this.#nodeId = nodeId
    this.#log = log
  }

  /**
   * The log options that the engine is configured with for the json-file driver. undefined if the engine's default log driver is another
   * one, because json-file does not inherit that driver's options.
   */
  async ofJsonFile(info: EngineInfo, image: string): Promise<LogDriverOptions | undefined> {
    if (info.LoggingDriver !== 'json-file') return undefined
    const isShared = this.#ofEngine !== undefined
    this.#ofEngine ??= engineLogOptions(this.#engine, this.#nodeId, image)
    const asked = this.#ofEngine
    try {
      return await asked
    } catch (error) {
      if (this.#ofEngine === asked) this.#ofEngine = undefined
      // The failed request was shared with another task, whose image may be the cause. Try again with this task's image.
      if (isShared) return this.ofJsonFile(info, image)
      if (errorCode(error) !== 'ENGINE_ERROR') throw error
      return undefined
    }
  }

  /** Whether the task's next container gets the service's log options although they name no driver. See `drop`. */
  async shouldTry(task: Task, spec: ContainerSpec): Promise<boolean> {
    if (!hasLogOptionsWithoutDriver(task) || this.#dropped.has(task.id)) return false
    // If the steps fill an anonymous volume, a retry with a second container would lose that data.
    return replicaSteps(task.serviceLabels).length === 0 || !(await hasAnonymousVolume(this.#engine, spec))
  }

  /**
   * Call this when a container with such options could not be created or started: the task's next container goes without them.
   *
   * Swarm ignores log options without a driver, so a service that works there may have some that this engine's driver refuses. They must
   * not fail the task. Only the error's text would show whether they were the cause, so every failure counts. If the cause was another one,
   * the next container fails in the same way, and that error is reported.
   */
  drop(taskId: string, error: unknown): void {
    this.#dropped.add(taskId)
    this.#log.warn({ taskId, reason: errorMessage(error) }, 'container failed: trying without its log options')
  }

  /** Whether the container was created with options that name no driver. */
  async areTriedBy(containerId: string): Promise<boolean> {
    const inspected: InspectedContainer | undefined = await this.#engine
      .docker()
      .getContainer(containerId)
      .inspect()
      .catch(() => undefined)
    return inspected?.Config.Labels?.[LOG_OPTIONS_MARK] !== undefined
  }

  forget(taskId: string): void {
    this.#dropped.delete(taskId)
  }

  /** Call this after each connection to the engine, which may have restarted with another configuration. */
  forgetEngine(): void {
    this.#ofEngine = undefined
  }
}
