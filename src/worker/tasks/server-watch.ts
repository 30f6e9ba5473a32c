// One database server at a time: if a task is a server, this looks for another one on its directory, before each start and while it runs.
// The lock file of a server does not help, because it names a process that no other container can see.

import { mountAt } from '../../api/data-mounts.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import type { OtherServer } from '../../api/observe/task-cause.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import { allowsAnyWriters } from '../../api/volumes/labels.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { Databases, DataDirectory, ObservedContainer, ServerContainer } from '../executor.ts'
import type { KeyedMutex } from '../volumes/keyed-mutex.ts'

export interface ServerWatchOptions {
  readonly task: Task
  readonly container: ObservedContainer
  /** what an earlier worker has found */
  readonly reported: OtherServer | undefined
  readonly databases: Databases
  /** shared by the node's tasks, so that no two of them find a directory free at the same time */
  readonly starts: KeyedMutex
  readonly mayRestart: (taskId: string) => boolean
  /** Called after each look, with the other servers that run on the directory. */
  readonly onLook: (others: readonly ServerContainer[]) => void
  readonly clock: Clock
  readonly log: Log
}

const LOOK_EVERY_MS = { waiting: 1_000, running: 5_000 }

export class ServerWatch {
  readonly #options: ServerWatchOptions
  #container: ObservedContainer
  #directory: DataDirectory | undefined
  #otherName: string | undefined
  /** set until the look that it begins has ended */
  #timer: Timer | undefined
  #isOver = false

  constructor(options: ServerWatchOptions) {
    this.#options = options
    this.#container = options.container
    this.#otherName = options.reported?.Container
  }

  /** The target of the mount with the data; undefined unless the container is known to be a server. */
  get target(): string | undefined {
    return this.#directory?.target
  }

  get subpath(): string | undefined {
    return this.#directory?.subpath
  }

  get other(): OtherServer | undefined {
    if (this.#otherName === undefined) return undefined
    return { Container: this.#otherName, ...(this.#container.state !== 'running' && { IsAwaited: true }) }
  }

  follow(container: ObservedContainer): void {
    this.#container = container
    const runs = container.state === 'running'
    if (this.#isOver || this.#timer || (!runs && this.#otherName === undefined)) return
    const { clock, log, task } = this.#options
    this.#timer = clock.setTimer(LOOK_EVERY_MS[runs && this.#directory ? 'running' : 'waiting'], () => {
      void this.findsOther()
        .catch((error: unknown) =>
          log.debug({ taskId: task.id, err: errorMessage(error) }, 'could not look for other database servers'),
        )
        .then(() => {
          this.#timer = undefined
          this.follow(this.#container)
        })
    })
  }

  close(): void {
    this.#isOver = true
    this.#timer?.cancel()
  }

  /**
   * Calls `start` unless another server runs. Before that, it disables the servers of ended tasks: one that somebody starts again would
   * write to the data before a kill could reach it.
   * @throws {CodedError} OTHER_SERVER; and as an executor does
   */
  async startAlone<T>(start: () => Promise<T>): Promise<T> {
    const { databases, starts, mayRestart } = this.#options
    const directory = await this.#guarded()
    if (!directory) return start()
    return starts.run(directory.path, async () => {
      for (const { containerId, taskId = '' } of await databases.serversOn(directory, 'exited'))
        if (containerId !== this.#container.containerId && !mayRestart(taskId)) await databases.disable(containerId)
      if (await this.findsOther())
        throw new CodedError('OTHER_SERVER', `container ${this.#otherName} runs a database server on the same data`)
      return start()
    })
  }

  /** Looks now. Throws as an executor does. */
  async findsOther(): Promise<boolean> {
    const { databases, onLook } = this.#options
    const directory = await this.#guarded()
    const others = directory ? await otherServers(databases, directory, this.#container) : []
    this.#otherName = others.map(({ name }) => name).sort()[0]
    if (this.#directory && !this.#isOver) onLook(others)
    if (!directory) this.close()
    return others.length > 0
  }

  async #guarded(): Promise<DataDirectory | undefined> {
    const { databases, task } = this.#options
    this.#directory = await databases.directoryOf(this.#container.containerId)
    return this.#directory && isGuarded(task, this.#directory) ? this.#directory : undefined
  }
}

/** Other tasks need no watch, which saves a request at each start. */
export function mayKeepData(task: Task): boolean {
  return writesToMount(task) || settingValue(SERVICE.imageVolumes, task.serviceLabels) === 'keep'
}

/**
 * Whether the container is a server, and another one runs on its directory.
 * @param task undefined if the node no longer knows it
 */
export async function isSecondServer(
  databases: Databases,
  container: ObservedContainer,
  task: Task | undefined,
): Promise<boolean> {
  const directory = await databases.directoryOf(container.containerId)
  if (!directory || !isGuarded(task, directory)) return false
  return (await otherServers(databases, directory, container)).length > 0
}

function isGuarded(task: Task | undefined, { target, volumeLabels }: DataDirectory): boolean {
  return !allowsAnyWriters(task?.serviceLabels, task && mountAt(task.spec, target), volumeLabels)
}

async function otherServers(
  databases: Databases,
  directory: DataDirectory,
  own: ObservedContainer,
): Promise<readonly ServerContainer[]> {
  return (await databases.serversOn(directory, 'running')).filter(({ containerId }) => containerId !== own.containerId)
}
