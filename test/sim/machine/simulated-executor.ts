// Runs tasks as containers of the simulated engine. It passes the same conformance suite as DockerExecutor.

import type { HookPhase } from '../../../src/api/hooks/task-hooks.ts'
import type { NextImage } from '../../../src/api/images/next-image.ts'
import { encodeFrame, STREAM } from '../../../src/api/logs/log-frames.ts'
import type { LogOptions } from '../../../src/api/logs/log-options.ts'
import type { NodeDescription } from '../../../src/api/spec.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import { usesVolumePlugin } from '../../../src/worker/docker/container-body.ts'
import {
  type ContainerWatcher,
  type Databases,
  type Executor,
  type Listeners,
  type MissingImage,
  type ObservedContainer,
  preparationLost,
  type ResolvedTask,
  type RestartFacts,
  type RestartObstacle,
  stepAborted,
  taskFailed,
} from '../../../src/worker/executor.ts'
import { aTask } from '../../support/objects.ts'
import { simulatedDatabases, withVolumesOfImage } from './simulated-databases.ts'
import { type Behaviour, engineDown, type SimulatedEngine } from './simulated-engine.ts'
import type { SimulatedTaskCopies } from './simulated-task-copies.ts'

const DEFAULT_MS = { pull: 20, create: 15, start: 60 }
const RECONNECT_MS = 100

export class SimulatedExecutor implements Executor {
  readonly databases: Databases
  readonly taskCopies?: SimulatedTaskCopies
  readonly #engine: SimulatedEngine
  readonly #clock: Clock
  /** ids of tasks that have files on the machine */
  readonly #files = new Set<string>()
  /** ids of the containers whose last run this process has stopped */
  readonly #stopped = new Set<string>()
  /** set while the watch waits for the engine */
  #waiting: ContainerWatcher | undefined
  #watcher: ContainerWatcher | undefined

  constructor(options: {
    readonly engine: SimulatedEngine
    readonly clock: Clock
    readonly taskCopies?: SimulatedTaskCopies
  }) {
    if (options.taskCopies) this.taskCopies = options.taskCopies
    this.#engine = options.engine
    this.#clock = options.clock
    this.databases = simulatedDatabases(options.engine)
  }

  /** Ids of the tasks whose files still exist. */
  files(): ReadonlySet<string> {
    return this.#files
  }

  async describe(): Promise<NodeDescription> {
    await this.#engine.thawed()
    this.#check()
    return this.#engine.description
  }

  async watch(watcher: ContainerWatcher, signal: AbortSignal): Promise<void> {
    this.#watcher = watcher
    while (!signal.aborted) {
      this.#waiting = this.#engine.up ? undefined : watcher
      if (this.#engine.up) await this.#engine.watch(watcher, signal)
      else {
        watcher.onLost(engineDown(), this.#engine.loss)
        await this.#wait(RECONNECT_MS, signal).catch(() => {}) // `signal` has aborted, which ends the loop
      }
    }
  }

  async prepare(resolved: ResolvedTask, signal: AbortSignal): Promise<ObservedContainer> {
    this.#check()
    const { task } = resolved
    const behaviour = this.#engine.behaviourOf(task)
    const missing = await this.#pull(task.spec.ContainerSpec?.Image ?? '', behaviour, signal)
    if (missing) throw taskFailed(missing.problem)
    const refusal = behaviour.createError ?? this.#engine.mountError(task)
    if (refusal) throw taskFailed(refusal)
    if ((task.spec.ContainerSpec?.Secrets ?? []).length > 0) this.#files.add(task.id)
    await this.#wait(behaviour.createMs ?? DEFAULT_MS.create)
    await this.#engine.thawed()
    this.#check()
    return this.#engine.create(withVolumesOfImage(this.#engine, task), behaviour, this.#watcher)
  }

  async prepareWithoutContainer({ task }: ResolvedTask, signal: AbortSignal): Promise<boolean> {
    this.#check()
    const { ContainerSpec: spec = {} } = task.spec
    if (!usesVolumePlugin(spec)) return false
    const missing = await this.#pull(spec.Image ?? '', this.#engine.behaviourOf(task), signal)
    if (missing) throw taskFailed(missing.problem)
    return true
  }

  async fetchImage({ image, serviceId, taskId }: NextImage, signal: AbortSignal): Promise<MissingImage | undefined> {
    this.#check()
    const successor = aTask(`after-${taskId}`, serviceId, { spec: { ContainerSpec: { Image: image } } })
    return this.#pull(image, this.#engine.behaviourOf(successor), signal)
  }

  async #pull(image: string, behaviour: Behaviour, signal: AbortSignal): Promise<MissingImage | undefined> {
    await this.#wait(behaviour.pullMs ?? DEFAULT_MS.pull, signal)
    this.#check()
    if (behaviour.imageMissing)
      return { kind: 'missing', problem: `manifest unknown (No such image: ${image})`, isRefused: false }
    this.#engine.images.add(image)
    return undefined
  }

  async start(container: ObservedContainer): Promise<ObservedContainer> {
    this.#check()
    const behaviour = this.#engine.behaviourAt(container.containerId)
    await this.#wait(behaviour?.startMs ?? DEFAULT_MS.start)
    await this.#engine.thawed()
    this.#check()
    if (behaviour?.startError) {
      this.#engine.refuseStart(container.containerId)
      // As DockerExecutor does, it tells the exit code even if the engine has just returned and no events arrive yet.
      const refused = this.#engine.containers().find(({ containerId }) => containerId === container.containerId)
      if (refused) this.#waiting?.onChange(refused)
      throw taskFailed(`starting container failed: ${behaviour.startError}`)
    }
    this.#checkMounts(container.containerId)
    const started = this.#engine.start(container.containerId)
    if (!started) throw preparationLost('starting container failed: No such container')
    return started
  }

  async restartObstacle(
    { containerId }: ObservedContainer,
    { soleWriterOf = [], isOwnStop, isAfterBoot, ranUntilShutdown }: RestartFacts,
  ): Promise<RestartObstacle | undefined> {
    await this.#engine.thawed()
    this.#check()
    if (!isAfterBoot && this.#engine.isFromEarlierBoot(containerId)) return 'reboot'
    const isOwn = isOwnStop || this.#stopped.has(containerId)
    if (!isOwn && this.#engine.wasStopped(containerId)) return 'stopped'
    if (!isOwn && isAfterBoot && !ranUntilShutdown && this.#engine.signalled.has(containerId)) return 'stopped'
    return soleWriterOf.some((name) => this.#engine.writtenByHand.has(name)) ? 'writer' : undefined
  }

  async prepareResume({ task, secrets }: ResolvedTask): Promise<void> {
    await this.#engine.thawed()
    this.#check()
    if (secrets.size > 0) this.#files.add(task.id)
  }

  async restart({ containerId }: ObservedContainer): Promise<ObservedContainer> {
    this.#check()
    await this.#wait(this.#engine.behaviourAt(containerId)?.startMs ?? DEFAULT_MS.start)
    await this.#engine.thawed()
    this.#check()
    this.#stopped.delete(containerId)
    this.#checkMounts(containerId)
    const started = this.#engine.restart(containerId)
    if (!started) throw preparationLost('starting container failed: No such container')
    return started
  }

  runs({ containerId }: ObservedContainer): boolean | undefined {
    return this.#engine.runs(containerId)
  }

  async listeningPorts({ containerId }: ObservedContainer): Promise<Listeners | undefined> {
    return this.#engine.listeningPorts(containerId)
  }

  socketCount({ containerId }: ObservedContainer): number | undefined {
    return this.#engine.listeningPorts(containerId)?.ports.length
  }

  async runHooks({ taskId }: ObservedContainer, phase: HookPhase, signal: AbortSignal): Promise<void> {
    this.#check()
    await this.#engine.runHooks(taskId, phase, signal)
  }

  async removeSteps(taskId: string): Promise<void> {
    this.#check()
    this.#engine.hooksOf(taskId)?.removeStep()
  }

  async stop(
    container: ObservedContainer,
    signal: AbortSignal,
    graceMs?: number,
  ): Promise<ObservedContainer | undefined> {
    await this.#engine.thawed()
    if (signal.aborted) throw stepAborted()
    this.#check()
    const left = new Promise<never>((_, reject) => {
      signal.addEventListener('abort', () => reject(stepAborted()), { once: true })
    })
    this.#stopped.add(container.containerId)
    const stopped = await Promise.race([this.#engine.stop(container.containerId, graceMs), left])
    this.#check()
    return stopped
  }

  async kill({ taskId }: ObservedContainer): Promise<ObservedContainer | undefined> {
    await this.#engine.thawed()
    this.#check()
    return this.#engine.kill(taskId)
  }

  async remove(container: ObservedContainer): Promise<void> {
    await this.#engine.thawed()
    this.#check()
    this.#engine.remove(container.containerId)
    this.#files.delete(container.taskId)
  }

  async *logs(container: ObservedContainer, options: LogOptions, signal: AbortSignal): AsyncIterable<Uint8Array> {
    this.#check()
    const log = this.#engine.logOf(container.containerId)
    const shown = options.tail === undefined ? log : log.slice(log.length - Math.min(options.tail, log.length))
    if (options.stdout)
      for (const { line, time } of shown)
        yield encodeFrame(STREAM.stdout, new TextEncoder().encode(`${time} ${line}\n`))
    if (options.follow) await this.#engine.ended(container.containerId, signal)
  }

  async sweep(exists: (taskId: string) => boolean): Promise<void> {
    for (const taskId of this.#files) if (!exists(taskId)) this.#files.delete(taskId)
  }

  #checkMounts(containerId: string): void {
    const task = this.#engine.taskAt(containerId)
    const refusal = task && this.#engine.mountError(task)
    if (refusal) throw taskFailed(`starting container failed: ${refusal}`)
  }

  #check(): void {
    if (!this.#engine.up) throw engineDown()
  }

  #wait(delayMs: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const abort = () => {
        timer.cancel()
        reject(stepAborted())
      }
      const timer = this.#clock.setTimer(delayMs, () => {
        signal?.removeEventListener('abort', abort)
        resolve()
      })
      if (signal?.aborted) abort()
      else signal?.addEventListener('abort', abort, { once: true })
    })
  }
}
