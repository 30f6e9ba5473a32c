// Runs tasks as containers of a real Docker Engine (API 1.41 and later). One event stream reports all changes; nothing is polled.

import type { ImageRequest } from '../../api/dispatcher.ts'
import { stepLogin } from '../../api/hooks/step-login.ts'
import { type HookPhase, replicaSteps, taskHookLabel } from '../../api/hooks/task-hooks.ts'
import type { NextImage, WantedImage } from '../../api/images/next-image.ts'
import type { LogOptions } from '../../api/logs/log-options.ts'
import { type Network, type Task, taskName } from '../../api/objects.ts'
import { networkOwnerName, pullPolicy } from '../../api/service-labels.ts'
import { hasSocketRole } from '../../api/socket-checks.ts'
import type { ContainerSpec, NodeDescription } from '../../api/spec.ts'
import { Limiter } from '../../lib/async/limiter.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep, type Timer } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import { EGRESS_NETWORK_ID } from '../../overlay/records/desired-state.ts'
import { hostAddresses } from '../../overlay/report/host-facts.ts'
import {
  type ComposeContainer,
  type ContainerWatcher,
  type Executor,
  type MissingImage,
  type ObservedContainer,
  type ProxyAccess,
  preparationLost,
  type ResolvedTask,
  type RestartFacts,
  type RestartObstacle,
  taskFailed,
} from '../executor.ts'
import { LOG_FOLDER } from '../proxy/caddy-access-log.ts'
import { holdConnections } from '../proxy/hold-connections.ts'
import { PasswordSockets } from '../proxy/password-sockets.ts'
import type { MemoryWatch } from '../usage/memory-watch.ts'
import {
  type AttachedContainer,
  attachmentsInUse,
  concernsPlainContainer,
  idsByPartName,
} from './attachments-in-use.ts'
import {
  goVersion,
  loadConfig,
  loadedId,
  probe,
  proxyContainerSpec,
  proxyFolder,
  proxyFolderOf,
} from './caddy-admin.ts'
import { composeContainers } from './compose-containers.ts'
import {
  bindsEngineSocket,
  type ContainerBody,
  type ContainerBodyOptions,
  containerBody,
  hasLogOptionsWithoutDriver,
  LOG_OPTIONS_MARK,
  type SocketSource,
  TASK_ID_LABEL,
  usesVolumePlugin,
} from './container-body.ts'
import { ContainerHooks } from './container-hooks.ts'
import { containerLogs } from './container-logs.ts'
import { ContainerProcesses, listeningPorts, socketCount } from './container-processes.ts'
import { ContainerTracker } from './container-tracker.ts'
import { type EngineInfo, type EnginePlugin, engineSecurity, nodeDescription } from './describe-engine.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import { EngineClient, type EventFilters, lines } from './engine-client.ts'
import { EngineDatabases } from './engine-databases.ts'
import { EngineExits } from './engine-exits.ts'
import { apiRank, CREATE_MOUNTPOINT_API, checkFeatures } from './engine-features.ts'
import { expandContainerSpec } from './expand-spec.ts'
import { numbered } from './free-port.ts'
import { hookPlan } from './hook-plan.ts'
import { type AskPeers, ImageFetcher } from './image-fetcher.ts'
import { ImagePuller } from './image-puller.ts'
import { leftDataText, requireSameVolumes, withKeptVolumes } from './image-volumes.ts'
import { routeIngressReplies } from './ingress-replies.ts'
import { isPruned } from './is-pruned.ts'
import { LocalNetworks } from './local-networks.ts'
import { engineLogOptions, type LogDriverOptions } from './log-rotation.ts'
import { wasStoppedBeforeBoot } from './manual-stops.ts'
import { HostGateway, NetworkFiles } from './network-files.ts'
import { type InspectedContainer, isIncomplete } from './observed.ts'
import { PausedContainers } from './paused-containers.ts'
import { missingImageText } from './pull-refusal.ts'
import { requirePlainVolumes } from './require-plain-volumes.ts'
import type { RoleSockets } from './role-sockets.ts'
import { HOSTNAME_LENGTH, listSteps, removeStep } from './step-containers.ts'
import { TableFolder, tableMount } from './table-folder.ts'
import { secretVariables, TaskFiles } from './task-files.ts'
import {
  type ContainerNetworks,
  containerNetworks,
  hostPorts,
  type NetworkNeeds,
  networksFor,
  predefinedNetworks,
  withPartNames,
  withSiblings,
} from './task-networks.ts'
import { hasAnonymousVolume, hasOtherWriter, mountsPluginVolume, writesSharedVolume } from './task-volumes.ts'
import { withExposedPorts } from './with-exposed-ports.ts'

export interface DockerExecutorOptions {
  /** The id of this node, which labels all of its containers. Containers of other nodes on the same engine are never touched. */
  readonly nodeId: string
  /** `unix:///var/run/docker.sock`, a path, or `tcp://host:port` */
  readonly engine: string
  /** directory for runtime state, such as secrets on a memory-backed file system; the engine must see it at the same path */
  readonly execRoot: string
  /** path of the engine's /proc, if the engine runs in its own pid namespace */
  readonly engineProc?: string
  /** Gets a task's image from another node. Resolves with '' on success, and otherwise with the reason. */
  readonly imageFromPeer?: (request: ImageRequest, signal: AbortSignal) => Promise<string>
  readonly isRecoveredImage?: (image: string) => boolean
  readonly clock: Clock
  readonly log: Log
  /** Returns the socket for a new container that binds /var/run/docker.sock; undefined: the engine's own socket. */
  readonly dockerSocket?: () => Promise<SocketSource | undefined>
  /** Docker sockets for tasks whose service has an RBAC role; undefined: such tasks are refused */
  readonly roleSockets?: Pick<RoleSockets, 'source' | 'remove' | 'sweep'>
  /** the data plane of this node; undefined: tasks on cluster networks are refused */
  readonly dataPlane?: Pick<DataPlane, 'facts'>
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
/** From this API version on, one request can create a container with several networks. */
const SEVERAL_NETWORKS_API = '1.44'
/** Delay between the end of a task and the removal of unused networks. */
const NETWORK_SWEEP_MS = 5_000
const DEPARTURES_RETRY_MS = 1_000

export class DockerExecutor implements Executor {
  readonly databases: EngineDatabases
  readonly #options: DockerExecutorOptions
  readonly #engine: EngineClient
  readonly #processes: ContainerProcesses
  readonly #images: ImageFetcher
  readonly #files: TaskFiles
  readonly #hooks: ContainerHooks
  readonly #passwords = new PasswordSockets()
  readonly #gateway: HostGateway
  readonly #networkFiles: NetworkFiles
  readonly #limiter: Limiter
  /**
   * Limits how many containers with volumes of a plugin are created and started at the same time. A plugin may block such a request for
   * long, and other containers must not wait for it.
   */
  readonly #pluginLimiter: Limiter
  readonly #onPlugins = new Set<string>()
  /** Ids of tasks that are only on overlay networks. Their containers need no `#adaptToOtherNetworks` after their start. */
  readonly #withOneGateway = new Set<string>()
  /** Ids of tasks whose container failed with log options that name no driver. Their next container omits these options. */
  readonly #withoutLogOptions = new Set<string>()
  /** the engine's settings, read again after each connection to the engine */
  #info: Promise<EngineInfo> | undefined
  #logOptions: Promise<LogDriverOptions> | undefined
  readonly #exits: EngineExits
  readonly #paused: PausedContainers
  readonly #tracker: ContainerTracker
  readonly #networks: LocalNetworks
  #sweepTimer: Timer | undefined
  #watcher: ContainerWatcher | undefined

  constructor(options: DockerExecutorOptions) {
    this.#processes = new ContainerProcesses(options.engineProc)
    this.#options = options
    this.#engine = new EngineClient(options.engine)
    this.databases = new EngineDatabases(this.#engine, options)
    const puller = new ImagePuller({ engine: this.#engine, clock: options.clock })
    this.#images = new ImageFetcher(puller, options.log, options.isRecoveredImage)
    this.#files = new TaskFiles(options.execRoot)
    this.#hooks = new ContainerHooks(this.#engine, this.#files, options.clock)
    this.#gateway = new HostGateway(this.#engine)
    this.#networkFiles = new NetworkFiles(this.#files, this.#gateway)
    this.#limiter = new Limiter(options.concurrency ?? CONCURRENCY)
    this.#pluginLimiter = new Limiter(options.concurrency ?? CONCURRENCY)
    this.#exits = new EngineExits(options.engine, options.clock, options.endedTasks ?? (async () => []))
    this.#paused = new PausedContainers(this.#engine, options.clock)
    this.#tracker = new ContainerTracker({
      engine: this.#engine,
      exits: this.#exits,
      nodeId: options.nodeId,
      clock: options.clock,
      memory: options.memory,
      files: this.#files,
      proc: options.engineProc,
    })
    this.#networks = new LocalNetworks(this.#engine, options)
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
        this.#networks.forget()
        this.#info = undefined
        this.#logOptions = undefined
        this.#sweepNetworksSoon()
        // Lets `#processes` learn whether /proc shows containers, which one that exits at once cannot teach it.
        containers.some((container) => this.#processes.runs(container))
        watcher.onList(containers, withSteps)
      },
      onChange: (container) => {
        if (container.state === 'exited') this.release(container.taskId)
        watcher.onChange(container)
      },
      onGone: (gone) => {
        this.release(gone.taskId)
        watcher.onGone(gone)
      },
      onLost: (error, loss) => watcher.onLost(error, loss),
    }
    this.#watcher = watcher
    try {
      await this.#tracker.watch(watching, signal)
    } finally {
      this.#watcher = undefined
      this.#sweepTimer?.cancel()
      this.#sweepTimer = undefined
    }
  }

  async prepare(
    resolved: ResolvedTask,
    signal: AbortSignal,
    onWait?: (wait: 'networks' | 'image') => void,
  ): Promise<ObservedContainer> {
    const { task } = resolved
    const spec = await this.#checkedSpec(resolved)
    if (resolved.isFetched) this.#networks.forget() // whoever has removed the container may have removed its networks too
    onWait?.('networks')
    const networks = await this.#networksOf(resolved)
    onWait?.('image')
    if (usesVolumePlugin(spec)) this.#onPlugins.add(task.id)
    const hasOwn = predefinedNetworks(resolved).length > 0 || task.attachments.some(({ isNodeLocal }) => isNodeLocal)
    if (!hasOwn) this.#withOneGateway.add(task.id)
    const made = this.#tracker.making(task.id)
    try {
      const [held, image] = await Promise.all([
        networks && this.#hold(task.id, networks),
        this.#fetchImages(resolved, signal).finally(() => onWait?.('networks')),
      ])
      onWait?.('image')
      // `#make` does not get `signal`: an aborted request could still create the container, and the worker would not know of it.
      return await this.#make(withImage(resolved, image), { ...spec, Image: image }, held)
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
      const Image = await this.#fetchImages(resolved, signal)
      await requireSameVolumes(this.#engine, resolved.task, { ...spec, Image })
      return true
    } catch (error) {
      throw errorCode(error) === 'ENGINE_ERROR' ? taskFailed(errorMessage(error), error) : error
    }
  }

  /** The task's container spec with its templates expanded. @throws {CodedError} TASK_FAILED if this engine cannot run it */
  async #checkedSpec(resolved: ResolvedTask): Promise<ContainerSpec> {
    const {
      spec: { ContainerSpec: asked },
      httpRole,
    } = resolved.task
    if (!asked) throw taskFailed('this node runs containers only')
    if (!asked.Image) throw taskFailed('dockerexec: image required')
    const spec = expandContainerSpec(resolved, httpRole === 'proxy' ? proxyContainerSpec(asked) : asked)
    checkFeatures(spec, await this.#engine.apiVersion())
    return spec
  }

  /** Gets the images of the task and of its steps. @returns the name under which the engine has the task's image */
  async #fetchImages(resolved: ResolvedTask, signal: AbortSignal): Promise<string> {
    const wanted = wantedImage(resolved)
    const image = await this.#images.fetch(wanted, this.#peers({ taskId: resolved.task.id }, signal), signal)
    if (image.kind === 'missing') throw taskFailed(missingImageText(wanted.image, image.problem))
    await this.#pullSteps(resolved, signal)
    return image.name
  }

  #infoNow(): Promise<EngineInfo> {
    this.#info ??= this.#engine.docker().info()
    this.#info.catch(() => {
      this.#info = undefined
    })
    return this.#info
  }

  /**
   * The log options that the engine is configured with for the json-file driver. undefined if the engine's default log driver is another
   * one, because json-file does not inherit that driver's options.
   */
  async #jsonFileOptions(info: EngineInfo, image: string): Promise<LogDriverOptions | undefined> {
    if (info.LoggingDriver !== 'json-file') return undefined
    const isOthers = this.#logOptions !== undefined
    this.#logOptions ??= engineLogOptions(this.#engine, this.#options.nodeId, image)
    const asked = this.#logOptions
    try {
      return await asked
    } catch (error) {
      if (this.#logOptions === asked) this.#logOptions = undefined
      // The failed request was shared with another task, whose image may be the cause. Try again with this task's image.
      if (isOthers) return this.#jsonFileOptions(info, image)
      if (errorCode(error) !== 'ENGINE_ERROR') throw error
      return undefined
    }
  }

  /** Creates the container with its files and networks, or returns the existing one of this task. */
  async #make(
    resolved: ResolvedTask,
    expanded: ContainerSpec,
    networks: ContainerNetworks | undefined,
  ): Promise<ObservedContainer> {
    const { task } = resolved
    await requirePlainVolumes(this.#engine, task, expanded)
    await requireSameVolumes(this.#engine, task, expanded)
    const spec = await withKeptVolumes(this.#engine, task, expanded)
    const hasBegunSteps = resolved.isFetched && (await this.#hooks.hasBegunSteps(task.id))
    if (hasBegunSteps && (await hasAnonymousVolume(this.#engine, spec)))
      throw taskFailed('the container was removed, and with it the anonymous volumes that pre_start has filled')
    const { options: common, laterEndpoints } = await this.#writeFiles(resolved, spec, networks, true)
    const options: ContainerBodyOptions = {
      ...common,
      triesLogOptions: await this.#triesLogOptions(task, spec),
      engineLogOptions: await this.#jsonFileOptions(await this.#infoNow(), spec.Image ?? ''),
    }
    const body = await withExposedPorts(containerBody(resolved, options), resolved, async () => {
      const image = await this.#engine
        .docker()
        .getImage(spec.Image ?? '')
        .inspect()
        .catch(unlessGone)
      return image?.Config?.ExposedPorts
    })
    if (taskHookLabel(task.serviceLabels)) await this.#hooks.keep(task.id, hookPlan(resolved, options, laterEndpoints))
    const containerId = await this.#create(task, body).catch((error: unknown) => {
      if (!options.triesLogOptions || !isEngineError(error)) throw error
      this.#dropLogOptions(task.id, error)
      return this.#make(resolved, expanded, networks)
    })
    if (typeof containerId !== 'string') return containerId
    await this.#connect(containerId, laterEndpoints)
    await this.#nameHost(task.id, spec, networks, containerId)
    return this.#tracker.created(task.id, containerId)
  }

  /**
   * Writes the files that the task's container binds.
   * @param isNew false if the task's folders exist already
   * @returns the options for the container, and the networks that it must join after its creation
   */
  async #writeFiles(
    resolved: ResolvedTask,
    spec: ContainerSpec,
    networks: ContainerNetworks | undefined,
    isNew: boolean,
  ): Promise<{ options: ContainerBodyOptions; laterEndpoints: ContainerNetworks['endpoints'] }> {
    const { task } = resolved
    const info = await this.#infoNow()
    const security = engineSecurity(info)
    const files = [...(await this.#files.write(resolved, spec, security))]
    if (task.httpRole === 'proxy' && isNew)
      files.push(await proxyFolder(this.#files, task.id, security), await tableMount(this.#files, task.id, security))
    const dockerSocket = await this.#dockerSocket(task, spec)
    const several = apiRank(await this.#engine.apiVersion()) >= apiRank(SEVERAL_NETWORKS_API)
    const all = networks ? (several ? networks.endpoints : withSiblings(networks)) : []
    const atOnce = several ? all : all.slice(0, 1)
    const options: ContainerBodyOptions = {
      spec,
      secretVariables: secretVariables(resolved, spec),
      files: [...files, ...(networks ? await this.#networkFiles.write(task.id, spec, networks, security) : [])],
      needsLabels: security.needsLabels,
      lacksCreateMountpoint: apiRank(await this.#engine.apiVersion()) < apiRank(CREATE_MOUNTPOINT_API),
      defaultLogDriver: info.LoggingDriver,
      dockerSocket,
      hostAddresses,
      networks: networks && {
        endpoints: Object.fromEntries(atOnce),
        count: all.length,
        ports: networks.ports,
        nameServer: networks.nameServer,
      },
    }
    return { options, laterEndpoints: all.slice(atOnce.length) }
  }

  /** Without a host name in its spec, a container is named after its id. */
  async #nameHost(
    taskId: string,
    spec: ContainerSpec,
    networks: ContainerNetworks | undefined,
    containerId: string,
  ): Promise<void> {
    if (!spec.Hostname && networks?.nameServer !== undefined)
      await this.#networkFiles.name(taskId, spec, networks, containerId.slice(0, HOSTNAME_LENGTH))
  }

  async #triesLogOptions(task: Task, spec: ContainerSpec): Promise<boolean> {
    if (!hasLogOptionsWithoutDriver(task) || this.#withoutLogOptions.has(task.id)) return false
    // If the steps fill an anonymous volume, a retry with a second container would lose that data.
    return replicaSteps(task.serviceLabels).length === 0 || !(await hasAnonymousVolume(this.#engine, spec))
  }

  /**
   * Swarm ignores log options without a driver, so a service may have some that this engine's driver refuses, at the container's creation or
   * only at its start. Only the error's text would tell that. If it had another cause, the next attempt fails alike and is reported.
   */
  #dropLogOptions(taskId: string, error: unknown): void {
    this.#withoutLogOptions.add(taskId)
    this.#options.log.warn({ taskId, reason: errorMessage(error) }, 'container failed: trying without its log options')
  }

  async #dockerSocket(task: Task, spec: ContainerSpec): Promise<SocketSource | undefined> {
    const { dockerSocket, roleSockets } = this.#options
    if (!hasSocketRole(task.serviceLabels)) return bindsEngineSocket(spec) ? dockerSocket?.() : undefined
    if (!roleSockets) throw taskFailed('this node has no Docker sockets with a role')
    return roleSockets.source(task, spec)
  }

  /** Creates a task's container. @returns the new container's id, or the state of the existing container */
  async #create(task: Task, body: ContainerBody): Promise<string | ObservedContainer> {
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
  async #connect(containerId: string, endpoints: ContainerNetworks['endpoints']): Promise<void> {
    try {
      for (const [name, settings] of endpoints) {
        const body = { Container: containerId, EndpointConfig: settings }
        await this.#engine.docker().getNetwork(encodeURIComponent(name)).connect(body)
      }
    } catch (error) {
      const isLost = isEngineError(error, 404) || (isEngineError(error) && (await isPruned(this.#engine, containerId)))
      await this.#discard(containerId)
      throw isLost ? preparationLost(errorMessage(error), error) : error
    }
  }

  async #networksOf(resolved: ResolvedTask): Promise<ContainerNetworks | undefined> {
    const { dataPlane } = this.#options
    if (resolved.task.attachments.length === 0 || networkOwnerName(resolved.task.serviceLabels)) return undefined
    if (!dataPlane) throw taskFailed('this node has no data plane for the networks of the cluster')
    try {
      const ports = await numbered(hostPorts(resolved.task), resolved.task.serviceLabels)
      return containerNetworks(resolved, await dataPlane.facts(), ports)
    } catch (error) {
      throw errorCode(error) === 'DATA_PLANE_UNAVAILABLE' ? taskFailed(errorMessage(error), error) : error
    }
  }

  /** Releases what is held for a task. Call this when its container was removed or could not be created. */
  #forget(taskId: string): void {
    this.release(taskId)
    this.#networkFiles.forget(taskId)
    this.#onPlugins.delete(taskId)
    this.#withOneGateway.delete(taskId)
    this.#withoutLogOptions.delete(taskId)
  }

  #limiterOf(taskId: string): Limiter {
    return this.#onPlugins.has(taskId) ? this.#pluginLimiter : this.#limiter
  }

  #sweepNetworksSoon(): void {
    this.#sweepTimer ??= this.#options.clock.setTimer(NETWORK_SWEEP_MS, () => {
      this.#sweepTimer = undefined
      void this.#sweepNetworks()
    })
  }

  async #sweepNetworks(): Promise<void> {
    const waiting = await this.#networks.sweep(this.#watcher?.mayRestart)
    if (waiting && this.#watcher) this.#sweepNetworksSoon()
  }

  async start(container: ObservedContainer, signal?: AbortSignal): Promise<ObservedContainer> {
    const { containerId, taskId } = container
    const started = this.#tracker.starting(containerId)
    try {
      await this.#requestStart(container)
      const [now] = await Promise.all([
        this.#tracker.inspect(containerId),
        this.#networkFiles
          .started(taskId, containerId)
          .then(() => (this.#withOneGateway.has(taskId) ? undefined : this.#adaptToOtherNetworks(taskId, containerId))),
      ])
      if (!now) throw taskFailed('starting container failed: the container is gone')
      // This call also lets `#processes` learn, while the container runs, whether /proc shows it.
      const hasEnded = this.#processes.runs(now) === false
      return hasEnded ? await this.#tracker.awaitExit(now, signal) : now
    } catch (error) {
      if (errorCode(error) !== 'ENGINE_ERROR') throw error
      this.#networks.forget() // somebody may have removed a network, so check all networks before the next use
      // The engine gives a container that failed to start an exit code, but sends no event for it.
      const refused = await this.#tracker.inspect(containerId).catch(() => undefined)
      if (refused) this.#watcher?.onChange(refused)
      throw taskFailed(`starting container failed: ${errorMessage(error)}`, error)
    } finally {
      started()
    }
  }

  async restartObstacle(
    { containerId }: ObservedContainer,
    { soleWriterOf = [], isOwnStop, isAfterBoot, ranUntilShutdown }: RestartFacts,
  ): Promise<RestartObstacle | undefined> {
    const inspected = await this.#inspect(containerId)
    if (!isAfterBoot && (await this.#hasRestartedSinceEnd(inspected))) return 'reboot'
    if (await writesSharedVolume(this.#engine, inspected)) return 'shared'
    const { stops } = this.#tracker
    const mayBeByHand = !isOwnStop && !ranUntilShutdown
    if (mayBeByHand && (await (isAfterBoot ? wasStoppedBeforeBoot(inspected) : stops.isStoppedByHand(inspected))))
      return 'stopped'
    return (await hasOtherWriter(this.#engine, inspected, soleWriterOf)) ? 'writer' : undefined
  }

  async #hasRestartedSinceEnd(inspected: InspectedContainer): Promise<boolean> {
    return this.#hasLostFiles(inspected) || this.#exits.hasRestartedSince(inspected.State.FinishedAt ?? '')
  }

  #hasLostFiles({ Mounts }: InspectedContainer): boolean {
    return (Mounts ?? []).some(({ Source }) => this.#files.isLost(Source))
  }

  async prepareResume(resolved: ResolvedTask, { containerId }: ObservedContainer): Promise<void> {
    const { task } = resolved
    const spec = await this.#checkedSpec(resolved)
    const isNew = this.#hasLostFiles(await this.#inspect(containerId))
    const wanted = await this.#networksOf(resolved)
    // The hold need not last, because the networks of a container that may restart are kept.
    const networks = wanted && (await this.#hold(task.id, wanted).finally(() => this.release(task.id)))
    const { options, laterEndpoints } = await this.#writeFiles(resolved, spec, networks, isNew)
    if (taskHookLabel(task.serviceLabels)) await this.#hooks.keep(task.id, hookPlan(resolved, options, laterEndpoints))
    await this.#nameHost(task.id, spec, networks, containerId)
  }

  async restart(container: ObservedContainer, signal?: AbortSignal): Promise<ObservedContainer> {
    await this.#hooks.reset(container.taskId)
    return this.start(container, signal)
  }

  async #requestStart({ containerId, taskId, state }: ObservedContainer): Promise<void> {
    try {
      await this.#limiterOf(taskId).run('finish', () => this.#engine.docker().getContainer(containerId).start())
    } catch (error) {
      if (!isEngineError(error)) throw error
      if (!(await isPruned(this.#engine, containerId))) {
        if (state !== 'created' || !(await this.#hasLogOptions(containerId))) throw error
        this.#dropLogOptions(taskId, error)
      }
      await this.#discard(containerId)
      throw preparationLost(`starting container failed: ${errorMessage(error)}`, error)
    }
  }

  async #hasLogOptions(containerId: string): Promise<boolean> {
    const inspected = await this.#inspect(containerId).catch(() => undefined)
    return inspected?.Config.Labels?.[LOG_OPTIONS_MARK] !== undefined
  }

  /** Removes a container that has never run, but not the task's files, which the next container needs. */
  async #discard(containerId: string): Promise<void> {
    await this.#delete(containerId).catch((error: unknown) => {
      if (!isEngineError(error, 409)) throw error // 409: somebody else is removing it
    })
    this.#tracker.removed(containerId)
  }

  /**
   * Adds the started container's own addresses to its hosts file, and routes its replies on published ports (ingress-replies.ts). Both need
   * the addresses that the engine has chosen at the start on networks other than overlays.
   */
  async #adaptToOtherNetworks(taskId: string, containerId: string): Promise<void> {
    try {
      const { NetworkSettings } = await this.#inspect(containerId)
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
      if (errorCode(error) === 'PREPARATION_LOST') await this.#discard(container.containerId)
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
    await this.#delete(containerId, signal)
    this.#tracker.removed(containerId)
    this.#forget(taskId)
    this.#passwords.close(taskId)
    await this.#removeFiles(taskId)
  }

  async #removeFiles(taskId: string): Promise<void> {
    await this.#files.remove(taskId)
    await this.#options.roleSockets?.remove(taskId)
  }

  logs({ containerId }: ObservedContainer, options: LogOptions, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return containerLogs({ engine: this.#engine, clock: this.#options.clock }, containerId, options, signal)
  }

  /**
   * Prepares the networks for a plain container (`docker run --network`) and returns how to connect the container to them. The networks
   * stay until `release` is called and no container uses them.
   * @throws {CodedError} TASK_FAILED with the reason; ENGINE_UNAVAILABLE, DATA_PLANE_UNAVAILABLE
   */
  async hold(holder: string, needs: NetworkNeeds): Promise<ContainerNetworks> {
    const { dataPlane } = this.#options
    if (!dataPlane) throw taskFailed('this node has no data plane')
    const networks = networksFor(needs, await dataPlane.facts())
    this.#networks.forget() // check all networks again, because the caller does not retry if one was removed
    return this.#hold(holder, networks)
  }

  async #hold(holder: string, networks: ContainerNetworks): Promise<ContainerNetworks> {
    return withPartNames(networks, await this.#networks.hold(holder, networks.networks))
  }

  release(holder: string): void {
    if (this.#networks.release(holder)) this.#sweepNetworksSoon()
  }

  /**
   * Calls `listener` when a container was removed or renamed or has left a network, when a plain container has started or exited, and when
   * such an event may have been missed. Runs until `signal` aborts.
   */
  async watchDepartures(listener: () => void, signal: AbortSignal): Promise<void> {
    const filters: EventFilters = {
      type: ['container', 'network'],
      event: ['destroy', 'disconnect', 'rename', 'start', 'die'],
    }
    while (!signal.aborted) {
      try {
        const events = await this.#engine.events(filters, signal)
        this.#departed(listener)
        for await (const line of lines(events)) {
          // Do not await the check, so that one container that hangs does not delay the events of others.
          concernsPlainContainer(this.#engine, line).then(
            (concerns) => concerns && !signal.aborted && this.#departed(listener),
            (error: Error) => events.destroy(error),
          )
        }
      } catch (error) {
        if (!signal.aborted)
          this.#options.log.debug({ reason: errorMessage(error) }, 'could not follow the removal of containers')
      }
      await sleep(this.#options.clock, DEPARTURES_RETRY_MS, signal)
    }
  }

  #departed(listener: () => void): void {
    this.#sweepNetworksSoon()
    listener()
  }

  /**
   * Returns the plain containers, running or not, by the ids of their attachments.
   * @param networks the attachments' networks
   */
  async attachmentsInUse(
    attachments: readonly Task[],
    networks: ReadonlyMap<string, Network>,
  ): Promise<ReadonlyMap<string, AttachedContainer>> {
    const ids = new Map([...idsByPartName(networks), ...(await this.#networks.names())])
    return attachmentsInUse(this.#engine, ids, attachments, this.#options.clock.wallMs())
  }

  /**
   * Removes the egress network (this node's network for outgoing traffic) if it still uses the node's previous subnet and
   * no container runs on it.
   * @returns whether the network was removed
   */
  async removeFormerEgress(): Promise<boolean> {
    const facts = await this.#options.dataPlane?.facts()
    return facts?.isEgressFormer === true && this.#networks.removeIdle(EGRESS_NETWORK_ID)
  }

  async accessLogFolder({ containerId }: ObservedContainer): Promise<string | undefined> {
    return (await this.#inspect(containerId)).Mounts?.find(({ Destination }) => Destination === LOG_FOLDER)?.Source
  }

  proxyAccess(taskId: string): ProxyAccess {
    return {
      folder: new TableFolder(this.#files, taskId, this.#options.clock),
      load: (config, signal) => this.#reloadProxy(taskId, config, signal),
      probe: (request, signal) => probe(this.#files, taskId, request, signal),
      goVersion: (signal) => goVersion(this.#files, taskId, signal),
      loadedId: async (signal) => {
        // Opened here because each swarmd process calls `loadedId` first, even if the proxy is already running.
        await this.#passwords.open(taskId, proxyFolderOf(this.#files, taskId), async () => {
          const { MountLabel: file, ProcessLabel: socket } = await this.#inspectRunning(taskId)
          return { file, socket }
        })
        return loadedId(this.#files, taskId, signal)
      },
    }
  }

  async #inspectRunning(taskId: string): Promise<InspectedContainer> {
    const query = { filters: { label: [`${TASK_ID_LABEL}=${taskId}`] } }
    const [container] = await this.#engine.docker().listContainers(query)
    if (!container) throw taskFailed('the container has ended')
    return this.#inspect(container.Id)
  }

  async #reloadProxy(taskId: string, config: string, signal: AbortSignal): Promise<void> {
    const { SandboxKey: sandbox = '' } = (await this.#inspectRunning(taskId)).NetworkSettings
    return holdConnections({ ...this.#options, sandbox, signal }, () => loadConfig(this.#files, taskId, config, signal))
  }

  async sweep(exists: (taskId: string) => boolean): Promise<void> {
    await this.#files.sweep(exists)
    await this.#options.roleSockets?.sweep(exists)
  }

  /** Call this after the last task was removed: deletes everything that this executor has left on the machine. */
  async dispose(): Promise<void> {
    this.#sweepTimer?.cancel()
    await this.#networks.removeAll()
    await this.#files.unmount()
    await this.#options.roleSockets?.sweep(() => false)
    this.#engine.close()
  }

  async fetchImage(command: NextImage, signal: AbortSignal): Promise<MissingImage | undefined> {
    const image = await this.#images.fetch(
      command,
      this.#peers({ taskId: command.taskId, isNext: true }, signal),
      signal,
    )
    if (image.kind === 'missing') return { ...image, problem: missingImageText(command.image, image.problem) }
    const { serviceId, replicas } = command
    if (!replicas) return undefined
    const container = { ...replicas.container, Image: image.name }
    for (const slot of replicas.slots) {
      const problem = await leftDataText(this.#engine, { ...replicas, serviceId, slot, container })
      if (problem !== undefined) return { kind: 'missing', problem, isRefused: true }
    }
    return undefined
  }

  #peers(request: ImageRequest, signal: AbortSignal): AskPeers | undefined {
    const { imageFromPeer } = this.#options
    return imageFromPeer && ((registry) => imageFromPeer({ ...request, ...registry }, signal))
  }

  /** Pulls the images of `pre_start` steps now, so that a missing image fails the task before an update stops its predecessor. */
  async #pullSteps(resolved: ResolvedTask, signal: AbortSignal): Promise<void> {
    const own = wantedImage(resolved)
    for (const step of replicaSteps(resolved.task.serviceLabels)) {
      const { image, number } = step
      if (image === undefined) continue
      const registryAuth = stepLogin(step, own.image, resolved.registryAuth)
      const found = await this.#images.fetch({ ...own, image, registryAuth }, undefined, signal)
      // The step's container is created with the image's original name, so a copy under another name does not help.
      if (found.kind === 'present' && found.name === image) continue
      throw taskFailed(
        `pre_start step ${number}: ${missingImageText(image, found.kind === 'missing' ? found.problem : '')}`,
      )
    }
  }

  #inspect(containerId: string): Promise<InspectedContainer> {
    return this.#engine.docker().getContainer(containerId).inspect()
  }

  async #delete(containerId: string, signal?: AbortSignal): Promise<void> {
    await this.#engine.docker(signal).getContainer(containerId).remove({ v: true, force: true }).catch(unlessGone)
  }

  /** Finds a task's container by its name; undefined if there is none. An incomplete container is removed and counts as missing. */
  async #find(name: string): Promise<ObservedContainer | undefined> {
    try {
      const found = await this.#inspect(name)
      if (!found.Config.Labels?.[TASK_ID_LABEL]) return undefined
      // The name is free only when the removal has ended.
      if (found.State.Status === 'removing') {
        await this.#engine.docker().getContainer(found.Id).wait({ condition: 'removed' })
        return undefined
      }
      if (!isIncomplete(found)) return await this.#tracker.inspect(found.Id)
      await this.#delete(found.Id)
      return undefined
    } catch (error) {
      if (isEngineError(error, 404)) return undefined
      throw error
    }
  }
}

function wantedImage({
  task,
  registryAuth,
  isFetched = false,
}: ResolvedTask): WantedImage & { readonly isFetched: boolean } {
  const { serviceId, spec, serviceLabels } = task
  return {
    serviceId,
    image: spec.ContainerSpec?.Image ?? '',
    registryAuth,
    policy: pullPolicy(serviceLabels),
    isFetched,
  }
}

/** Replaces the image in the task's spec. The containers of `pre_start` steps are made from that spec, so they get the image too. */
function withImage(resolved: ResolvedTask, Image: string): ResolvedTask {
  const { spec } = resolved.task
  return { ...resolved, task: { ...resolved.task, spec: { ...spec, ContainerSpec: { ...spec.ContainerSpec, Image } } } }
}
