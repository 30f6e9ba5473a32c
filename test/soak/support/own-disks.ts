// Compose projects on hosts that each have a disk of their own.

import { join } from 'node:path'
import type { Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { ComposeInstallation } from '../../e2e/support/compose-installation.ts'
import { HostDisks } from '../volumes/host-disks.ts'

export interface OwnDisks {
  /** where each host has its disk */
  readonly srv: string
  /** A user in the folder `path` of that host's disk, which gets these files. */
  checkout(t: Test, path: string, files: Readonly<Record<string, string>>, host?: LabHost): ComposeInstallation
}

/** @param hosts the first is the manager */
export async function ownDisks(t: Pick<Test, 'teardown'>, hosts: readonly LabHost[]): Promise<OwnDisks> {
  const [disks, manager] = [new HostDisks(t), hosts[0]!]
  for (const host of hosts) await disks.mount(host)
  return {
    srv: disks.srv,
    checkout: (test, path, files, host = manager) => {
      const project = new ComposeInstallation(test, '', host, manager)
      project.folder = disks.of(host, path)
      project.write(files)
      project.folder = join(disks.srv, path)
      return project
    },
  }
}
