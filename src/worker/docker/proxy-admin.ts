// Administers the containers of the HTTP proxy on this node: finds the access log, and opens the way to the routing table, to Caddy's admin
// API (caddy-admin.ts) and to the socket that checks passwords.

import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type ObservedContainer, type ProxyAccess, taskFailed } from '../executor.ts'
import { LOG_FOLDER } from '../caddy/caddy-access-log.ts'
import { delayConnections } from '../caddy/delay-connections.ts'
import { PasswordSockets } from '../proxy/password-sockets.ts'
import { goVersion, loadConfig, loadedId, probe, proxyFolderOf } from '../caddy/caddy-admin.ts'
import { TASK_ID_LABEL } from './container-body.ts'
import type { EngineClient } from './engine-client.ts'
import type { InspectedContainer } from './observed.ts'
import { TableFolder } from '../proxy/table-folder.ts'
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

  async accessLogFolder({ containerId }: ObservedContainer): Promise<string | undefined> {
    return (await this.#inspect(containerId)).Mounts?.find(({ Destination }) => Destination === LOG_FOLDER)?.Source
  }

  access(taskId: string): ProxyAccess {
    const { files, clock } = this.#options
    return {
      folder: new TableFolder(files, taskId, clock),
      load: (config, signal) => this.#reload(taskId, config, signal),
      probe: (request, signal) => probe(files, taskId, request, signal),
      goVersion: (signal) => goVersion(files, taskId, signal),
      loadedId: async (signal) => {
        // The password socket closes with the swarmd process, while the proxy runs on. Each new process calls `loadedId` first, so it
        // opens the socket here. If only the container's start opened it, no password could be checked after a restart of swarmd.
        await this.#passwords.open(taskId, proxyFolderOf(files, taskId), async () => {
          const { MountLabel: file, ProcessLabel: socket } = await this.#inspectRunning(taskId)
          return { file, socket }
        })
        return loadedId(files, taskId, signal)
      },
    }
  }

  /** Call this when a task's container was removed. */
  forget(taskId: string): void {
    this.#passwords.close(taskId)
  }

  async #inspectRunning(taskId: string): Promise<InspectedContainer> {
    const query = { filters: { label: [`${TASK_ID_LABEL}=${taskId}`] } }
    const [container] = await this.#options.engine.docker().listContainers(query)
    if (!container) throw taskFailed('the container has ended')
    return this.#inspect(container.Id)
  }

  async #reload(taskId: string, config: string, signal: AbortSignal): Promise<void> {
    const { files, clock, log } = this.#options
    const { SandboxKey: sandbox = '' } = (await this.#inspectRunning(taskId)).NetworkSettings
    return delayConnections({ clock, log, sandbox, signal }, () => loadConfig(files, taskId, config, signal))
  }

  #inspect(containerId: string): Promise<InspectedContainer> {
    return this.#options.engine.docker().getContainer(containerId).inspect()
  }
}
