// The interface to a container engine. DockerExecutor (docker/) uses a real engine, SimulatedExecutor a simulated one on virtual time; both
// pass test/worker/executor-conformance.ts. An executor decides nothing: it runs single steps of a task and reports what it
// observes.

import type { DatabaseRole } from '../api/database/role.ts'
import type { Program } from '../api/database/twin.ts'
import type { HookPhase } from '../api/hooks/task-hooks.ts'
import type { NextImage } from '../api/images/next-image.ts'
import type { LogOptions } from '../api/logs/log-options.ts'
import type { Config, Network, Secret, Task } from '../api/objects.ts'
import type { FailedCheck, OtherServer, TaskCause } from '../api/observe/task-cause.ts'
import type { Labels, NodeDescription, Platform, PortConfig } from '../api/spec.ts'
import type { AssignedTask, RealPath } from '../api/worker-task.ts'
import { CodedError } from '../lib/errors.ts'
import type { ProxyAccess } from './proxy-driver.ts'
import type { TaskCopies } from './written/task-copies.ts'

/** A task's container as the engine shows it. Its state goes back only with a restart, which changes `startedAt`. */
export interface ObservedContainer {
  readonly taskId: string
  readonly containerId: string
  readonly state: 'created' | 'running' | 'exited'
  /** tells the container's runs apart; undefined before the first */
  readonly startedAt?: string
  readonly pid: number
  readonly exitCode: number
  /** the engine's error about the container; usually empty */
  readonly error: string
  /** the result of the container's health check; valid only while the container runs */
  readonly health: 'none' | 'starting' | 'healthy' | 'unhealthy'
  /** set if its health is `starting`, but it has passed an early check (docker/early-checks.ts) */
  readonly isUnconfirmed?: true
  /** see `TaskStatus.checkWaitMs` */
  readonly checkWaitMs?: number
  /** the start period of its health check, until that has passed */
  readonly startPeriodMs?: number
  /** the interval of the health check, until that has passed or failed */
  readonly intervalMs?: number
  /** the last health check, if it has failed; its output may contain secrets */
  readonly failedCheck?: FailedCheck
  /** set while the engine's checks fail, if the container has time for a first start */
  readonly streak?: FailingStreak
  /** set if the kernel's OOM killer has killed one of the container's processes */
  readonly outOfMemory?: NonNullable<TaskCause['OutOfMemory']>
  /** set if the container has exited because its engine or its machine has stopped */
  readonly isEndedByNode?: true
  /** host-mode ports as the engine has bound them */
  readonly ports: readonly PortConfig[]
  /** TCP ports that the container exposes, without those that only `expose` has added; undefined if there are none */
  readonly exposedPorts?: readonly number[]
  /** set if the container has `pre_stop` hooks; valid once it has started */
  readonly hasPreStop?: true
  /** set if the container can write to volumes; `anonymous` if the engine has named at least one of them */
  readonly volumes?: 'named' | 'anonymous'
}

/** The engine's health checks that have failed in a row. */
export interface FailingStreak {
  /** without those of the start period */
  readonly failures: number
  /** so many failures make the container unhealthy */
  readonly retries: number
  /** when the last few checks began, in wall time */
  readonly startsMs: readonly number[]
}

/** A running container of a service of Docker Compose. */
export interface ComposeContainer {
  readonly name: string
  readonly project: string
  readonly service: string
  /** the names of its writable volumes, and the paths of its writable bind mounts */
  readonly written: readonly string[]
}

/** Where a database server has its data. */
export interface DataDirectory extends Pick<DatabaseRole, 'saidBy' | 'isConditional' | 'mayBeElsewhere'> {
  /** the same for all containers that have this directory, however they mount it */
  readonly path: string
  /** the mount's volume or folder, and its place in the container */
  readonly source: string
  readonly target: string
  /** the directory below `source`; empty if it is the source itself */
  readonly subpath: string
  readonly volumeLabels: Labels
  /** the service whose task the container is */
  readonly serviceName: string | undefined
  readonly program: Program
}

export interface ServerContainer {
  readonly containerId: string
  readonly directory: DataDirectory
  readonly name: string
  readonly taskId: string | undefined
}

/** The service's labels for the container of a task; undefined for any other. */
export type LabelsOf = (taskId: string | undefined) => Labels | undefined

/** The database servers of an engine (api/database/role.ts). */
export interface Databases {
  /** undefined if the container is no server, or is gone */
  directoryOf(containerId: string, labels: Labels | undefined): Promise<DataDirectory | undefined>
  /** The running servers, whoever has started them; or the exited ones of this node's tasks. */
  serversOn(
    directory: DataDirectory,
    state: 'running' | 'exited',
    labelsOf: LabelsOf,
  ): Promise<readonly ServerContainer[]>
  /** A running container that is no task, and has been created on one of these volumes since a task last ran there. */
  plainWriter(containerId: string, volumes: readonly string[]): Promise<OtherServer | undefined>
  /** Makes the engine refuse to start an exited container. Does nothing if it runs. */
  disable(containerId: string): Promise<void>
  /** Moves the data of an exited container into the task's named volumes, and disables it. undefined if the engine has no anonymous ones. */
  keep?(task: Task, containerId: string): Promise<void>
}

/** A task with all objects that its container needs. */
export interface ResolvedTask {
  readonly task: AssignedTask
  readonly node: { readonly id: string; readonly hostname: string; readonly platform: Platform }
  readonly secrets: ReadonlyMap<string, Secret>
  readonly configs: ReadonlyMap<string, Config>
  readonly networks: ReadonlyMap<string, Network>
  /** the credentials for the registry, as the header X-Registry-Auth contains them; empty if there are none */
  readonly registryAuth: string
  /** the container of `task.joinedTaskId` */
  readonly joinedContainerId?: string | undefined
  /** True if the task's images were fetched before. No registry is asked again for those that the engine still has. */
  readonly isFetched?: boolean
}

export interface MissingImage {
  readonly kind: 'missing'
  readonly problem: string
  /** True if the registry has answered that it does not have the image, or has refused the login; or if the image does not fit the data. */
  readonly isRefused: boolean
}

/**
 * - `reboot`: the machine has started since the container's end.
 * - `moved`: the data of one of its anonymous volumes has moved to a named one.
 * - `shared`: it writes to a volume that other nodes may reach, whatever its spec says.
 * - `stopped`: somebody has ended it with `docker stop`.
 * - `writer`: another container runs with one of its volumes writable, which allows only one writer.
 */
export type RestartObstacle = 'reboot' | 'moved' | 'shared' | 'stopped' | 'writer'

export interface RestartFacts {
  /** the volumes that no other container may write to while this one runs */
  readonly soleWriterOf?: readonly string[] | undefined
  /** true if the worker stopped the container, possibly before the worker itself restarted */
  readonly isOwnStop?: boolean
  /** true if the task is to be resumed, so that `reboot` is no obstacle */
  readonly isAfterBoot?: boolean
  /** true if the container ran until its engine or machine shut down, so nobody has stopped it by hand */
  readonly ranUntilShutdown?: boolean
}

export interface EngineLoss {
  /** Whether the engine has live-restore. Without it, no container survives a restart of the engine. */
  readonly hasLiveRestore: boolean
  /** Whether the engine is shutting down, and has begun to stop all containers. */
  readonly isShuttingDown: boolean
}

export interface ContainerWatcher {
  /**
   * Called with all containers of this node's tasks after each connection to the engine. A container that is not in the list does not
   * exist.
   * @param withSteps ids of the tasks for which the container of a `pre_start` step exists
   */
  readonly onList: (containers: readonly ObservedContainer[], withSteps?: readonly string[]) => void
  readonly onChange: (container: ObservedContainer) => void
  readonly onGone: (container: Pick<ObservedContainer, 'taskId' | 'containerId'>) => void
  /** Called when the engine does not answer. The known state of the containers may be outdated until the next `onList`. */
  readonly onLost: (error: unknown, loss: EngineLoss) => void
  /** Whether the task's ended container may start again, and so still needs its networks. */
  readonly mayRestart?: (taskId: string) => boolean
}

export interface Listeners {
  /** the TCP ports that others can reach, in ascending order */
  readonly ports: readonly number[]
  /** whether the program listens on a loopback address too */
  readonly isOnLoopback: boolean
}

/**
 * Runs the containers of tasks. All methods throw the same errors: ENGINE_UNAVAILABLE (retryable), STEP_ABORTED (by the signal) and
 * TASK_FAILED. TASK_FAILED means that the same step would fail again; the user sees its message on the task.
 *
 * `prepare`, `start` and the hooks of `pre_start` may also throw PREPARATION_LOST: somebody has removed the container, an image or a
 * network, as `docker system prune` does. The task then has no container, and this call has started nothing that would run again.
 */
export interface Executor {
  readonly databases: Databases
  /** Omitted by executors that keep no changes to project files. */
  readonly taskCopies?: Pick<TaskCopies, 'look' | 'list' | 'flush'>
  /** The engine's description of this node. */
  describe(): Promise<NodeDescription>
  /** Omitted by executors on which Compose cannot run. */
  composeContainers?(): Promise<readonly ComposeContainer[]>
  /** Watches the containers until `signal` aborts, also across restarts of the engine. Calls must not overlap. */
  watch(watcher: ContainerWatcher, signal: AbortSignal): Promise<void>
  /**
   * Creates the task's container with its image, files and mounts. If the container already exists, returns it.
   * @param onWait told `networks` when only those are missing, and `image` when that is over
   */
  prepare(
    resolved: ResolvedTask,
    signal: AbortSignal,
    onWait?: (wait: 'networks' | 'image') => void,
  ): Promise<ObservedContainer>
  /**
   * Gets only the task's images, if its container must not be created before its turn. That is so with a volume of a plugin: the engine
   * mounts a volume when it creates a container, and a plugin may then refuse, or take the disk from the task that still runs.
   * @returns false if the container may be created now; nothing was done then
   */
  prepareWithoutContainer(resolved: ResolvedTask, signal: AbortSignal): Promise<boolean>
  /**
   * Gets an image as `prepare` would. An executor that needs no images omits this method.
   * @returns why the image is still missing; undefined if the engine has it now
   */
  fetchImage?(command: NextImage, signal: AbortSignal): Promise<MissingImage | undefined>
  /**
   * Starts a created container, without waiting until it is healthy. Does nothing if the container was started before. If the engine
   * refuses, the watcher first gets the container with its exit code: 126 or 127 for a bad command, otherwise 128.
   * @param realPaths the task's. They are checked again here, because the engine follows links at each start.
   */
  start(container: ObservedContainer, signal: AbortSignal, realPaths?: readonly RealPath[]): Promise<ObservedContainer>
  /** Why an ended container must not start again; undefined if it may. */
  restartObstacle(container: ObservedContainer, facts: RestartFacts): Promise<RestartObstacle | undefined>
  /** Restores the files and networks that an ended container has lost in a boot. Call this before `restart`; a second call does no harm. */
  prepareResume(resolved: ResolvedTask, container: ObservedContainer, signal: AbortSignal): Promise<void>
  /** Starts an ended container again, as `start` does. Its `post_start` and `pre_stop` hooks then count as not run. */
  restart(
    container: ObservedContainer,
    signal: AbortSignal,
    realPaths?: readonly RealPath[],
  ): Promise<ObservedContainer>
  /** Whether the process of a container that was last seen running still exists; undefined if unknown. Works while the engine is down. */
  runs(container: ObservedContainer): boolean | undefined
  /** Where the container listens now. undefined if it does not run or its process is not visible. Never throws. */
  listeningPorts(container: ObservedContainer): Promise<Listeners | undefined>
  /**
   * The number of TCP sockets in the container's network namespace, including listeners. Far cheaper than `listeningPorts`. Never throws.
   */
  socketCount(container: ObservedContainer): number | undefined
  /**
   * Runs the task's hooks of this phase in order, each within its time limit. The first failure throws TASK_FAILED with the end of the
   * hook's output. An abort does not stop a running hook. The next call, even from another process, waits for that hook and skips the
   * finished ones.
   */
  runHooks(container: ObservedContainer, phase: HookPhase, signal: AbortSignal): Promise<void>
  /** Removes what a failed or aborted `pre_start` has left, and kills a step that still runs. */
  removeSteps(taskId: string, signal: AbortSignal): Promise<void>
  /**
   * Sends the stop signal and, after the grace period, SIGKILL. Resolves when the container has ended; undefined if there is no such
   * container.
   * @param graceMs replaces the grace period of the task's spec
   */
  stop(container: ObservedContainer, signal: AbortSignal, graceMs?: number): Promise<ObservedContainer | undefined>
  /** As `stop`, but sends SIGKILL at once. */
  kill(container: ObservedContainer, signal: AbortSignal): Promise<ObservedContainer | undefined>
  /**
   * Removes the container, even if it is running, with its anonymous volumes and its files. Also succeeds if there is no such container.
   */
  remove(container: ObservedContainer, signal: AbortSignal): Promise<void>
  /**
   * The container's log as frames with timestamps (api/logs/log-frames.ts). Output of a terminal becomes stdout frames.
   */
  logs(container: ObservedContainer, options: LogOptions, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Gives access to the program of a proxy's task. */
  proxyAccess?(taskId: string): ProxyAccess
  /** The folder of this machine with the access log of a proxy's container; undefined if it has none. */
  accessLogFolder?(container: ObservedContainer): Promise<string | undefined>
  /**
   * Removes files of tasks that do not exist any more.
   * @param exists whether a task exists; called before each removal
   */
  sweep(exists: (taskId: string) => boolean): Promise<void>
}

export function taskFailed(message: string, cause?: unknown): CodedError {
  return new CodedError('TASK_FAILED', message, { cause })
}

/** @param message the task's error if it cannot be prepared again */
export function preparationLost(message: string, cause?: unknown): CodedError {
  return new CodedError('PREPARATION_LOST', message, { cause })
}

export function stepAborted(): CodedError {
  return new CodedError('STEP_ABORTED', 'the step was aborted')
}
