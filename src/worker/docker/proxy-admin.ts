// Administers the containers of the HTTP proxy on this node: chooses the program by the image, provides its folders, finds the access
// log, and opens the socket that checks passwords.

import { PROXY_FOLDER } from '../../api/http/site.ts'
import type { ContainerSpec } from '../../api/spec.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { CADDY } from '../caddy/caddy.ts'
import { type ObservedContainer, taskFailed } from '../executor.ts'
import { HAPROXY } from '../haproxy/haproxy.ts'
import { PasswordSockets } from '../proxy/password-sockets.ts'
import { prepareProxy, proxyAccess, proxyFolders } from '../proxy/proxy-access.ts'
import { type ProxyProgram, TABLE_FOLDER } from '../proxy/proxy-program.ts'
import type { ProxyAccess } from '../proxy-driver.ts'
import { type FileMount, TASK_ID_LABEL } from './container-body.ts'
import type { EngineSecurity } from './describe-engine.ts'
import type { EngineClient } from './engine-client.ts'
import type { InspectedContainer } from './observed.ts'
import type { TaskFiles } from './task-files.ts'

export interface ProxyAdminOptions {
  readonly engine: EngineClient
  readonly files: TaskFiles
  readonly clock: Clock
  readonly log: Log
}

export class ProxyAdmin {
  readonly #options: ProxyAdminOptions
  readonly #passwords = new PasswordSockets()

  constructor(options: ProxyAdminOptions) {
    this.#options = options
  }

  /** The spec of a proxy's container, whose image the engine has. `mounts` provides the mount at PROXY_FOLDER. */
  async containerSpec(spec: ContainerSpec): Promise<ContainerSpec> {
    const program = await this.#programOf(spec.Image ?? '')
    const { logFolder } = program
    const own = (spec.Mounts ?? []).filter(({ Target }) => Target !== PROXY_FOLDER && Target !== logFolder)
    return program.containerSpec({ ...spec, Mounts: [...own, { Type: 'volume', Target: logFolder }] })
  }

  /** Writes the files with which the program of this image starts. */
  async mounts(taskId: string, image: string, security: EngineSecurity): Promise<readonly FileMount[]> {
    const folders = proxyFolders(await this.#options.files.folderOf(taskId))
    await prepareProxy(await this.#programOf(image), folders, security, this.#options.clock)
    return [
      { source: folders.sockets, target: PROXY_FOLDER, isWritable: true },
      { source: folders.table, target: TABLE_FOLDER },
    ]
  }

  async accessLogFolder({ containerId }: ObservedContainer): Promise<string | undefined> {
    const container = await this.#inspect(containerId)
    return logMountOf(container, programIn(container))
  }

  access(taskId: string): ProxyAccess {
    const { files, clock, log } = this.#options
    const folders = proxyFolders(files.pathOf(taskId, ''))
    const sandbox = async (): Promise<string> => (await this.#inspectRunning(taskId)).NetworkSettings.SandboxKey ?? ''
    return proxyAccess({ folders, sandbox, clock, log }, async () => {
      const container = await this.#inspectRunning(taskId)
      const { MountLabel: file, ProcessLabel: socket } = container
      // The password socket closes with the swarmd process, while the proxy runs on. So each process opens it, not the container's start.
      await this.#passwords.open(taskId, folders.sockets, async () => ({ file, socket }))
      return programIn(container)
    })
  }

  /** Call this when a task's container was removed. */
  forget(taskId: string): void {
    this.#passwords.close(taskId)
  }

  /** An image's name may say anything. Any image could be named while the proxy was Caddy, so one that says nothing is a Caddy. */
  async #programOf(image: string): Promise<ProxyProgram> {
    const { Config } = await this.#options.engine.docker().getImage(image).inspect()
    return /haproxy/i.test([Config?.Entrypoint, Config?.Cmd, Config?.Env].join()) ? HAPROXY : CADDY
  }

  async #inspectRunning(taskId: string): Promise<InspectedContainer> {
    const query = { filters: { label: [`${TASK_ID_LABEL}=${taskId}`] } }
    const [container] = await this.#options.engine.docker().listContainers(query)
    if (!container) throw taskFailed('the container has ended')
    return this.#inspect(container.Id)
  }

  #inspect(containerId: string): Promise<InspectedContainer> {
    return this.#options.engine.docker().getContainer(containerId).inspect()
  }
}

/** The engine may have lost the image of a container that still runs, so the container's own mounts tell. */
function programIn(container: InspectedContainer): ProxyProgram {
  return logMountOf(container, HAPROXY) === undefined ? CADDY : HAPROXY
}

function logMountOf({ Mounts }: InspectedContainer, { logFolder }: ProxyProgram): string | undefined {
  return Mounts?.find(({ Destination }) => Destination === logFolder)?.Source
}
