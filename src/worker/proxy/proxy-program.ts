// What the worker needs of the program in a proxy's container.

import type { ProxySettings } from '../../api/http/proxy-settings.ts'
import type { Site } from '../../api/http/site.ts'
import type { ContainerSpec, ProxyReport } from '../../api/spec.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'

/** The parts of a proxy's configuration that belong to no site: the thumbprint of the ACME account's key, and the proxy's settings. */
export interface Frame {
  readonly thumbprint: string
  readonly settings: ProxySettings
}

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

export type ProxyVersion = Pick<ProxyReport, 'HAProxy' | 'GoVersion'>

/** Drives one running proxy. A new swarmd makes a new driver for a proxy that an earlier one has loaded. */
export interface ProxyDriver {
  /**
   * Makes the proxy serve these sites. Calls must not overlap.
   * @returns what the proxy has refused while it serves the rest, as text for users
   * @throws {CodedError} PROXY_REFUSED with the program's reason; any other error while it does not answer
   */
  apply(sites: readonly Site[], frame: Frame, signal: AbortSignal): Promise<string | undefined>
  version(signal: AbortSignal): Promise<ProxyVersion>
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
