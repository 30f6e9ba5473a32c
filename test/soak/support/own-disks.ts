// The hosts of a lab share the machine's files. This gives each one its own disk at one path, as real servers have at /srv.

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { ComposeInstallation } from '../../e2e/support/compose-installation.ts'

export interface OwnDisks {
  /** where each host has its disk */
  readonly srv: string
  /** A user in the folder `path` of that host's disk, which gets these files. */
  checkout(t: Test, path: string, files: Readonly<Record<string, string>>, host?: LabHost): ComposeInstallation
}

/** @param hosts the first is the manager */
export async function ownDisks(t: Pick<Test, 'teardown'>, hosts: readonly LabHost[]): Promise<OwnDisks> {
  const root = mkdtempSync(join(projectRoot, '.build/own-disks-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  const [srv, manager] = [join(root, 'srv'), hosts[0]!]
  mkdirSync(srv)
  for (const host of hosts) {
    mkdirSync(join(root, host.name))
    await host.exec(['mount', '--bind', join(root, host.name), srv])
  }
  return {
    srv,
    checkout: (test, path, files, host = manager) => {
      const project = new ComposeInstallation(test, '', host, manager)
      project.folder = join(root, host.name, path)
      project.write(files)
      project.folder = join(srv, path)
      return project
    },
  }
}
