// Finds the addresses that replace `host-gateway` in a container's hosts file. By default, they are the gateway addresses of the default
// bridge. The engine's configuration can set others, which its API does not show: they appear only in the hosts file that the engine writes
// when it starts a container.

import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { formatAddress, parseCidr } from '../../lib/ip/cidr.ts'
import { unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

const HOST_GATEWAY = 'host-gateway'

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
