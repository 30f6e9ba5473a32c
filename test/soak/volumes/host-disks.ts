// Gives each host of a lab a disk of its own at one path, because the hosts otherwise share the machine's files.

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { LabHost } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'

export class HostDisks {
  /** where each host has its disk */
  readonly srv: string
  readonly #root: string

  constructor(t: { teardown(handler: () => void): void }) {
    this.#root = mkdtempSync(join(projectRoot, '.build/host-disks-'))
    this.srv = join(this.#root, 'srv')
    mkdirSync(this.srv)
    t.teardown(() => rmSync(this.#root, { recursive: true }))
  }

  /** A host loses the mount with its power. */
  async mount(host: LabHost): Promise<void> {
    mkdirSync(this.of(host), { recursive: true })
    await host.exec(['mount', '--bind', this.of(host), this.srv])
  }

  /** Where the machine has a path below the host's `srv`, also while the host is off. */
  of(host: LabHost, path = ''): string {
    return join(this.#root, host.name, path)
  }
}
