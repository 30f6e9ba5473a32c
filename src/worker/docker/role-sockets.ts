// Gives each task of a service with an RBAC role its own Docker socket, so that the API can identify the caller.

import { execFile } from 'node:child_process'
import { mkdir, readdir, readFile, realpath, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { bypassText, otherHostPaths, overlaps } from '../../api/mounts/socket-checks.ts'
import type { Task } from '../../api/objects.ts'
import type { Identity } from '../../api/rbac/caller.ts'
import type { ContainerSpec } from '../../api/spec.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { taskFailed } from '../executor.ts'
import type { SocketSource } from './container-body.ts'
import { TaskSocket } from './task-socket.ts'

const run = promisify(execFile)

/** This file says which service a socket belongs to, so that a restarted swarmd can serve the socket before any manager has answered. */
const SERVICE_FILE = 'service.json'

type Service = Pick<Task, 'serviceId' | 'serviceName'>

interface Served {
  readonly socket: TaskSocket
  stop?: () => void
}

export interface RoleSocketsOptions {
  /** directory for runtime state; the engine must see it at the same path */
  readonly execRoot: string
  /** the unix sockets of the engine and of swarmd, on which every client is an admin */
  readonly adminSockets: readonly string[]
  /** Serves the Docker API on a unix socket that every user may open. @returns a function that stops it */
  readonly listen: (path: string, identity: Identity) => Promise<() => void>
  readonly log: Log
}

export class RoleSockets {
  readonly #options: RoleSocketsOptions
  readonly #root: string
  readonly #served = new Map<string, Served>()

  constructor(options: RoleSocketsOptions) {
    this.#options = options
    this.#root = join(options.execRoot, 'role-sockets')
  }

  /**
   * Creates the task's socket, and returns the source for its bind mount.
   * @param spec the container's spec with expanded templates
   * @throws {CodedError} TASK_FAILED if another mount would expose a socket that bypasses the role
   */
  async source({ id, serviceId, serviceName }: Task, spec: ContainerSpec): Promise<SocketSource> {
    await this.#refuseBypass(spec)
    // The socket is open to every user in the container, so this directory must keep the node's other users out.
    await mkdir(this.#root, { recursive: true, mode: 0o700 })
    await mkdir(join(this.#root, id), { recursive: true })
    const service: Service = { serviceId, serviceName }
    await writeFile(join(this.#root, id, SERVICE_FILE), JSON.stringify(service))
    return this.#socketOf(id, service).source()
  }

  /** Call this at the start of swarmd: gives containers from before the restart a working socket again. */
  async renew(): Promise<void> {
    for (const taskId of await this.#taskIds()) {
      try {
        const service = JSON.parse(await readFile(join(this.#root, taskId, SERVICE_FILE), 'utf8')) as Service
        await this.#socketOf(taskId, service).renew()
      } catch (error) {
        this.#options.log.warn({ taskId, reason: errorMessage(error) }, 'could not restore the Docker socket of a task')
      }
    }
  }

  async sweep(exists: (taskId: string) => boolean): Promise<void> {
    for (const taskId of await this.#taskIds()) if (!exists(taskId)) await this.#remove(taskId)
  }

  async remove(taskId: string): Promise<void> {
    if (this.#served.has(taskId)) await this.#remove(taskId)
  }

  async #remove(taskId: string): Promise<void> {
    this.#served.get(taskId)?.stop?.()
    this.#served.delete(taskId)
    const directory = join(this.#root, taskId)
    // `umount` may fail: the directory is not a mount point if creating the shared mount has failed.
    await run('umount', ['--lazy', directory]).catch(() => {})
    await rm(directory, { recursive: true, force: true }).catch((error: unknown) =>
      this.#options.log.warn({ taskId, reason: errorMessage(error) }, 'could not remove the Docker socket of a task'),
    )
  }

  #taskIds(): Promise<readonly string[]> {
    return readdir(this.#root).catch(() => [])
  }

  #socketOf(taskId: string, { serviceId, serviceName }: Service): TaskSocket {
    const { listen, log } = this.#options
    const served: Served = this.#served.get(taskId) ?? {
      socket: new TaskSocket({
        directory: join(this.#root, taskId),
        listen: async (path) => {
          served.stop = await listen(path, { kind: 'service', name: serviceName, serviceId })
        },
        log,
      }),
    }
    this.#served.set(taskId, served)
    return served.socket
  }

  /**
   * Refuses mounts through which the container could reach a socket with more rights than its role. The managers have checked the usual
   * paths, but only the node knows its symbolic links and the paths of its sockets.
   */
  async #refuseBypass({ Mounts = [] }: ContainerSpec): Promise<void> {
    const resolved = (path: string): Promise<string> => realpath(path).catch(() => path)
    const guarded = await Promise.all([this.#options.execRoot, ...this.#options.adminSockets].map(resolved))
    for (const path of otherHostPaths(Mounts)) {
      const real = await resolved(path)
      if (guarded.some((place) => overlaps(real, place))) throw taskFailed(bypassText(path))
    }
  }
}
