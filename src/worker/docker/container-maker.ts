// Turns a task into a container that is ready to start: writes the files that it binds, collects the options of its body, and has it
// created and connected. The caller has fetched the image and leased the networks.

import { taskHookLabel } from '../../api/hooks/task-hooks.ts'
import type { Task } from '../../api/objects.ts'
import type { ContainerSpec } from '../../api/spec.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'
import { hostAddresses } from '../../overlay/report/host-facts.ts'
import { type ObservedContainer, type ResolvedTask, taskFailed } from '../executor.ts'
import { type ContainerBodyOptions, containerBody, type SocketSource } from './container-body.ts'
import type { ContainerHooks } from './container-hooks.ts'
import type { ContainerRequests } from './container-requests.ts'
import type { ContainerTracker } from './container-tracker.ts'
import { withNamedVolumes } from './database-volumes.ts'
import { type EngineInfo, engineSecurity } from './describe-engine.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import { CREATE_MOUNTPOINT_API } from './engine-features.ts'
import { hookPlan } from './hook-plan.ts'
import { requireSameVolumes } from './image-volumes.ts'
import type { NetworkFiles } from './network-files.ts'
import type { ProxyAdmin } from './proxy-admin.ts'
import { requirePlainVolumes } from './require-plain-volumes.ts'
import { HOSTNAME_LENGTH } from './step-containers.ts'
import { secretVariables, type TaskFiles } from './task-files.ts'
import type { TaskLogOptions } from './task-log-options.ts'
import { type ContainerNetworks, withSiblings } from './task-networks.ts'
import { hasAnonymousVolume } from './task-volumes.ts'
import { withExposedPorts } from './with-exposed-ports.ts'

export interface ContainerMakerOptions {
  readonly engine: EngineClient
  readonly requests: Pick<ContainerRequests, 'create' | 'connect'>
  readonly tracker: Pick<ContainerTracker, 'created'>
  readonly files: TaskFiles
  readonly proxies: Pick<ProxyAdmin, 'mounts'>
  readonly networkFiles: Pick<NetworkFiles, 'write' | 'name'>
  readonly hooks: Pick<ContainerHooks, 'hasBegunSteps' | 'keep'>
  readonly logOptions: Pick<TaskLogOptions, 'shouldTry' | 'ofJsonFile' | 'drop'>
  /** the Docker socket for the task's container; undefined: the engine's own, or none */
  readonly socketOf: (task: Task, spec: ContainerSpec) => Promise<SocketSource | undefined>
}

/** From this API version on, one request can create a container with several networks. */
const SEVERAL_NETWORKS_API = '1.44'

export class ContainerMaker {
  readonly #options: ContainerMakerOptions
  readonly #engine: EngineClient
  #info: Promise<EngineInfo> | undefined

  constructor(options: ContainerMakerOptions) {
    this.#options = options
    this.#engine = options.engine
  }

  /** Creates the container with its files and networks, or returns the existing one of this task. */
  async make(
    resolved: ResolvedTask,
    expanded: ContainerSpec,
    networks: ContainerNetworks | undefined,
  ): Promise<ObservedContainer> {
    const { task } = resolved
    const { requests, tracker, hooks, logOptions } = this.#options
    await requirePlainVolumes(this.#engine, task, expanded)
    await requireSameVolumes(this.#engine, task, expanded)
    const spec = await withNamedVolumes(this.#engine, task, expanded)
    const hasBegunSteps = resolved.isFetched && (await hooks.hasBegunSteps(task.id))
    if (hasBegunSteps && (await hasAnonymousVolume(this.#engine, spec)))
      throw taskFailed('the container was removed, and with it the anonymous volumes that pre_start has filled')
    const { options: common, laterEndpoints } = await this.#writeFiles(resolved, spec, networks, true)
    const options: ContainerBodyOptions = {
      ...common,
      triesLogOptions: await logOptions.shouldTry(task, spec),
      engineLogOptions: await logOptions.ofJsonFile(await this.#infoNow(), spec.Image ?? ''),
    }
    const body = await withExposedPorts(containerBody(resolved, options), resolved, async () => {
      const image = await this.#engine
        .docker()
        .getImage(spec.Image ?? '')
        .inspect()
        .catch(unlessGone)
      return image?.Config?.ExposedPorts
    })
    if (taskHookLabel(task.serviceLabels)) await hooks.keep(task.id, hookPlan(resolved, options, laterEndpoints))
    const containerId = await requests.create(task, body).catch((error: unknown) => {
      if (!options.triesLogOptions || !isEngineError(error)) throw error
      logOptions.drop(task.id, error)
      return this.make(resolved, expanded, networks)
    })
    if (typeof containerId !== 'string') return containerId
    await requests.connect(containerId, laterEndpoints)
    await this.#nameHost(task.id, spec, networks, containerId)
    return tracker.created(task.id, containerId)
  }

  /**
   * Writes the files of an existing container again, before it is resumed.
   * @param isNew whether the task's folders are lost, as after a boot
   */
  async rewriteFiles(
    resolved: ResolvedTask,
    spec: ContainerSpec,
    networks: ContainerNetworks | undefined,
    { containerId, isNew }: { readonly containerId: string; readonly isNew: boolean },
  ): Promise<void> {
    const { task } = resolved
    const { options, laterEndpoints } = await this.#writeFiles(resolved, spec, networks, isNew)
    if (taskHookLabel(task.serviceLabels))
      await this.#options.hooks.keep(task.id, hookPlan(resolved, options, laterEndpoints))
    await this.#nameHost(task.id, spec, networks, containerId)
  }

  /** Call this after each connection to the engine, which may have restarted with other settings. */
  forgetEngine(): void {
    this.#info = undefined
  }

  #infoNow(): Promise<EngineInfo> {
    this.#info ??= this.#engine.docker().info()
    this.#info.catch(() => {
      this.#info = undefined
    })
    return this.#info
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
    const { files: taskFiles, networkFiles, socketOf, proxies } = this.#options
    const info = await this.#infoNow()
    const security = engineSecurity(info)
    const files = [...(await taskFiles.write(resolved, spec, security))]
    if (task.httpRole === 'proxy' && isNew) files.push(...(await proxies.mounts(task.id, spec.Image ?? '', security)))
    const dockerSocket = await socketOf(task, spec)
    const several = compareVersions(await this.#engine.apiVersion(), SEVERAL_NETWORKS_API) >= 0
    const all = networks ? (several ? networks.endpoints : withSiblings(networks)) : []
    const atOnce = several ? all : all.slice(0, 1)
    const options: ContainerBodyOptions = {
      spec,
      secretVariables: secretVariables(resolved, spec),
      files: [...files, ...(networks ? await networkFiles.write(task.id, spec, networks, security) : [])],
      needsLabels: security.needsLabels,
      lacksCreateMountpoint: compareVersions(await this.#engine.apiVersion(), CREATE_MOUNTPOINT_API) < 0,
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

  /** Without a host name in its spec, a container is named after its id. That is known only now, after its hosts file was written. */
  async #nameHost(
    taskId: string,
    spec: ContainerSpec,
    networks: ContainerNetworks | undefined,
    containerId: string,
  ): Promise<void> {
    if (!spec.Hostname && networks?.nameServer !== undefined)
      await this.#options.networkFiles.name(taskId, spec, networks, containerId.slice(0, HOSTNAME_LENGTH))
  }
}
