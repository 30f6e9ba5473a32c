// Gives containers that bind /var/run/docker.sock the socket of swarmd instead of the engine's. A normal bind mount would break when swarmd
// restarts, because it keeps showing the old socket. So containers get a slave mount of a shared mount point: the next swarmd mounts its
// new socket there, which then appears in the containers too.

import { execFile } from 'node:child_process'
import { link, mkdir, readdir, readFile, realpath, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { SocketSource } from './container-body.ts'

const run = promisify(execFile)

/** Index of the mount point among the fields of a line in /proc/self/mountinfo. */
const MOUNT_POINT_FIELD = 4

export interface TaskSocketOptions {
  /** a directory used only for this socket; the engine must see it at the same path */
  readonly directory: string
  /** Serves the Docker API on a unix socket. */
  readonly listen: (path: string) => Promise<void>
  readonly log: Log
}

export class TaskSocket {
  readonly #options: TaskSocketOptions
  #made: Promise<SocketSource> | undefined

  constructor(options: TaskSocketOptions) {
    this.#options = options
  }

  /** The path that containers bind. The socket is created when the first task needs it. */
  source(): Promise<SocketSource> {
    this.#made ??= this.#make().catch((error: unknown) => {
      this.#made = undefined
      throw error
    })
    return this.#made
  }

  /** Call this at the start of swarmd: gives containers from before the restart a working socket again. */
  async renew(): Promise<void> {
    try {
      if (await isMountPoint(mountPointIn(await this.#directory()))) await this.source()
    } catch (error) {
      this.#options.log.warn(
        { reason: errorMessage(error) },
        'could not restore the Docker socket in containers: restart the tasks that use it',
      )
    }
  }

  async #make(): Promise<SocketSource> {
    const directory = await this.#directory()
    const socket = join(directory, 'listen')
    await this.#options.listen(socket)
    try {
      const path = mountPointIn(directory)
      if (!(await isMountPoint(path))) {
        // Make the directory a private mount first. Otherwise the mount point in it would share its mounts with the
        // surrounding file system, and every later mount would appear twice.
        await run('mount', ['--bind', directory, directory])
        await run('mount', ['--make-private', directory])
        await writeFile(path, '', { flag: 'a' })
        await run('mount', ['--bind', path, path])
        await run('mount', ['--make-shared', path])
      }
      // When swarmd stops, the socket's file is deleted, and nothing can be mounted over a deleted file. So mount a
      // hard link to the socket instead: swarmd does not delete the link.
      const name = join(directory, `socket-${(await readdir(directory)).length}`)
      await link(socket, name)
      await run('mount', ['--bind', name, path])
      return { path, isShared: true }
    } catch (error) {
      this.#options.log.warn(
        { reason: errorMessage(error) },
        'containers will lose the Docker socket when swarmd restarts: could not create a shared mount',
      )
      return { path: socket, isShared: false }
    }
  }

  /** Creates the directory. Returns its path without symbolic links, as /proc/self/mountinfo shows it. */
  async #directory(): Promise<string> {
    const { directory } = this.#options
    await mkdir(directory, { recursive: true, mode: 0o755 })
    return realpath(directory)
  }
}

function mountPointIn(directory: string): string {
  return join(directory, 'docker.sock')
}

async function isMountPoint(path: string): Promise<boolean> {
  const escaped = path.replaceAll('\\', '\\134').replaceAll(' ', '\\040').replaceAll('\t', '\\011')
  const lines = (await readFile('/proc/self/mountinfo', 'utf8')).split('\n')
  return lines.some((line) => line.split(' ')[MOUNT_POINT_FIELD] === escaped)
}
