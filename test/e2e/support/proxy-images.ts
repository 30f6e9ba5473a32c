// Variants of `haproxy:lab` for tests of a change of the proxy's image.

import type { LabHost } from '../../../lab/lab-host.ts'
import { must } from '../../../lab/run.ts'
import type { Web } from './web.ts'

export function engineDoes(host: LabHost, ...args: readonly string[]): Promise<string> {
  return must(['docker', '-H', `unix://${host.paths.engineSocket}`, ...args], { timeoutMs: 120_000 })
}

/** Gives the host an image whose HAProxy ends with an error after a few seconds. */
export async function addBrokenHaproxy(web: Web, host: LabHost, name: string): Promise<void> {
  const program = web.file('broken-haproxy', '#!/bin/sh\nsleep 3\nexit 1\n')
  await must(['chmod', '755', program])
  await engineDoes(host, 'create', '--pull=never', '--name', 'draft', 'haproxy:lab')
  await engineDoes(host, 'cp', program, 'draft:/usr/local/sbin/haproxy')
  await engineDoes(host, 'commit', 'draft', name)
  await engineDoes(host, 'rm', 'draft')
}
