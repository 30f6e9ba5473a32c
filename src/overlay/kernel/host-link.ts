// The data plane's part of the host's network namespace: the link (veth) to the data plane's namespace, and
// rules that let the packets of this link pass the host's firewalls.

import { isIP } from 'node:net'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { formatAddress, type IpFamily, parseAddress } from '../../lib/ip/cidr.ts'
import { type DataPlaneConfig, LINK_PREFIX, LINK_PREFIX_V6, wireguardSubnetV6 } from '../records/data-plane-config.ts'
import { type Commands, problemOf, succeed } from './commands.ts'
import { engineBridges, forwardChanges, GUARD_CHAIN, guardChanges, USER_CHAIN } from './forward-chain.ts'
import type { HostInterfaces, ListedLink } from './host-interfaces.ts'

/** Runs a command that changes a firewall. Returns a list with the command's text, or an empty list if the command failed. */
type Change = (tool: string, args: readonly string[]) => Promise<readonly string[]>

const TOOLS = { 4: 'iptables', 6: 'ip6tables' } as const
/** Matches the engine's default names for bridges, but not similar names of other bridges, such as `br-lan`. */
export const ENGINE_BRIDGE = /^(br-[0-9a-f]{12}|docker0)$/

const failedResult = (stderr: string) => ({ status: 1, stdout: '', stderr })

/**
 * Selects the bits of the veth's addresses that stay the same when the cluster's link subnet or IPv6 prefix changes: the last four bytes,
 * except the third of them.
 */
const FIXED_BITS = 0xffff00ffn

/** Whether a link belongs to the data plane. This includes a veth without an address, whose creation was interrupted. */
function isOurs({ linkinfo, addr_info }: ListedLink, address: string): boolean {
  const addresses = addr_info.map(({ local }) => local).filter((local) => !local.startsWith('fe80:'))
  return linkinfo?.info_kind === 'veth' && (addresses.length === 0 || addresses.some((one) => isAlike(one, address)))
}

/** Whether `other` is the same veth address as `address`, possibly from another setting of the link subnet or the IPv6 prefix. */
function isAlike(other: string, address: string): boolean {
  const [one, own] = [other, address].map((text) => parseAddress(text)?.value ?? 0n) as [bigint, bigint]
  return (one & FIXED_BITS) === (own & FIXED_BITS)
}

export class HostLink {
  readonly #commands: Commands
  readonly #config: DataPlaneConfig
  #engineBridges: readonly string[] = []
  /** The IP families that the host forwards only because of the data plane. They get the guard chain (see forward-chain.ts). */
  readonly #guarded = new Set<IpFamily>()
  #firewallProblem = ''
  /** firewalld's jumps to its zones at the time when the tunnel rules were last added. They change with the default zone. */
  #zoneJumps: string | undefined
  /** Whether the cluster sends all traffic through WireGuard, so that the host's firewall must accept it there. */
  encryptsAll = false

  constructor(commands: Commands, config: DataPlaneConfig) {
    this.#commands = commands
    this.#config = config
  }

  /**
   * Adds `entryAddress` to a link that was created without this address. Must be called before rules that use the address are loaded.
   */
  async renew(): Promise<void> {
    const { hostLink, hostLinkAddress, dataPlaneLink, dataPlaneLinkAddress, entryAddress } = this.#config
    const { stdout } = await this.#commands.host('ip', ['-4', 'addr', 'show', 'dev', hostLink])
    if (!stdout.includes(` ${hostLinkAddress}/`)) return
    await this.#commands.dataPlane('ip', ['addr', 'replace', `${entryAddress}/32`, 'dev', dataPlaneLink])
    const route = [`${entryAddress}/32`, 'via', dataPlaneLinkAddress, 'dev', hostLink, 'onlink']
    await this.#commands.host('ip', ['route', 'replace', ...route])
  }

  /**
   * Creates or repairs the link, and returns what was missing. The addresses at the data plane's end are not
   * set here, but by DesiredKernel's entries.
   * @param ipv6 whether the host uses IPv6
   * @throws {CodedError} LINK_TAKEN: the host has another link with the same name
   */
  async ensure(ipv6: boolean): Promise<readonly string[]> {
    const { hostLink, dataPlaneLink, namespace, hostLinkAddress, hostLinkAddressV6 } = this.#config
    const { entryAddress, dataPlaneLinkAddress } = this.#config
    const wanted = [`${hostLinkAddress}/${LINK_PREFIX}`, ...(ipv6 ? [`${hostLinkAddressV6}/${LINK_PREFIX_V6}`] : [])]
    const [host, dataPlane, route] = await Promise.all([
      this.#commands.host('ip', ['-j', '-d', 'addr', 'show', 'dev', hostLink]),
      this.#commands.dataPlane('ip', ['link', 'show', 'dev', dataPlaneLink]),
      this.#commands.host('ip', ['-4', 'route', 'show', 'dev', hostLink]),
    ])
    const link = host.status === 0 ? (JSON.parse(host.stdout) as readonly ListedLink[])[0] : undefined
    if (link && !isOurs(link, hostLinkAddress)) {
      throw new CodedError('LINK_TAKEN', `the host has another link named ${hostLink}, which the data plane needs`)
    }
    const whole = link !== undefined && dataPlane.status === 0
    const addresses = whole ? link.addr_info.map(({ local, prefixlen }) => `${local}/${prefixlen}`) : []
    const missing = wanted.filter((address) => !addresses.includes(address))
    const up = whole && link.flags.includes('UP')
    const entries = [...route.stdout.matchAll(/^([\d.]+) via (\S+) onlink/gm)].map(([, to = '', via = '']) => ({
      to,
      via,
    }))
    const isRouted = entries.some(({ to, via }) => to === entryAddress && via === dataPlaneLinkAddress)
    for (const { to, via } of entries) {
      if (to !== entryAddress && isAlike(via, dataPlaneLinkAddress)) await this.#forgetEntry(to)
    }
    for (const { local, prefixlen } of whole ? link.addr_info : []) {
      const isFormer = isAlike(local, hostLinkAddress) && local !== hostLinkAddress && local !== hostLinkAddressV6
      if (isFormer) await this.#forgetAddress(local, prefixlen)
    }
    if (whole && up && isRouted && missing.length === 0) return []
    const lines = [
      // a link without its other end belongs to a deleted namespace
      ...(link && !whole ? [`link del ${hostLink}`] : []),
      ...(whole ? [] : [`link add ${hostLink} type veth peer name ${dataPlaneLink} netns ${namespace}`]),
      ...missing.flatMap((address) => (address.includes(':') ? [] : [`addr replace ${address} dev ${hostLink}`])),
      `link set ${hostLink} up`,
      // `onlink`, since the other end of the link has no address yet
      `route replace ${entryAddress}/32 via ${dataPlaneLinkAddress} dev ${hostLink} onlink`,
    ]
    if (!whole && dataPlane.status === 0) await this.#commands.dataPlane('ip', ['link', 'del', dataPlaneLink])
    succeed(
      await this.#commands.host('ip', ['-batch', '-'], `${lines.join('\n')}\n`),
      "cannot create the link to the data plane's namespace",
    )
    const six = missing.find((address) => address.includes(':'))
    if (six !== undefined) await this.#addIpv6(six)
    return [`link ${hostLink}`, ...missing, ...(isRouted ? [] : [`route ${entryAddress}`])]
  }

  async #addIpv6(address: string): Promise<void> {
    const { hostLink } = this.#config
    // the host may switch IPv6 off on new links
    await this.#commands.host('sysctl', ['-qw', `net.ipv6.conf.${hostLink}.disable_ipv6=0`])
    const added = await this.#commands.host('ip', ['addr', 'replace', address, 'dev', hostLink, 'nodad'])
    succeed(added, "cannot give IPv6 to the link to the data plane's namespace")
  }

  /**
   * Removes the route to a previous `entryAddress`. Also deletes the conntrack entries that use this address, since a busy UDP flow would
   * otherwise keep it forever.
   */
  async #forgetEntry(address: string): Promise<void> {
    await this.#commands.host('ip', ['route', 'del', `${address}/32`, 'dev', this.#config.hostLink])
    await this.#commands.host('conntrack', ['-D', '--reply-src', address])
    await this.#commands.dataPlane('conntrack', ['-D', '--reply-dst', address])
  }

  /**
   * Removes an address from the host's end of the veth after the link subnet or the IPv6 prefix has changed. For an IPv6 address, also
   * deletes the conntrack entries of connections that published ports redirected to the old address of the veth's other end.
   */
  async #forgetAddress(address: string, prefix: number): Promise<void> {
    await this.#commands.host('ip', ['addr', 'del', `${address}/${prefix}`, 'dev', this.#config.hostLink])
    const own = parseAddress(address)
    if (own?.family !== 6) return
    const entry = formatAddress({ ...own, value: own.value + 1n })
    await this.#commands.host('conntrack', ['-D', '-f', 'ipv6', '--reply-src', entry])
    await this.#commands.dataPlane('conntrack', ['-D', '-f', 'ipv6', '--reply-dst', entry])
  }

  /**
   * Lets the data plane's packets pass the host's firewalls, unless the administrator's own rules refuse them. Must be
   * repeated at each audit, since firewalls may reload their rules. Returns the commands that were run. Never throws:
   * `firewallProblem` returns the errors.
   * @param unforwarded the families for which the data plane is about to enable forwarding; see forward-chain.ts
   */
  async openFirewalls(interfaces: HostInterfaces, unforwarded: readonly IpFamily[] = []): Promise<readonly string[]> {
    for (const family of unforwarded) this.#guarded.add(family)
    const refusals: string[] = []
    const change = async (tool: string, args: readonly string[]): Promise<readonly string[]> => {
      const text = [tool, ...args].join(' ')
      const result = await this.#commands.host(tool, args).catch((error: unknown) => failedResult(errorMessage(error)))
      if (result.status === 0) return [text]
      refusals.push(`"${text}" failed: ${problemOf(result)}`)
      return []
    }
    const [four, six] = await Promise.all([this.#list(4, 'FORWARD'), this.#list(6, 'FORWARD')])
    const named = engineBridges(`${four ?? ''}${six ?? ''}`)
    this.#engineBridges = interfaces.bridges.filter((name) => ENGINE_BRIDGE.test(name) || named.includes(name))
    const opened = await Promise.all([
      this.#openIptables(4, four, interfaces, change),
      this.#openIptables(6, six, interfaces, change),
      this.#openFirewalld(change),
    ])
    this.#firewallProblem =
      refusals.length === 0
        ? ''
        : `a firewall on this node may block published ports and outgoing connections of tasks: ${refusals.join('; ')}`
    return opened.flat()
  }

  /** Whether a data plane, and not the administrator, has turned the host's IPv6 forwarding on. Known after `openFirewalls`. */
  get ownsIpv6Forwarding(): boolean {
    return this.#guarded.has(6)
  }

  /** Error message about the commands that a firewall refused; empty: no command was refused. */
  get firewallProblem(): string {
    return this.#firewallProblem
  }

  /** Output of `iptables -S`; `undefined`: the chain or the program does not exist. */
  async #list(family: IpFamily, chain: string): Promise<string | undefined> {
    const listing = await this.#commands.host(TOOLS[family], ['-w', '5', '-S', chain]).catch(() => undefined)
    return listing?.status === 0 ? listing.stdout : undefined
  }

  /** @param listing output of `iptables -S FORWARD` */
  async #openIptables(
    family: IpFamily,
    listing: string | undefined,
    interfaces: HostInterfaces,
    change: Change,
  ): Promise<readonly string[]> {
    if (listing === undefined) return []
    const done: string[] = []
    const run = async (changes: readonly (readonly string[])[]): Promise<void> => {
      for (const args of changes) done.push(...(await change(TOOLS[family], ['-w', '5', ...args])))
    }
    let forward = listing
    const guard = await this.#list(family, GUARD_CHAIN)
    if (guard !== undefined) this.#guarded.add(family)
    if (this.#guarded.has(family)) {
      const bridges = interfaces.bridges.map((name) => ({
        name,
        isEngines: this.#engineBridges.includes(name),
        hasAddress: interfaces.addresses.some(
          (one) => one.device === name && one.isLasting && isIP(one.address) === family,
        ),
      }))
      const isUnfiltered = family === 6 && !/ -j DOCKER(-FORWARD)?$/m.test(forward)
      await run(guardChanges({ forward, guard, bridges, isUnfiltered }))
      if (done.length > 0) forward = (await this.#list(family, 'FORWARD')) ?? forward
    }
    const hasUserChain = forward.includes(` -j ${USER_CHAIN}\n`) || (await this.#list(family, USER_CHAIN)) !== undefined
    await run(forwardChanges(forward, this.#config.hostLink, hasUserChain))
    for (const rule of this.encryptsAll ? this.#tunnelRules : []) {
      const present = await this.#commands.host(TOOLS[family], ['-w', '5', '-C', ...rule])
      if (present.status !== 0) await run([['-I', ...rule]])
    }
    // These are no repairs. The RETURN rules of GUARD_CHAIN change whenever the host's bridges do, and the engine deletes its jump for a
    // moment whenever it creates a network.
    return done.filter((command) => !['RETURN', USER_CHAIN].some((target) => command.endsWith(` -j ${target}`)))
  }

  /** The administrator's rule for the tunnel port may match a link or addresses, which differ for packets from WireGuard. */
  get #tunnelRules(): readonly (readonly string[])[] {
    const ports = [this.#config.dataPathPort, this.#config.encryptedPort]
    return ports.map((port) => ['INPUT', '-i', 'swc-wg+', '-p', 'udp', '--dport', String(port), '-j', 'ACCEPT'])
  }

  async #openFirewalld(change: Change): Promise<readonly string[]> {
    const table = await this.#commands.host('nft', ['list', 'table', 'inet', 'firewalld']).catch(() => undefined)
    if (table?.status !== 0) return []
    return [...(await this.#giveZone(table.stdout, change)), ...(await this.#acceptTunnels(table.stdout, change))]
  }

  /**
   * firewalld decides by a link's zone whether to accept and forward its packets. Our link is put into the engine's zone
   * `docker`. If that zone does not exist, `trusted` has the same effect.
   */
  async #giveZone(table: string, change: Change): Promise<readonly string[]> {
    const { hostLink } = this.#config
    if (table.includes(`iifname "${hostLink}" `)) return []
    const zones = await this.#commands.host('firewall-cmd', ['--get-zones']).catch(() => undefined)
    const zone = zones?.stdout.split(/\s+/).includes('docker') ? 'docker' : 'trusted'
    return change('firewall-cmd', [`--zone=${zone}`, `--change-interface=${hostLink}`])
  }

  /**
   * The WireGuard links stay in the default zone: `docker` would open all ports to other nodes, and a new zone needs a reload, which drops
   * the owner's runtime rules. The rules come before the links exist, so that the start of encryption loses no packet.
   */
  async #acceptTunnels(table: string, change: Change): Promise<readonly string[]> {
    const { wireguardSubnet, dataPathPort, encryptedPort } = this.#config
    const hasRules = table.includes(`daddr ${wireguardSubnet} `) && table.includes(`dport ${encryptedPort} `)
    const zoneJumps = table.match(/(goto|jump) filter_IN_\S+/g)?.join() ?? ''
    if (hasRules && zoneJumps === this.#zoneJumps) return []
    const rule = (family: IpFamily, subnet: string, port: number): string =>
      `--add-rich-rule=rule family=ipv${family} destination address=${subnet} port port=${port} protocol=udp accept`
    const done = await change('firewall-cmd', [
      rule(4, wireguardSubnet, dataPathPort),
      rule(4, wireguardSubnet, encryptedPort),
      rule(6, wireguardSubnetV6(this.#config), dataPathPort),
    ])
    if (done.length > 0) this.#zoneJumps = zoneJumps
    return hasRules ? [] : done
  }

  /** Names of the engine's bridges, as of the last `openFirewalls`. */
  get engineBridges(): readonly string[] {
    return this.#engineBridges
  }

  /** Undoes `ensure` and `openFirewalls`. GUARD_CHAIN stays, because forwarding stays enabled. */
  async remove(): Promise<void> {
    const { hostLink } = this.#config
    await this.#commands.host('ip', ['link', 'del', hostLink])
    for (const tool of Object.values(TOOLS)) {
      const forward = ['-i', '-o'].map((way) => ['FORWARD', way, hostLink, '-j', 'ACCEPT'])
      for (const rule of [...forward, ...this.#tunnelRules])
        await this.#commands.host(tool, ['-w', '5', '-D', ...rule]).catch(() => undefined)
    }
  }
}
