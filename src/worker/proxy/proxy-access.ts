// The worker's way to one proxy, whichever program it runs.

import { chown, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Clock } from '../../lib/time/clock.ts'
import type { ProxyAccess, ProxyDriver } from '../proxy-driver.ts'
import { PROBE_SOCKET } from './probe.ts'
import type { ProxyContainer, ProxyFolders, ProxyProgram } from './proxy-program.ts'
import { exchange } from './proxy-sockets.ts'

/** @param own the folder of the task's files */
export function proxyFolders(own: string): ProxyFolders {
  return { own, sockets: join(own, 'proxy'), table: join(own, 'table') }
}

/** Writes the files with which a proxy starts. */
export async function prepareProxy(
  program: ProxyProgram,
  folders: ProxyFolders,
  { rootUid, rootGid }: { readonly rootUid: number; readonly rootGid: number },
  clock: Clock,
): Promise<void> {
  for (const folder of [folders.sockets, folders.table]) {
    await mkdir(folder, { recursive: true, mode: 0o700 })
    await chown(folder, rootUid, rootGid)
  }
  await program.prepare(folders, clock)
}

/** @param connect finds the container's program, and opens what that needs of the worker; it is called until it succeeds */
export function proxyAccess(container: ProxyContainer, connect: () => Promise<ProxyProgram>): ProxyAccess {
  let known: ProxyDriver | undefined
  const driver = async (): Promise<ProxyDriver> => {
    known ??= (await connect()).driver(container)
    return known
  }
  return {
    apply: async (sites, frame, signal) => (await driver()).apply(sites, frame, signal),
    version: async (signal) => (await driver()).version(signal),
    probe: async ({ host, path }, signal) =>
      (await exchange(join(container.folders.sockets, PROBE_SOCKET), { method: 'GET', host, path }, signal)).status,
  }
}
