// Kernel settings (sysctl) of the data plane's namespace and of the host's. Forwarding is enabled last, after the rules are loaded.

import type { IpFamily } from '../../lib/ip/cidr.ts'
import type { Log } from '../../lib/log.ts'
import { type DataPlaneConfig, wireguardDevices } from '../records/data-plane-config.ts'
import { type Commands, succeed } from './commands.ts'
import type { HostInterfaces } from './host-interfaces.ts'

type Settings = Readonly<Record<string, string>>

/**
 * Basic settings of the data plane's namespace. They are set before its devices are created, since `default` applies only to devices that
 * are created later.
 */
const INNER_BASE: Settings = {
  'net.ipv4.conf.all.rp_filter': '0',
  'net.ipv4.conf.default.rp_filter': '0',
  'net.ipv4.conf.all.send_redirects': '0',
  'net.ipv4.conf.default.send_redirects': '0',
  'net.ipv4.conf.all.accept_redirects': '0',
  'net.ipv4.conf.default.accept_redirects': '0',
  'net.ipv6.conf.all.disable_ipv6': '0',
  'net.ipv6.conf.default.disable_ipv6': '0',
  'net.ipv6.conf.all.accept_redirects': '0',
  'net.ipv6.conf.default.accept_redirects': '0',
  'net.ipv6.conf.all.accept_ra': '0',
  'net.ipv6.conf.default.accept_ra': '0',
  'net.ipv6.conf.default.accept_dad': '0',
  // no automatic link-local addresses, since DesiredKernel contains all addresses that are needed
  'net.ipv6.conf.default.addr_gen_mode': '1',
}

/**
 * Keeps bridged packets out of the IP stack, where conntrack would track each connection between two containers (see
 * ../rules/balanced-replies.ts). These settings exist only if the module br_netfilter is loaded. The engine loads this
 * module, and the settings are then on by default.
 */
const INNER_BRIDGE: Settings = {
  'net.bridge.bridge-nf-call-iptables': '0',
  'net.bridge.bridge-nf-call-ip6tables': '0',
  'net.bridge.bridge-nf-call-arptables': '0',
}

/**
 * conntrack's timeout for half-closed connections. The data plane raises it to an hour, as kube-proxy does. By default, conntrack forgets a
 * connection a minute after one side has stopped sending, although the other side may still answer.
 */
const HALF_CLOSED = 'net.netfilter.nf_conntrack_tcp_timeout_close_wait'
const HALF_CLOSED_SECONDS = '3600'
const HALF_CLOSED_KERNEL_SECONDS = '60'

/**
 * conntrack's settings in the data plane's namespace. Without `be_liberal`, packets outside a connection's TCP window would not be
 * translated, and the peer would reset the connection. Closed connections are deleted early, since all containers share one conntrack
 * table.
 */
const INNER_CONNECTIONS: Settings = {
  'net.netfilter.nf_conntrack_tcp_be_liberal': '1',
  'net.netfilter.nf_conntrack_tcp_timeout_time_wait': '30',
  [HALF_CLOSED]: HALF_CLOSED_SECONDS,
  // ../rules/balanced-replies.ts recognises open connections by their long timeout, so the timeout must stay long after the client's FIN.
  'net.netfilter.nf_conntrack_tcp_timeout_fin_wait': HALF_CLOSED_SECONDS,
}

type Namespace = 'host' | 'dataPlane'

const HOST_FORWARDING_V4 = 'net.ipv4.ip_forward'
const HOST_FORWARDING_V6 = 'net.ipv6.conf.all.forwarding'
/** The setting that disables IPv6 on all links. It is missing if the kernel has no IPv6. */
const IPV6_OFF = 'net.ipv6.conf.all.disable_ipv6'

const INNER_FORWARDING: Settings = {
  'net.ipv6.conf.all.forwarding': '1',
  'net.ipv4.ip_forward': '1',
}

function hostSettings({ hostLink }: DataPlaneConfig): Settings {
  return {
    // published ports must also answer on 127.0.0.1
    [`net.ipv4.conf.${hostLink}.route_localnet`]: '1',
    [`net.ipv4.conf.${hostLink}.rp_filter`]: '1',
    [`net.ipv6.conf.${hostLink}.accept_ra`]: '0',
    'net.ipv4.ip_forward': '1',
    [forwardingOf(hostLink)]: '1',
  }
}

/**
 * Settings of the WireGuard links, which exist only while something is encrypted. Their reverse path filter is loose, because a tunnel
 * packet's source need not have its route there. The kernel takes the larger of this value and that of `all`.
 */
export function wireguardSettings(config: Pick<DataPlaneConfig, 'instance'>): Settings {
  return Object.fromEntries(wireguardDevices(config).map((link) => [`net.ipv4.conf.${link}.rp_filter`, '2']))
}

/** The setting that lets the host forward IPv4 packets from a link. We change it only on our own links. */
export function forwardingOf(link: string): string {
  return `net.ipv4.conf.${link.replaceAll('.', '/')}.forwarding`
}

/** Arguments of `sysctl`. `-e` skips the setting of a link that has gone since it was read, as a container's does at any time. */
export function writing(settings: Settings): readonly string[] {
  return ['-qew', ...Object.entries(settings).map(([name, value]) => `${name}=${value}`)]
}

export class KernelSettings {
  readonly #commands: Commands
  readonly #config: DataPlaneConfig
  readonly #log: Log
  #seen: Record<Namespace, Map<string, string>> = { host: new Map(), dataPlane: new Map() }
  #warned = ''
  #hasIpv6Address = false

  constructor(commands: Commands, config: DataPlaneConfig, log: Log) {
    this.#commands = commands
    this.#config = config
    this.#log = log
  }

  /** Names of the host's settings that matter to the data plane. */
  get hostNames(): readonly string[] {
    const own = { ...hostSettings(this.#config), ...wireguardSettings(this.#config) }
    return [...Object.keys(own), HOST_FORWARDING_V6, IPV6_OFF, HALF_CLOSED]
  }

  /** Reads the current values. The other methods change only settings whose value is wrong. */
  async look({ hasIpv6 }: HostInterfaces): Promise<void> {
    this.#hasIpv6Address = hasIpv6
    const [host, dataPlane] = await Promise.all([
      this.#read('host', this.hostNames),
      this.#read(
        'dataPlane',
        Object.keys({ ...INNER_BASE, ...INNER_BRIDGE, ...INNER_CONNECTIONS, ...INNER_FORWARDING }),
      ),
    ])
    this.#seen = { host, dataPlane }
  }

  /**
   * Whether the host uses IPv6: it is enabled for all links, or a link has a global IPv6 address. The second test is needed because a host
   * may disable IPv6 for all links and then enable it for a single link.
   */
  get hostIpv6(): boolean {
    return this.#hasIpv6Address || this.#seen.host.get(IPV6_OFF) === '0'
  }

  /**
   * Changes all settings of the data plane's namespace except forwarding. Like the methods below, returns the
   * settings that were wrong.
   */
  async dataPlane(): Promise<readonly string[]> {
    return this.#set('dataPlane', { ...INNER_BASE, ...INNER_CONNECTIONS })
  }

  /** Enables forwarding in the data plane's namespace, and applies INNER_BRIDGE. Must be called only after the rules are loaded. */
  forwarding(): Promise<readonly string[]> {
    const bridge = Object.entries(INNER_BRIDGE).filter(([name]) => this.#seen.dataPlane.has(name))
    return this.#set('dataPlane', { ...Object.fromEntries(bridge), ...INNER_FORWARDING })
  }

  /** The IP families that the host does not forward yet. The method `host` will enable forwarding for them. */
  get hostUnforwarded(): readonly IpFamily[] {
    const isOff = (name: string): boolean => this.#seen.host.get(name) === '0'
    return [
      ...(isOff(HOST_FORWARDING_V4) ? [4 as const] : []),
      ...(isOff(HOST_FORWARDING_V6) && this.hostIpv6 ? [6 as const] : []),
    ]
  }

  /**
   * Changes the host's settings, which includes enabling forwarding. Must be called only after the forward guard (forward-chain.ts) is set
   * up for the families in `hostUnforwarded`.
   * @param ownsIpv6Forwarding whether a data plane has enabled the host's IPv6 forwarding earlier
   */
  async host(ownsIpv6Forwarding: boolean): Promise<readonly string[]> {
    // a timeout that the administrator has changed is kept
    const isUntouched = this.#seen.host.get(HALF_CLOSED) === HALF_CLOSED_KERNEL_SECONDS
    const wireguard = Object.entries(wireguardSettings(this.#config)).filter(([name]) => this.#seen.host.has(name))
    const changed = await this.#set('host', {
      ...hostSettings(this.#config),
      ...Object.fromEntries(wireguard),
      ...(isUntouched && { [HALF_CLOSED]: HALF_CLOSED_SECONDS }),
    })
    return [...changed, ...(await this.#hostIpv6Forwarding(ownsIpv6Forwarding))]
  }

  /**
   * Enables IPv6 forwarding on the host, and keeps the host listening to router advertisements. A host that forwards by its administrator's
   * choice is left alone: a router may ignore advertisements on purpose.
   */
  async #hostIpv6Forwarding(isOurs: boolean): Promise<readonly string[]> {
    if (!this.hostUnforwarded.includes(6)) return isOurs ? this.#listenToRouters() : []
    // Enabling forwarding deletes the advertised routes of each link whose `accept_ra` is not 2.
    const listening = await this.#listenToRouters()
    return [...listening, ...(await this.#set('host', { [HOST_FORWARDING_V6]: '1' }))]
  }

  /**
   * A link that forwards ignores router advertisements unless its `accept_ra` is 2, and ifupdown sets that to 1 at each `ifup`. Setting the
   * link's own `forwarding` to 0 would work too, but it turns off the link's NDP proxy.
   */
  async #listenToRouters(): Promise<readonly string[]> {
    const all = await this.#commands.host('sysctl', ['-a', '-r', '^net\\.ipv6\\.conf\\..*\\.accept_ra$'])
    const ignoring = [...parseSettings(all.stdout)].filter(
      ([name, value]) => value === '1' && !name.includes(`.${this.#config.hostLink}.`),
    )
    for (const [name, value] of ignoring) this.#seen.host.set(name, value)
    return this.#set('host', Object.fromEntries(ignoring.map(([name]) => [name, '2'])))
  }

  async #set(where: Namespace, wanted: Settings): Promise<readonly string[]> {
    const values = this.#seen[where]
    const missing = Object.keys(wanted).filter((name) => !values.has(name))
    if (missing.length > 0 && this.#warned !== missing.join()) {
      this.#warned = missing.join()
      this.#log.warn({ settings: missing, where }, 'the kernel lacks settings that the data plane needs')
    }
    const wrong = Object.entries(wanted).filter(([name, value]) => values.has(name) && values.get(name) !== value)
    if (wrong.length === 0) return []
    const args = writing(Object.fromEntries(wrong))
    succeed(await this.#commands[where]('sysctl', args), 'cannot change kernel settings')
    for (const [name, value] of wrong) values.set(name, value)
    return wrong.map(([name, value]) => `${name}=${value}`)
  }

  async #read(where: Namespace, names: readonly string[]): Promise<Map<string, string>> {
    return parseSettings((await this.#commands[where]('sysctl', ['-e', ...names])).stdout)
  }
}

function parseSettings(text: string): Map<string, string> {
  return new Map(
    text.split('\n').flatMap((line): [string, string][] => {
      const [name, value] = line.split('=')
      return name && value !== undefined ? [[name.trim(), value.trim()]] : []
    }),
  )
}
