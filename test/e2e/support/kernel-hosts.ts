// Hosts without engines: network namespaces on their own switch, with namespaces as containers, to test the kernel part of the data
// plane.

import { execFile, execFileSync } from 'node:child_process'
import type { DataPlaneRecord, OverlayNetwork, Peer } from '../../../src/api/networks/data-plane.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { SystemClock } from '../../../src/lib/time/clock.ts'
import type { Drift } from '../../../src/overlay/kernel/entry-keeper.ts'
import { KernelDataPlane, type KernelDataPlaneOptions } from '../../../src/overlay/kernel/kernel-data-plane.ts'
import { type DataPlaneConfig, dataPlaneConfig } from '../../../src/overlay/records/data-plane-config.ts'
import { DesiredStore, type LocalAttachment, type Self } from '../../../src/overlay/records/desired-state.ts'
import { DATA_PATH_PORT, endpoint, INGRESS, localOf, peer } from '../../overlay/support/records.ts'

export function ip(...args: readonly string[]): string {
  return execFileSync('ip', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] })
}

export function inNamespace(namespace: string, ...command: readonly string[]): string {
  return execFileSync('nsenter', [`--net=/run/netns/${namespace}`, ...command], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  })
}

/** Resolves with whether all `count` packets were answered. */
export function pings(namespace: string, address: string, count = 1): Promise<boolean> {
  const args = [
    `--net=/run/netns/${namespace}`,
    'busybox',
    'ping',
    '-i',
    '0.2',
    '-c',
    String(count),
    '-W',
    '2',
    address,
  ]
  return new Promise((resolve) => {
    execFile('nsenter', args, (error, stdout) => resolve(error === null && stdout.includes(' 0% packet loss')))
  })
}

export interface KernelHost {
  readonly number: number
  readonly namespace: string
  readonly address: string
  readonly config: DataPlaneConfig
  readonly self: Self
  readonly peer: Peer
  /** Another start of its data plane. */
  dataPlane(settings?: Partial<KernelDataPlaneOptions>): KernelDataPlane
}

export interface RunningHost {
  readonly host: KernelHost
  readonly dataPlane: KernelDataPlane
  readonly store: DesiredStore
  /** What the data plane repaired by itself. */
  readonly drift: Drift[]
  readonly local: LocalAttachment
  /** namespace of the container */
  readonly container: string
}

/** How the hosts' tunnels reach each other. */
export interface Underlay {
  readonly family: 4 | 6
  readonly port: number
}

export class KernelLab {
  readonly #prefix: string
  readonly #underlay: Underlay
  readonly hosts: readonly KernelHost[]
  readonly #containers: string[] = []
  readonly #dataPlanes: KernelDataPlane[] = []

  constructor(name: string, numbers: readonly number[], underlay: Underlay = { family: 4, port: DATA_PATH_PORT }) {
    this.#underlay = underlay
    this.#prefix = `k${process.pid}${name}`
    const link = `${this.#prefix}-sw`
    ip('netns', 'add', link)
    ip('-n', link, 'link', 'add', 'br0', 'type', 'bridge')
    ip('-n', link, 'link', 'set', 'br0', 'up')
    this.hosts = numbers.map((number, at) => this.#host(number, at, link))
  }

  #host(number: number, at: number, link: string): KernelHost {
    const namespace = `${this.#prefix}-h${number}`
    const { family, port } = this.#underlay
    const address = `${family === 4 ? '10.78.0.' : 'fd78::'}${at + 1}`
    ip('netns', 'add', namespace)
    ip('-n', namespace, 'link', 'set', 'lo', 'up')
    ip('-n', namespace, 'link', 'add', 'eth0', 'type', 'veth', 'peer', 'name', `p${at}`, 'netns', link)
    ip('-n', link, 'link', 'set', `p${at}`, 'master', 'br0', 'up')
    ip('-n', namespace, 'addr', 'add', `${address}/24`, 'dev', 'eth0', ...(family === 6 ? ['nodad'] : []))
    ip('-n', namespace, 'link', 'set', 'eth0', 'up')
    const config = dataPlaneConfig({ dataPathPort: port, namespace: `${namespace}f` })
    const self: Self = { nodeId: `node${number}`, number, address, dataPathPort: port }
    return {
      number,
      namespace,
      address,
      config,
      self,
      peer: peer(number, address, { port }),
      dataPlane: (settings = {}) => this.#dataPlane(config, namespace, settings),
    }
  }

  #dataPlane(config: DataPlaneConfig, namespace: string, settings: Partial<KernelDataPlaneOptions>): KernelDataPlane {
    const hostNamespace = `/run/netns/${namespace}`
    const dataPlane = new KernelDataPlane({
      config,
      log: silentLog,
      clock: new SystemClock(),
      hostNamespace,
      ...settings,
    })
    this.#dataPlanes.push(dataPlane)
    return dataPlane
  }

  /** Moves an end point's link into a container, like an engine. Returns the container's namespace. */
  container(host: KernelHost, device: string, local: LocalAttachment, prefix: number, gateway = ''): string {
    const namespace = `${host.namespace}c${local.addresses[0]}`
    ip('netns', 'add', namespace)
    this.#containers.push(namespace)
    ip('-n', namespace, 'link', 'set', 'lo', 'up')
    inNamespace(namespace, 'sysctl', '-qw', 'net.ipv6.conf.default.disable_ipv6=1')
    ip('-n', host.namespace, 'link', 'set', device, 'netns', namespace, 'name', 'eth0', 'address', local.mac)
    inNamespace(namespace, 'sysctl', '-qw', 'net.ipv6.conf.eth0.disable_ipv6=0')
    for (const address of local.addresses) {
      const length = address.includes(':') ? 64 : prefix
      ip(
        '-n',
        namespace,
        'addr',
        'add',
        `${address}/${length}`,
        'dev',
        'eth0',
        ...(address.includes(':') ? ['nodad'] : []),
      )
    }
    ip('-n', namespace, 'link', 'set', 'eth0', 'up')
    if (gateway !== '') ip('-n', namespace, 'route', 'add', 'default', 'via', gateway)
    return namespace
  }

  /** Another machine on a bridge of the host, which is its router. It has the address `last` in the subnets with the number `subnet`. */
  neighbour(
    host: KernelHost,
    bridge: string,
    subnet: number,
    last: number,
  ): { readonly namespace: string; readonly addresses: readonly string[] } {
    const namespace = `${host.namespace}${bridge}${last}`
    const [four, six] = [`192.168.${subnet}.`, `fd00:${subnet}::`]
    const addressing = (device: string, own: number): string =>
      `ip addr replace ${four}${own}/24 dev ${device}; ip addr replace ${six}${own}/64 dev ${device} nodad`
    const script = (where: string, lines: string): string =>
      inNamespace(where, 'sh', '-ec', `sysctl -qw net.ipv6.conf.default.accept_dad=0; ${lines}`)
    ip('netns', 'add', namespace)
    this.#containers.push(namespace)
    script(namespace, ':')
    script(
      host.namespace,
      `ip link show ${bridge} || ip link add ${bridge} up type bridge; ${addressing(bridge, 1)}
      ip link add ${bridge}${last} up master ${bridge} type veth peer name eth0 netns ${namespace}`,
    )
    script(
      namespace,
      `ip link set eth0 up; ${addressing('eth0', last)}; ip route add default via ${four}1; ip route add default via ${six}1`,
    )
    return { namespace, addresses: [`${four}${last}`, `${six}${last}`] }
  }

  /** Creates a network with a container on each host, and applies it. */
  async overlay(
    on: OverlayNetwork,
    addresses: (host: KernelHost) => readonly string[],
    config: (host: KernelHost) => DataPlaneConfig = (host) => host.config,
  ): Promise<readonly RunningHost[]> {
    const endpoints = this.hosts.map((host) => endpoint(`t${host.number}`, on.id, host.number, addresses(host)))
    const set: readonly DataPlaneRecord[] = [
      ...this.hosts.map(({ peer }) => ({ kind: 'peer', peer }) as const),
      { kind: 'overlay-network', network: INGRESS },
      { kind: 'overlay-network', network: on },
      ...endpoints.map((one) => ({ kind: 'end-point', endpoint: one }) as const),
    ]
    const running: RunningHost[] = []
    for (const [at, host] of this.hosts.entries()) {
      const store = new DesiredStore()
      const drift: Drift[] = []
      const dataPlane = host.dataPlane({ config: config(host), onDrift: (found) => drift.push(...found) })
      await dataPlane.open(store.state, [])
      const changed = store.apply({ self: host.self, revision: 1, complete: true, set, removed: [] })
      await dataPlane.apply(store.state, changed)
      const own = endpoints[at]
      if (!own) throw new Error('there is no end point')
      const local = { ...localOf(own), sandbox: `/run/netns/${host.namespace}c${addresses(host)[0]}` }
      const { device } = await dataPlane.attach(local)
      running.push({ host, dataPlane, store, drift, local, container: this.container(host, device, local, 24) })
    }
    return running
  }

  /** The host loses its address and gets `inner` instead. The switch translates between both, like a cloud's 1:1 NAT. */
  putBehindNat({ namespace, address }: KernelHost, inner: string): void {
    ip('-n', namespace, 'addr', 'flush', 'dev', 'eth0', 'scope', 'global')
    ip('-n', namespace, 'addr', 'add', `${inner}/24`, 'dev', 'eth0')
    const mac = /link\/ether (\S+)/.exec(ip('-n', namespace, 'link', 'show', 'eth0'))?.[1] ?? ''
    for (const other of this.hosts) ip('-n', other.namespace, 'neigh', 'replace', address, 'lladdr', mac, 'dev', 'eth0')
    const rules = `ip saddr ${inner} ip saddr set ${address}; ip daddr ${address} ip daddr set ${inner};`
    inNamespace(
      `${this.#prefix}-sw`,
      'nft',
      `table bridge nat { chain both { type filter hook forward priority 0; ${rules} }; }`,
    )
  }

  /** Sets the MTU of the wires between the hosts. */
  setUnderlayMtu(mtu: number): void {
    for (const [at, { namespace }] of this.hosts.entries()) {
      ip('-n', namespace, 'link', 'set', 'eth0', 'mtu', String(mtu))
      ip('-n', `${this.#prefix}-sw`, 'link', 'set', `p${at}`, 'mtu', String(mtu))
    }
  }

  async down(): Promise<void> {
    await Promise.all(this.#dataPlanes.map((dataPlane) => dataPlane.close()))
    const made = [...this.#containers, ...this.hosts.flatMap(({ namespace, config }) => [config.namespace, namespace])]
    for (const namespace of [...made, `${this.#prefix}-sw`]) {
      try {
        ip('netns', 'del', namespace)
      } catch {
        // The test has removed it already.
      }
    }
  }
}
