// What the worker needs of the program in a proxy's container.

import type { ContainerSpec } from '../../api/spec.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { ProxyDriver } from '../proxy-driver.ts'

/** Folders of this machine, in memory, that belong to one proxy's task. */
export interface ProxyFolders {
  /** only for the worker; it holds the other two */
  readonly own: string
  /** The container writes here, at PROXY_FOLDER, so the worker trusts nothing in it. */
  readonly sockets: string
  /** The container reads here, at TABLE_FOLDER. */
  readonly table: string
}

export const TABLE_FOLDER = '/run/swarmctl-table'

export interface ProxyContainer {
  readonly folders: ProxyFolders
  /** Returns the path of the container's network namespace. */
  readonly sandbox: () => Promise<string>
  readonly clock: Clock
  readonly log: Log
}

export interface ProxyProgram {
  /** The folder of the access log in the container. An anonymous volume is mounted there. */
  readonly logFolder: string
  /** Adds what the program needs to run. */
  containerSpec(spec: ContainerSpec): ContainerSpec
  /** Writes the files with which the program starts, without any route. The folders exist, and belong to the container's root. */
  prepare(folders: ProxyFolders, clock: Clock): Promise<void>
  driver(container: ProxyContainer): ProxyDriver
}
