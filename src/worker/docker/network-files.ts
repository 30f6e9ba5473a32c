// Writes a task's /etc/hosts as a file on this machine, which is bound into its container.

import { appendFile, chown } from 'node:fs/promises'
import { isDeepStrictEqual } from 'node:util'
import type { ContainerSpec } from '../../api/spec.ts'
import { extraHosts, type FileMount } from './container-body.ts'
import type { EngineSecurity } from './engine-security.ts'
import { asksForGateway, type HostGateway, withGateway } from './host-gateway.ts'
import type { RoutedEndpoint } from './ingress-replies.ts'
import type { TaskFiles } from './task-files.ts'
import { type ContainerNetworks, hostsFile, ownNameLines } from './task-networks.ts'

const HOSTS = '/etc/hosts'

/** A task whose hosts file contains gateway addresses that the engine has not confirmed yet. */
interface Unconfirmed {
  readonly extra: readonly string[]
  readonly gateway: readonly string[]
  readonly write: (gateway: readonly string[]) => Promise<string>
}

export class NetworkFiles {
  readonly #files: TaskFiles
  readonly #gateway: HostGateway
  readonly #unconfirmed = new Map<string, Unconfirmed>()
  /** Tasks whose hosts file lacks their own addresses. Until the addresses are added, the name server resolves the task's host name. */
  readonly #late = new Map<string, { readonly networks: readonly string[]; readonly hostname: string }>()

  constructor(files: TaskFiles, gateway: HostGateway) {
    this.#files = files
    this.#gateway = gateway
  }

  /**
   * Writes the hosts file, unless the task mounts its own. If the container's host name is not known yet, call the method `name` later to
   * add it. As in Docker, root in the container may change the file, unless the container's root file system is read-only.
   */
  async write(
    taskId: string,
    spec: ContainerSpec,
    networks: ContainerNetworks,
    { rootUid, rootGid }: Pick<EngineSecurity, 'rootUid' | 'rootGid'>,
  ): Promise<readonly FileMount[]> {
    if (networks.nameServer === undefined) return [] // without an overlay, the engine's own file is right
    const files = [...(spec.Configs ?? []), ...(spec.Secrets ?? [])].map(({ File }) => File?.Name)
    if ([...files, ...(spec.Mounts ?? []).map(({ Target }) => Target)].includes(HOSTS)) return []
    const source = await this.name(taskId, spec, networks, spec.Hostname ?? '')
    await chown(source, rootUid, rootGid)
    return [{ source, target: HOSTS, isWritable: !spec.ReadOnly }]
  }

  /** Writes the hosts file with the container's host name. @returns the file's path */
  async name(taskId: string, spec: ContainerSpec, networks: ContainerNetworks, hostname: string): Promise<string> {
    const extra = extraHosts(spec.Hosts ?? []) ?? []
    const addresses = hostname === '' ? [] : networks.addresses
    if (networks.lateNetworks) this.#late.set(taskId, { networks: networks.lateNetworks, hostname })
    const write = (gateway: readonly string[]) =>
      this.#files.put(taskId, 'hosts', hostsFile(withGateway(extra, gateway), addresses, hostname))
    if (!asksForGateway(extra)) return write([])
    const gateway = await this.#gateway.addresses()
    this.#unconfirmed.set(taskId, { extra, gateway, write })
    return write(gateway)
  }

  /** Call this when the container has started. Corrects its hosts file if the engine uses other gateway addresses. */
  async started(taskId: string, containerId: string): Promise<void> {
    const hosts = this.#unconfirmed.get(taskId)
    if (!hosts) return
    this.#unconfirmed.delete(taskId)
    const gateway = await this.#gateway.given(containerId, hosts.extra)
    if (gateway && !isDeepStrictEqual(gateway, hosts.gateway)) await hosts.write(gateway)
  }

  /**
   * Adds the addresses that the engine chose at the container's start to the hosts file. Call this after `started`. The lines are appended,
   * because the container may have changed the file.
   * @param endpoints the container's endpoints, by network name
   */
  async addOwnAddresses(taskId: string, endpoints: Readonly<Record<string, RoutedEndpoint>>): Promise<void> {
    const late = this.#late.get(taskId)
    if (!late) return
    this.#late.delete(taskId)
    const addresses = late.networks.flatMap((name) => [endpoints[name]?.IPAddress, endpoints[name]?.GlobalIPv6Address])
    const lines = ownNameLines(
      addresses.flatMap((address) => address || []),
      late.hostname,
    )
    await appendFile(this.#files.pathOf(taskId, 'hosts'), lines)
  }

  forget(taskId: string): void {
    this.#late.delete(taskId)
    this.#unconfirmed.delete(taskId)
  }
}
