// Makes `docker exec` fail if its output was cut off. The raw stream of an exec cannot report that it broke. The docker CLI then asks for
// the exit code, and would read a command that still runs as one that exited with 0. So swarmd fails that request.

import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { RecentMap } from '../../../lib/collections/recent-map.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import type { AuthorizedRequest } from '../http/authorized-request.ts'

/** Maximum number of broken execs to remember. It only has to cover one outage, because a client asks for the exit code at once. */
const BROKEN_KEPT = 1024
const EXEC_ID = /^[0-9a-f]{64}$/

export class BrokenExecs {
  readonly #broken = new RecentMap<string, boolean>(BROKEN_KEPT)
  readonly #folder: string | undefined
  #isClosed = false

  /** @param folder gets a file for each open stream, because a slow client may ask for the exit code only after swarmd has restarted */
  constructor(folder: string | undefined) {
    this.#folder = folder
    if (folder === undefined) return
    for (const id of existsSync(folder) ? readdirSync(folder) : []) this.#broken.set(id, true)
    rmSync(folder, { recursive: true, force: true })
    mkdirSync(folder, { recursive: true, mode: 0o700 })
  }

  /** Notes if an exec's stream breaks. Call this with each request that takes over its connection. */
  watch({ name, id }: AuthorizedRequest, client: Duplex): void {
    if (name.path !== '/exec/{id}/start') return
    client.on('error', (error) => {
      if (errorCode(error) === 'OUTPUT_LOST') this.#broken.set(id, true)
    })
    if (this.#folder === undefined || !EXEC_ID.test(id) || client.destroyed) return
    const path = join(this.#folder, id)
    // A write error is ignored, because the exec also works without the file.
    const written = writeFile(path, '').catch(() => {})
    client.once('close', () => {
      if (!this.#isClosed) written.then(() => rm(path, { force: true })).catch(() => {})
    })
  }

  /** Call this before swarmd drops its connections, so that the files of the open execs stay for the next start. */
  close(): void {
    this.#isClosed = true
  }

  /** Throws OUTPUT_LOST if the request asks for a broken exec's exit code. Only the first such request fails, so clients can wait on. */
  refuseExitCode({ name, id }: AuthorizedRequest): void {
    if (name.path !== '/exec/{id}/json' || !this.#broken.get(id)) return
    this.#broken.set(id, false)
    throw outputLost()
  }
}

export function outputLost(): CodedError {
  return new CodedError(
    'OUTPUT_LOST',
    'the connection to the node was lost while the command ran: its output is incomplete, and it may still be running',
  )
}
