// Creates the data plane's network namespace, restores its name if somebody deleted it, and lists the containers' links in it.

import { existsSync } from 'node:fs'
import { type FileHandle, open, unlink, writeFile } from 'node:fs/promises'
import { unlessMissing } from '../../lib/errors.ts'
import { BRIDGE_PORT_PREFIX, type DataPlaneConfig, namespacePath } from '../records/data-plane-config.ts'
import { type Commands, hostCommand, succeed } from './commands.ts'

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

/** Returns the names of the containers' bridge ports; empty after a reboot. */
export async function containerLinks(config: DataPlaneConfig): Promise<readonly string[]> {
  const path = namespacePath(config)
  if (!existsSync(path)) return []
  const { stdout } = await hostCommand(path)(['ip', '-br', 'link', 'show', 'type', 'veth'])
  return (stdout.match(/^[^\s@]+/gm) ?? []).filter((name) => name.startsWith(BRIDGE_PORT_PREFIX))
}
