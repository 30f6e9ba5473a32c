// Runs tasks as containers of a real Docker Engine (API 1.41 and later): takes each container through its life, from `prepare` to `remove`,
// and calls on the parts for images, networks, files and the proxy in the right order. One event stream reports all changes; nothing is
// polled.

import type { HookPhase } from '../../api/hooks/task-hooks.ts'
import type { NextImage } from '../../api/images/next-image.ts'
import type { LogOptions } from '../../api/logs/log-options.ts'
import { hasSocketRole } from '../../api/mounts/socket-checks.ts'
import type { Task } from '../../api/objects.ts'
import type { ContainerSpec, NodeDescription } from '../../api/spec.ts'
import type { RealPath } from '../../api/worker-task.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import {
  type ComposeContainer,
  type ContainerWatcher,
  type Executor,
  type MissingImage,
  type ObservedContainer,
  type ResolvedTask,
  type RestartFacts,
  type RestartObstacle,
  taskFailed,
} from '../executor.ts'
import type { ProxyAccess } from '../proxy-driver.ts'
import type { MemoryWatch } from '../usage/memory-watch.ts'
import { TaskCopies } from '../written/task-copies.ts'
import { composeContainers } from './compose-containers.ts'
import { bindsEngineSocket, type SocketSource, usesVolumePlugin } from './container-body.ts'
import { ContainerHooks } from './container-hooks.ts'
import { containerLogs } from './container-logs.ts'
import { ContainerMaker } from './container-maker.ts'
import { ContainerProcesses, listeningPorts, socketCount } from './container-processes.ts'
import { ContainerRequests } from './container-requests.ts'
import { ContainerTracker } from './container-tracker.ts'
import { copyPlaces } from './copy-places.ts'
import { type EngineInfo, type EnginePlugin, nodeDescription } from './describe-engine.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import { EngineClient } from './engine-client.ts'
import { EngineDatabases } from './engine-databases.ts'
import { EngineExits } from './engine-exits.ts'
import { checkFeatures } from './engine-features.ts'
import { expandContainerSpec } from './expand-spec.ts'
import { requireSameVolumes } from './image-volumes.ts'
import { routeIngressReplies } from './ingress-replies.ts'
import { HostGateway, NetworkFiles } from './network-files.ts'
import { NetworkLeases, type NetworkLeasesOptions } from './network-leases.ts'
import { PausedContainers } from './paused-containers.ts'
import { ProxyAdmin } from './proxy-admin.ts'
import { requirePlainVolumes } from './require-plain-volumes.ts'
import { requireRealPaths } from './require-real-paths.ts'
import { hasLostFiles, restartObstacle } from './restart-obstacle.ts'
import type { RoleSockets } from './role-sockets.ts'
import { listSteps, removeStep } from './step-containers.ts'
import { TaskFiles } from './task-files.ts'
import { TaskImages, type TaskImagesOptions, withImage } from './task-images.ts'
import { TaskLogOptions } from './task-log-options.ts'
import { predefinedNetworks } from './task-networks.ts'
import { mountsPluginVolume } from './task-volumes.ts'

export interface DockerExecutorOptions extends TaskImagesOptions, NetworkLeasesOptions {
  /** The id of this node, which labels all of its containers. Containers of other nodes on the same engine are never touched. */
  readonly nodeId: string
  /** `unix:///var/run/docker.sock`, a path, or `tcp://host:port` */
  readonly engine: string
  /** directory for runtime state, such as secrets on a memory-backed file system; the engine must see it at the same path */
  readonly execRoot: string
  /** path of the engine's /proc, if the engine runs in its own pid namespace */
  readonly engineProc?: string
  /** Returns the socket for a new container that binds /var/run/docker.sock; undefined: the engine's own socket. */
  readonly dockerSocket?: () => Promise<SocketSource | undefined>
  /** Docker sockets for tasks whose service has an RBAC role; undefined: such tasks are refused */
  readonly roleSockets?: Pick<RoleSockets, 'source' | 'remove' | 'sweep'>
  /** plugins that the engine can use but does not list */
  readonly plugins?: () => Promise<readonly EnginePlugin[]>
  /** Called with the engine's answer to GET /info each time the node's description is read. */
  readonly onInfo?: ((info: EngineInfo) => void) | undefined
  /** Finds OOM kills in the kernel's log. If undefined, only the OOM kills that the engine reports are known. */
  readonly memory?: Pick<MemoryWatch, 'killIn'>
  /** ids of tasks that are known to have exited on their own while swarmd was stopped */
  readonly endedTasks?: () => Promise<readonly string[]>
  /** Called before a container is removed. Resolves when the container's log is safe from the removal, or after a short timeout. */
  readonly beforeRemoval?: (container: ObservedContainer, signal: AbortSignal) => Promise<void>
  /** maximum number of parallel requests that create or start containers (default 16, see bench/worker.ts) */
  readonly concurrency?: number
}

const CONCURRENCY = 16

export class DockerExecutor implements Executor {
  readonly databases: EngineDatabases
  readonly taskCopies: TaskCopies
  /** Plain containers (`docker run --network`) lease their networks here too, so that one sweep knows all users of a network. */
  readonly networks: NetworkLeases
  readonly #options: DockerExecutorOptions
  readonly #engine: EngineClient
  readonly #processes: ContainerProcesses
  readonly #images: TaskImages
  readonly #files: TaskFiles
  readonly #hooks: ContainerHooks
  readonly #networkFiles: NetworkFiles
  readonly #logOptions: TaskLogOptions
  readonly #requests: ContainerRequests
  readonly #maker: ContainerMaker
  readonly #proxies: ProxyAdmin
  /** Ids of tasks that are only on overlay networks. Their containers need no `#adaptToOtherNetworks` after their start. */
  readonly #withOneGateway = new Set<string>()
  readonly #exits: EngineExits
  readonly #paused: PausedContainers
  readonly #tracker: ContainerTracker
  #watcher: ContainerWatcher | undefined

  constructor(options: DockerExecutorOptions) {
    const { clock, log } = options
    const engine = new EngineClient(options.engine)
    this.taskCopies = new TaskCopies(copyPlaces(engine, options.nodeId), clock)
    const files = new TaskFiles(options.execRoot, this.taskCopies)
    this.#options = options
    this.#engine = engine
    this.#files = files
    this.databases = new EngineDatabases(engine, options)
    this.networks = new NetworkLeases(engine, options)
    this.#processes = new ContainerProcesses(options.engineProc)
    this.#images = new TaskImages(engine, options)
    this.#hooks = new ContainerHooks(engine, files, clock)
    this.#networkFiles = new NetworkFiles(files, new HostGateway(engine))
    this.#logOptions = new TaskLogOptions(engine, options)
    this.#proxies = new ProxyAdmin({ engine, files, clock, log })
    this.#exits = new EngineExits(options.engine, clock, options.endedTasks ?? (async () => []))
    this.#paused = new PausedContainers(engine, clock)
    this.#tracker = new ContainerTracker({
      engine,
      exits: this.#exits,
      nodeId: options.nodeId,
      clock,
      memory: options.memory,
      files,
      proc: options.engineProc,
    })
    this.#requests = new ContainerRequests({
      engine,
      tracker: this.#tracker,
      logOptions: this.#logOptions,
      concurrency: options.concurrency ?? CONCURRENCY,
    })
    this.#maker = new ContainerMaker({
      engine,
      files,
      requests: this.#requests,
      tracker: this.#tracker,
      proxies: this.#proxies,
      networkFiles: this.#networkFiles,
      hooks: this.#hooks,
      logOptions: this.#logOptions,
      socketOf: (task, spec) => this.#dockerSocket(task, spec),
    })
  }

  async describe(): Promise<NodeDescription> {
    const info: Promise<EngineInfo> = this.#engine.docker().info()
    const [told, more] = await Promise.all([info, this.#options.plugins?.()])
    this.#options.onInfo?.(told)
    return { ...nodeDescription(told, more), ...(await this.#paused.describe(told)) }
  }

  composeContainers(): Promise<readonly ComposeContainer[]> {
    return composeContainers(this.#engine)
  }

  async watch(watcher: ContainerWatcher, signal: AbortSignal): Promise<void> {
    const watching: ContainerWatcher = {
      onList: (containers, withSteps) => {
        this.networks.recheck()
        this.#maker.forgetEngine()
        this.#logOptions.forgetEngine()
        this.networks.sweepSoon()
        // `#processes` trusts /proc only after it has found a running container there, since the engine may be in another pid namespace.
        // A container that exits at once is gone before it can be found, so try the listed ones now. Until one is found, `start` cannot
        // tell from /proc that a container has already exited, and may return it as running.
        containers.some((container) => this.#processes.runs(container))
        watcher.onList(containers, withSteps)
      },
      onChange: (container) => {
        if (container.state === 'exited') this.networks.release(container.taskId)
        watcher.onChange(container)
      },
      onGone: (gone) => {
        this.networks.release(gone.taskId)
        watcher.onGone(gone)
      },
      onLost: (error, loss) => watcher.onLost(error, loss),
    }
    this.#watcher = watcher
    this.networks.startSweeping(watcher)
    try {
      await this.#tracker.watch(watching, signal)
    } finally {
      this.#watcher = undefined
      this.networks.stopSweeping()
    }
  }

  async prepare(
    resolved: ResolvedTask,
    signal: AbortSignal,
    onWait?: (wait: 'networks' | 'image') => void,
  ): Promise<ObservedContainer> {
    const { task } = resolved
    const spec = await this.#checkedSpec(resolved)
    if (resolved.isFetched) this.networks.recheck() // whoever has removed the container may have removed its networks too
    onWait?.('networks')
    const networks = await this.networks.wantedBy(resolved)
    onWait?.('image')
    if (usesVolumePlugin(spec)) this.#requests.usesPlugin(task.id)
    const hasOwn = predefinedNetworks(resolved).length > 0 || task.attachments.some(({ isNodeLocal }) => isNodeLocal)
    if (!hasOwn) this.#withOneGateway.add(task.id)
    const made = this.#tracker.making(task.id)
    try {
      const [leased, image] = await Promise.all([
        networks && this.networks.leaseWanted(task.id, networks),
        this.#images.fetch(resolved, signal).finally(() => onWait?.('networks')),
      ])
      if (networks) await this.networks.untilReceived(networks, signal)
      onWait?.('image')
      // `make` does not get `signal`: an aborted request could still create the container, and the worker would not know of it.
      const pinned = { ...spec, Image: image }
      const whole = task.httpRole === 'proxy' ? await this.#proxies.containerSpec(pinned) : pinned
      return await this.#maker.make(withImage(resolved, image), whole, leased)
    } catch (error) {
      this.#forget(task.id)
      if (errorCode(error) !== 'ENGINE_ERROR') throw error
      await this.#removeFiles(task.id)
      throw taskFailed(errorMessage(error), error)
    } finally {
      made()
    }
  }

  async prepareWithoutContainer(resolved: ResolvedTask, signal: AbortSignal): Promise<boolean> {
    const spec = await this.#checkedSpec(resolved)
    if (!(await mountsPluginVolume(this.#engine, spec, signal))) return false
    try {
      await requirePlainVolumes(this.#engine, resolved.task, spec)
      const Image = await this.#images.fetch(resolved, signal)
      await requireSameVolumes(this.#engine, resolved.task, { ...spec, Image })
      return true
    } catch (error) {
      throw errorCode(error) === 'ENGINE_ERROR' ? taskFailed(errorMessage(error), error) : error
    }
  }

  /** The task's container spec with its templates expanded. @throws {CodedError} TASK_FAILED if this engine cannot run it */
  async #checkedSpec(resolved: ResolvedTask): Promise<ContainerSpec> {
    const { ContainerSpec: asked } = resolved.task.spec
    if (!asked) throw taskFailed('this node runs containers only')
    if (!asked.Image) throw taskFailed('dockerexec: image required')
    const spec = expandContainerSpec(resolved, asked)
    checkFeatures(spec, await this.#engine.apiVersion())
    await requireRealPaths(resolved.task.realPaths)
    return spec
  }

  async #dockerSocket(task: Task, spec: ContainerSpec): Promise<SocketSource | undefined> {
    const { dockerSocket, roleSockets } = this.#options
    if (!hasSocketRole(task.serviceLabels)) return bindsEngineSocket(spec) ? dockerSocket?.() : undefined
    if (!roleSockets) throw taskFailed('this node has no Docker sockets with a role')
    return roleSockets.source(task, spec)
  }

  /** Ends the task's lease and forgets what was noted about it. Call this when its container was removed or could not be created. */
  #forget(taskId: string): void {
    this.networks.release(taskId)
    this.#networkFiles.forget(taskId)
    this.#requests.forget(taskId)
    this.#withOneGateway.delete(taskId)
    this.#logOptions.forget(taskId)
  }

  async start(
    container: ObservedContainer,
    signal?: AbortSignal,
    realPaths?: readonly RealPath[],
  ): Promise<ObservedContainer> {
    const { containerId, taskId } = container
    const started = this.#tracker.starting(containerId)
    try {
      await this.#files.refresh(taskId)
      await requireRealPaths(realPaths)
      await this.#requests.start(container)
      const [now] = await Promise.all([
        this.#tracker.inspect(containerId),
        this.#networkFiles
          .started(taskId, containerId)
          .then(() => (this.#withOneGateway.has(taskId) ? undefined : this.#adaptToOtherNetworks(taskId, containerId))),
      ])
      if (!now) throw taskFailed('starting container failed: the container is gone')
      // The engine may still show a container as running whose process has exited. See `watch` for when /proc can tell.
      const hasEnded = this.#processes.runs(now) === false
      return hasEnded ? await this.#tracker.awaitExit(now, signal) : now
    } catch (error) {
      if (errorCode(error) !== 'ENGINE_ERROR') throw error
      this.networks.recheck() // somebody may have removed a network, so check all networks before the next use
      // The engine gives a container that failed to start an exit code, but sends no event for it.
      const refused = await this.#tracker.inspect(containerId).catch(() => undefined)
      if (refused) this.#watcher?.onChange(refused)
      throw taskFailed(`starting container failed: ${errorMessage(error)}`, error)
    } finally {
      started()
    }
  }

  async restartObstacle({ containerId }: ObservedContainer, facts: RestartFacts): Promise<RestartObstacle | undefined> {
    const evidence = { engine: this.#engine, files: this.#files, exits: this.#exits, stops: this.#tracker.stops }
    return restartObstacle(await this.#requests.inspect(containerId), facts, evidence)
  }

  async prepareResume(resolved: ResolvedTask, { containerId }: ObservedContainer): Promise<void> {
    const { task } = resolved
    const spec = await this.#checkedSpec(resolved)
    const inspected = await this.#requests.inspect(containerId)
    const isNew = hasLostFiles(inspected, this.#files)
    const wanted = await this.networks.wantedBy(resolved)
    // The lease only covers the creation of the networks. After that, the sweep keeps them for as long as the container may restart.
    const networks =
      wanted && (await this.networks.leaseWanted(task.id, wanted).finally(() => this.networks.release(task.id)))
    // The image's name may stand for another one by now, and a proxy's files must fit the program in its container.
    const Image = (task.httpRole === 'proxy' ? inspected.Image : spec.Image) ?? ''
    await this.#maker.rewriteFiles(resolved, { ...spec, Image }, networks, { containerId, isNew })
  }

  async restart(
    container: ObservedContainer,
    signal?: AbortSignal,
    realPaths?: readonly RealPath[],
  ): Promise<ObservedContainer> {
    await this.#hooks.reset(container.taskId)
    return this.start(container, signal, realPaths)
  }

  /**
   * Adds the started container's own addresses to its hosts file, and routes its replies on published ports (ingress-replies.ts). Both need
   * the addresses that the engine has chosen at the start on networks other than overlays.
   */
  async #adaptToOtherNetworks(taskId: string, containerId: string): Promise<void> {
    try {
      const { NetworkSettings } = await this.#requests.inspect(containerId)
      await this.#networkFiles.addOwnAddresses(taskId, NetworkSettings.Networks ?? {})
      await routeIngressReplies(NetworkSettings)
    } catch (error) {
      // The error is ignored if a short program has ended meanwhile, because its network namespace is then gone.
      if ((await this.#tracker.inspect(containerId))?.state === 'running') throw error
    }
  }

  runs(container: ObservedContainer): boolean | undefined {
    return this.#processes.runs(container)
  }

  listeningPorts(container: ObservedContainer): ReturnType<Executor['listeningPorts']> {
    return listeningPorts(container, this.#options.engineProc)
  }

  socketCount(container: ObservedContainer): number | undefined {
    return socketCount(container, this.#options.engineProc)
  }

  async runHooks(container: ObservedContainer, phase: HookPhase, signal: AbortSignal): Promise<void> {
    try {
      await this.#hooks.run(container, phase, signal)
    } catch (error) {
      if (errorCode(error) === 'PREPARATION_LOST') await this.#requests.discard(container.containerId)
      throw error
    }
  }

  async removeSteps(taskId: string, signal: AbortSignal): Promise<void> {
    for (const step of await listSteps(this.#engine, this.#options.nodeId, signal))
      if (step.taskId === taskId) await removeStep(this.#engine, step.containerId)
  }

  stop(
    { containerId }: ObservedContainer,
    signal: AbortSignal,
    graceMs?: number,
  ): Promise<ObservedContainer | undefined> {
    // The spec's grace period was set when the container was created.
    const options = graceMs === undefined ? {} : { t: Math.ceil(graceMs / 1000) }
    return this.#end(containerId, () => this.#engine.docker(signal).getContainer(containerId).stop(options))
  }

  kill({ containerId }: ObservedContainer, signal: AbortSignal): Promise<ObservedContainer | undefined> {
    return this.#end(containerId, async () => {
      const container = this.#engine.docker(signal).getContainer(containerId)
      await container.kill().catch((error: unknown) => {
        if (!isEngineError(error, 409)) throw error // 409: it has ended meanwhile
      })
    })
  }

  async #end(containerId: string, request: () => Promise<unknown>): Promise<ObservedContainer | undefined> {
    const stopped = this.#tracker.stopping(containerId)
    try {
      await request().catch(unlessGone)
      return await this.#tracker.inspect(containerId)
    } finally {
      stopped()
    }
  }

  async remove(container: ObservedContainer, signal: AbortSignal): Promise<void> {
    const { containerId, taskId } = container
    await this.#options.beforeRemoval?.(container, signal)
    await this.#requests.delete(containerId, signal)
    this.#tracker.removed(containerId)
    this.#forget(taskId)
    this.#proxies.forget(taskId)
    await this.#removeFiles(taskId)
  }

  async #removeFiles(taskId: string): Promise<void> {
    await this.#files.remove(taskId)
    await this.#options.roleSockets?.remove(taskId)
  }

  logs({ containerId }: ObservedContainer, options: LogOptions, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return containerLogs({ engine: this.#engine, clock: this.#options.clock }, containerId, options, signal)
  }

  accessLogFolder(container: ObservedContainer): Promise<string | undefined> {
    return this.#proxies.accessLogFolder(container)
  }

  proxyAccess(taskId: string): ProxyAccess {
    return this.#proxies.access(taskId)
  }

  fetchImage(command: NextImage, signal: AbortSignal): Promise<MissingImage | undefined> {
    return this.#images.fetchNext(command, signal)
  }

  async sweep(exists: (taskId: string) => boolean): Promise<void> {
    await this.#files.sweep(exists)
    await this.#options.roleSockets?.sweep(exists)
  }

  /** Call this after the last task was removed: deletes everything that this executor has left on the machine. */
  async dispose(): Promise<void> {
    await this.networks.removeAll()
    await this.#files.unmount()
    await this.#options.roleSockets?.sweep(() => false)
    this.#engine.close()
  }
}
