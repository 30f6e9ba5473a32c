// Writes a task's /etc/hosts as a file on this machine, which is bound into its container.

import { appendFile, chown, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { ContainerSpec } from '../../api/spec.ts'
import { packedTargetOf } from '../../api/stacks/project-files.ts'
import { formatAddress, parseCidr } from '../../lib/ip/cidr.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { extraHosts, type FileMount } from './container-body.ts'
import type { EngineSecurity } from './describe-engine.ts'
import { unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import type { RoutedEndpoint } from './ingress-replies.ts'
import type { TaskFiles } from './task-files.ts'
import { type ContainerNetworks, hostsFile, ownAddresses, ownNameLines } from './task-networks.ts'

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
    const files = [...(spec.Configs ?? []), ...(spec.Secrets ?? [])].map(
      (one) => packedTargetOf(one)?.path ?? one.File?.Name,
    )
    if ([...files, ...(spec.Mounts ?? []).map(({ Target }) => Target)].includes(HOSTS)) return []
    const source = await this.name(taskId, spec, networks, spec.Hostname ?? '')
    await chown(source, rootUid, rootGid)
    return [{ source, target: HOSTS, isWritable: !spec.ReadOnly }]
  }

  /** Writes the hosts file with the container's host name. @returns the file's path */
  async name(taskId: string, spec: ContainerSpec, networks: ContainerNetworks, hostname: string): Promise<string> {
    const extra = extraHosts(spec.Hosts ?? []) ?? []
    const addresses = hostname === '' ? [] : ownAddresses(networks)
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
    const addresses = late.networks
      .toSorted(compareText)
      .flatMap((name) => [endpoints[name]?.IPAddress, endpoints[name]?.GlobalIPv6Address])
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

const HOST_GATEWAY = 'host-gateway'

/**
 * Finds the addresses that replace `host-gateway` in a container's hosts file. By default, they are the gateway addresses of the default
 * bridge. The engine's configuration can set others, which its API does not show: they appear only in the hosts file that the engine writes
 * when it starts a container.
 */
export class HostGateway {
  readonly #engine: EngineClient
  #told: readonly string[] | undefined

  constructor(engine: EngineClient) {
    this.#engine = engine
  }

  /**
   * The addresses for `host-gateway`: those that the engine last wrote into a hosts file, or else the gateways of its default bridge. If
   * the list is empty, the engine refuses to start containers that use `host-gateway`.
   */
  async addresses(): Promise<readonly string[]> {
    if (this.#told) return this.#told
    // The engine has no default bridge if dockerd runs with --bridge=none.
    const bridge = await this.#engine.docker().getNetwork('bridge').inspect().catch(unlessGone)
    // Some engines list the gateway only after a restart. Until then, use the first address of the subnet.
    return (bridge?.IPAM?.Config ?? []).flatMap(({ Subnet = '', Gateway }) => Gateway || firstAddress(Subnet) || [])
  }

  /**
   * The addresses that the engine has used for `host-gateway` in a started container; undefined if they cannot be read from its files.
   * @param extra the container's extra hosts, each as `name:address`
   */
  async given(containerId: string, extra: readonly string[]): Promise<readonly string[] | undefined> {
    const { HostnamePath } = await this.#engine.docker().getContainer(containerId).inspect()
    // `HostsPath` names our own hosts file, since that is mounted in the container. The engine still writes its hosts file, beside the
    // hostname file.
    const hosts = await readFile(join(dirname(HostnamePath), 'hosts'), 'utf8').catch(() => '')
    const addresses = gatewayIn(hosts, extra)
    if (addresses.length === 0) return undefined
    this.#told = addresses
    return addresses
  }
}

function firstAddress(subnet: string): string | undefined {
  const cidr = parseCidr(subnet)
  return cidr && formatAddress({ family: cidr.family, value: cidr.base + 1n })
}

export function asksForGateway(extra: readonly string[]): boolean {
  return extra.some((entry) => entry.endsWith(`:${HOST_GATEWAY}`))
}

/** Replaces each `name:host-gateway` by `name:address`, once for each address. */
export function withGateway(extra: readonly string[], addresses: readonly string[]): readonly string[] {
  return extra.flatMap((entry) => {
    const [name = ''] = entry.split(':', 1)
    return entry === `${name}:${HOST_GATEWAY}` ? addresses.map((address) => `${name}:${address}`) : [entry]
  })
}

/** Finds the gateway's addresses in the hosts file that the engine wrote for a container with these extra hosts. */
export function gatewayIn(hosts: string, extra: readonly string[]): readonly string[] {
  const name = extra.find((entry) => entry.endsWith(`:${HOST_GATEWAY}`))?.split(':', 1)[0]
  if (name === undefined) return []
  const own = new Set(
    extra.filter((entry) => entry.startsWith(`${name}:`)).map((entry) => entry.slice(name.length + 1)),
  )
  const found = hosts.split('\n').flatMap((line) => {
    const [address = '', ...names] = line.trim().split(/\s+/)
    return names.includes(name) && !own.has(address) ? [address] : []
  })
  return [...new Set(found)]
}
