// Creates the data plane's network namespace, and restores its name if somebody deleted it.

import { type FileHandle, open, unlink, writeFile } from 'node:fs/promises'
import { unlessMissing } from '../../lib/errors.ts'
import { type Commands, succeed } from './commands.ts'

export class DataPlaneNamespace {
  readonly #commands: Commands
  readonly #name: string
  /** The namespace's open file. It keeps the namespace and its links alive, even if somebody deletes the namespace's name. */
  #handle: FileHandle | undefined

  constructor(commands: Commands, name: string) {
    this.#commands = commands
    this.#name = name
  }

  /**
   * Creates the namespace if it is missing. If only its name is missing, restores the name. Returns
   * whether anything was missing.
   */
  async ensure(): Promise<boolean> {
    const path = this.#commands.dataPlanePath
    if (await this.#alive()) {
      this.#handle ??= await open(path)
      return false
    }
    // a name that no longer leads to a namespace is an ordinary file, which must be deleted first
    await unlink(path).catch(unlessMissing)
    if (this.#handle) {
      await writeFile(path, '')
      const source = `/proc/${process.pid}/fd/${this.#handle.fd}`
      const result = await this.#commands.host('mount', ['--no-canonicalize', '--bind', source, path])
      if (result.status === 0 && (await this.#alive())) return true
      await unlink(path)
      await this.close()
    }
    succeed(
      await this.#commands.host('ip', ['netns', 'add', this.#name]),
      "cannot create the data plane's network namespace",
    )
    this.#handle = await open(path)
    return true
  }

  async close(): Promise<void> {
    await this.#handle?.close()
    this.#handle = undefined
  }

  async #alive(): Promise<boolean> {
    return (await this.#commands.dataPlane('ip', ['link', 'show', 'lo'])).status === 0
  }
}
