// One database server at a time: if a task is a server, this looks for another one on its directory, before each start and while it runs.
// The lock file of a server does not help, because it names a process that no other container can see.
// Before its first start, a task also waits for a plain container on a volume that allows one writer.

import { databaseLabel } from '../../api/database/role.ts'
import { mountAt } from '../../api/mounts/data-mounts.ts'
import { hasOwnMount } from '../../api/mounts/database-volumes.ts'
import { isOneShotAssignment, writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import type { OtherServer } from '../../api/observe/task-cause.ts'
import { allowsAnyWriters } from '../../api/volumes/labels.ts'
import type { AssignedTask } from '../../api/worker-task.ts'
import type { KeyedMutex } from '../../lib/async/keyed-mutex.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { Databases, DataDirectory, ObservedContainer, ServerContainer } from '../executor.ts'

/** What a node knows about its containers. */
export interface NodeServers {
  readonly databases: Databases
  /** the task as it is assigned now; undefined if the node no longer knows it */
  readonly taskOf: (taskId: string) => AssignedTask | undefined
}

export interface ServerWatchOptions extends NodeServers {
  readonly task: AssignedTask
  readonly container: ObservedContainer
  /** what an earlier worker has found */
  readonly reported: OtherServer | undefined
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
  #other: OtherServer | undefined
  /** set until the look that it begins has ended */
  #timer: Timer | undefined
  #isOver = false

  constructor(options: ServerWatchOptions) {
    this.#options = options
    this.#container = options.container
    this.#other = options.reported
  }

  get isServer(): boolean {
    return this.#directory !== undefined
  }

  /** The target of the mount with the data, unless managers can read it from the label: they do not see a `VOLUME` of the image. */
  get target(): string | undefined {
    const { task, taskOf } = this.#options
    const directory = this.#directory
    if (!directory || onlyPrepares(directory, taskOf(task.id))) return undefined
    return directory.saidBy === 'guess' || !hasOwnMount(task.spec, directory.target) ? directory.target : undefined
  }

  get subpath(): string | undefined {
    return this.target && this.#directory?.subpath
  }

  /** Whether the task still has the database label with which this watch has begun. */
  isFor({ serviceLabels }: Task): boolean {
    return databaseLabel(serviceLabels) === databaseLabel(this.#options.task.serviceLabels)
  }

  get other(): OtherServer | undefined {
    if (!this.#other) return undefined
    const { IsAwaited: _reported, ...other } = this.#other
    return { ...other, ...(this.#container.state !== 'running' && { IsAwaited: true }) }
  }

  follow(container: ObservedContainer): void {
    this.#container = container
    const runs = container.state === 'running'
    if (this.#isOver || this.#timer || (!runs && !this.#other)) return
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
    const { databases, starts, mayRestart, task } = this.#options
    const startIfFree = async (): Promise<T> => {
      if (await this.findsOther())
        throw new CodedError('OTHER_SERVER', `container ${this.#other?.Container} has the same data`)
      return start()
    }
    const directory = await this.#guarded()
    if (!directory) return task.soleWriterOf ? startIfFree() : start()
    return starts.run(directory.path, async () => {
      for (const { containerId, taskId = '' } of await otherServers(
        this.#options,
        directory,
        this.#container,
        'exited',
      ))
        if (!mayRestart(taskId)) await databases.disable(containerId)
      return startIfFree()
    })
  }

  /** Looks now. Throws as an executor does. */
  async findsOther(): Promise<boolean> {
    const directory = await this.#guarded()
    const others = directory ? await otherServers(this.#options, directory, this.#container, 'running') : []
    const { databases, task } = this.#options
    const { containerId, state } = this.#container
    const guardedVolumes = state === 'created' ? task.soleWriterOf : undefined
    const [Container] = others.map(({ name }) => name).sort()
    const other = Container
      ? { Container }
      : guardedVolumes && (await databases.plainWriter(containerId, guardedVolumes))
    // A task that waits may turn out to be no server, when a leader tells that it is one-shot work.
    const hasNews = this.#directory !== undefined || this.#other !== undefined || other !== undefined
    this.#other = other
    if (hasNews && !this.#isOver) this.#options.onLook(others)
    if (!directory && !guardedVolumes) this.close()
    return other !== undefined
  }

  async #guarded(): Promise<DataDirectory | undefined> {
    const { databases, task, taskOf } = this.#options
    const directory = await databases.directoryOf(this.#container.containerId, task.serviceLabels)
    this.#directory = directory && isServer(directory, taskOf(task.id)) ? directory : undefined
    return this.#directory && isGuarded(task, this.#directory) ? this.#directory : undefined
  }
}

/** Other tasks need no watch, which saves a request at each start. */
export function mayKeepData(task: Task, { volumes }: ObservedContainer): boolean {
  return writesToMount(task) || volumes !== undefined
}

/** Whether the container is a server, and another one runs on its directory. */
export async function isSecondServer(
  node: NodeServers,
  container: ObservedContainer,
  taskId: string,
): Promise<boolean> {
  const task = node.taskOf(taskId)
  const directory = await node.databases.directoryOf(container.containerId, task?.serviceLabels)
  if (!directory || !isServer(directory, task) || !isGuarded(task, directory)) return false
  return (await otherServers(node, directory, container, 'running')).length > 0
}

/** A step that the server awaits keeps off the directory like a second server, whatever its conditions. */
function isServer(directory: DataDirectory, task: AssignedTask | undefined): boolean {
  return task?.serverStep !== undefined || !onlyPrepares(directory, task)
}

/** The container alone does not show whether it is one-shot work. */
function onlyPrepares({ isConditional }: DataDirectory, task: AssignedTask | undefined): boolean {
  return isConditional && task !== undefined && isOneShotAssignment(task)
}

function isGuarded(task: Task | undefined, { target, volumeLabels }: DataDirectory): boolean {
  return !allowsAnyWriters(task?.serviceLabels, task && mountAt(task.spec, target), volumeLabels)
}

async function otherServers(
  { databases, taskOf }: NodeServers,
  directory: DataDirectory,
  own: ObservedContainer,
  state: 'running' | 'exited',
): Promise<readonly ServerContainer[]> {
  return (await databases.serversOn(directory, state, (taskId = '') => taskOf(taskId)?.serviceLabels)).filter(
    ({ containerId, taskId = '', directory: other }) =>
      containerId !== own.containerId && isServer(other, taskOf(taskId)) && isSameData(directory, other),
  )
}

/** A configuration file may give each service its own directory, but the tasks of one service have the same file. */
function isSameData(own: DataDirectory, other: DataDirectory): boolean {
  return own.serviceName === other.serviceName || !(own.mayBeElsewhere || other.mayBeElsewhere)
}
