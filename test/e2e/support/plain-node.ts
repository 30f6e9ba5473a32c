/**
 * Nodes, containers and clients as network namespaces, connected with plain `ip` commands in the same way as a node's data plane does.
 * They test the rules without an engine and without the code that creates links.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { buffer } from 'node:stream/consumers'
import {
  endpointMac,
  type OverlayEndpoint,
  type OverlayNetwork,
  type OverlayService,
} from '../../../src/api/networks/data-plane.ts'
import { describeEntry } from '../../../src/overlay/kernel/entry.ts'
import { inDialect, NFT_TRIAL, nftDialect } from '../../../src/overlay/kernel/nft-dialect.ts'
import { outsideRoutes, outsideRules, UNMARKED_PRIORITY } from '../../../src/overlay/kernel/outside-routes.ts'
import {
  bridgeMac,
  bridgeName,
  bridgePort,
  containerPort,
  type DataPlaneConfig,
  dataPlaneConfig,
  entryAddresses,
  GATEWAY_BRIDGE,
  GATEWAY_TUNNEL,
  type GatewayBlock,
  gatewayBlock,
  gatewayIpv6,
  MARK_MASK,
  PEER_MARK_BIT,
  peerMark,
  routingTable,
  tunnelName,
} from '../../../src/overlay/records/data-plane-config.ts'
import { DesiredStore, type LocalAttachment } from '../../../src/overlay/records/desired-state.ts'
import { noteKnown } from '../../../src/overlay/rules/balanced-replies.ts'
import { type RuleChange, RuleSet } from '../../../src/overlay/rules/rule-set.ts'
import {
  type FlowCall,
  type FlowNamespace,
  flowDeletions,
  flowListings,
} from '../../../src/overlay/rules/stale-flows.ts'
import { endpoint as anEndpoint, INGRESS } from '../../overlay/support/records.ts'
import type { AgentRequest } from './net-agent.ts'

const PORT = 4789
export const CONTROL_PORT = 2377
const MTU = 1450
/** Long enough for TCP to repeat its first packet once. */
const SILENCE_MS = 1_500

type Question = Partial<Extract<AgentRequest, { op: 'ask' }>>

export const ingress = INGRESS

export function overlayNetwork(id: string, vni: number, octet: number, internal = false): OverlayNetwork {
  return {
    ...ingress,
    id,
    name: id,
    vni,
    subnets: [
      { subnet: `10.0.${octet}.0/24`, gateway: `10.0.${octet}.1` },
      { subnet: `fd00:${octet}::/64`, gateway: `fd00:${octet}::1` },
    ],
    ingress: false,
    internal,
  }
}

export function endpoint(
  fields: Partial<OverlayEndpoint> & Pick<OverlayEndpoint, 'taskId' | 'networkId' | 'addresses'>,
): OverlayEndpoint {
  return anEndpoint(fields.taskId, fields.networkId, 1, fields.addresses, { serviceId: '', serviceName: '', ...fields })
}

export function service(
  fields: Partial<OverlayService> & Pick<OverlayService, 'serviceId' | 'networkId'>,
): OverlayService {
  return { name: fields.serviceId, aliases: [], virtualIps: [], ports: [], affinity: false, ...fields }
}

export function run(command: string, args: readonly string[], input = ''): string {
  return execFileSync(command, args, { input, encoding: 'utf8', stdio: ['pipe', 'pipe', 'pipe'], timeout: 30_000 })
}

const dialect = nftDialect(run(NFT_TRIAL.command, NFT_TRIAL.args, NFT_TRIAL.input))

/** A namespace with a program that serves and sends requests. */
export class Place {
  readonly namespace: string
  #agent: ChildProcess | undefined
  #requests = 0
  readonly #waiting = new Map<number, (answer: string) => void>()

  constructor(namespace: string) {
    this.namespace = namespace
    run('ip', ['netns', 'add', namespace])
    this.ip('link set lo up')
  }

  /** Of the program that serves and asks, once it runs. */
  get pid(): number | undefined {
    return this.#agent?.pid
  }

  /** Runs lines of `ip`; lines that begin with `-6` are for IPv6. */
  ip(...lines: readonly string[]): void {
    const six = lines.filter((line) => line.startsWith('-6 ')).map((line) => line.slice(3))
    const rest = lines.filter((line) => !line.startsWith('-6 '))
    run('ip', ['-n', this.namespace, '-batch', '-'], `${rest.join('\n')}\n`)
    if (six.length > 0) run('ip', ['-6', '-n', this.namespace, '-batch', '-'], `${six.join('\n')}\n`)
  }

  bridge(...lines: readonly string[]): void {
    run('bridge', ['-n', this.namespace, '-batch', '-'], `${lines.join('\n')}\n`)
  }

  exec(command: string, ...args: readonly string[]): string {
    return run('ip', ['netns', 'exec', this.namespace, command, ...args])
  }

  /** Returns the exit status and the whole output. */
  attempt(command: string, ...args: readonly string[]): { readonly status: number | null; readonly output: string } {
    const result = spawnSync('ip', ['netns', 'exec', this.namespace, command, ...args], {
      encoding: 'utf8',
      timeout: 30_000,
    })
    return { status: result.status, output: `${result.stdout}${result.stderr}` }
  }

  /** Sends an IPv4 packet with this payload. */
  sendRaw(address: string, protocol: number, payload: Uint8Array): void {
    const args = ['netns', 'exec', this.namespace, 'socat', '-u', '-', `IP4-SENDTO:${address}:${protocol}`]
    execFileSync('ip', args, { input: payload, timeout: 10_000 })
  }

  /** Listens for one IPv4 packet of a protocol, and resolves when it listens. Without a packet within 10 s, the payload is empty. */
  async nextPacket(protocol: number, from = '0.0.0.0/0'): Promise<{ readonly payload: Promise<Buffer> }> {
    const source = `IP4-RECVFROM:${protocol},range=${from.includes('/') ? from : `${from}/32`}`
    const args = ['netns', 'exec', this.namespace, 'socat', '-d', '-d', '-u', source, '-']
    const listener = spawn('ip', args, { stdio: ['ignore', 'pipe', 'pipe'], timeout: 10_000 })
    await once(listener.stderr, 'data') // it prints that it listens
    listener.stderr.resume()
    return { payload: buffer(listener.stdout) }
  }

  nft(script: string): void {
    if (script === '') return
    run('nsenter', [`--net=/run/netns/${this.namespace}`, ...dialect.argv], inDialect(dialect, script))
  }

  request(request: AgentRequest): Promise<string> {
    this.#agent ??= this.#start()
    const id = ++this.#requests
    return new Promise((resolve) => {
      this.#waiting.set(id, resolve)
      this.#agent?.stdin?.write(`${JSON.stringify({ id, ...request })}\n`)
    })
  }

  ask(host: string, port: number, more: Question = {}): Promise<string> {
    return this.request({ op: 'ask', protocol: 'tcp', host, port, ...more })
  }

  /** Like `ask`, for a question that should get no answer: it gives up soon. */
  probe(host: string, port: number, more: Question = {}): Promise<string> {
    return this.ask(host, port, { timeoutMs: SILENCE_MS, ...more })
  }

  /** The names in the answers, in the order of the questions. */
  async answerers(
    host: string,
    port: number,
    times: number,
    protocol: 'tcp' | 'udp' = 'tcp',
  ): Promise<readonly string[]> {
    const names: string[] = []
    for (let at = 0; at < times; at++) names.push((await this.ask(host, port, { protocol })).split(' ')[0] ?? '')
    return names
  }

  #start(): ChildProcess {
    const program = join(import.meta.dirname, 'net-agent.js')
    const agent = spawn('ip', ['netns', 'exec', this.namespace, process.execPath, program], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    const lines = createInterface({ input: agent.stdout })
    lines.on('line', (line) => {
      const { id, answer } = JSON.parse(line) as { id: number; answer: string }
      this.#waiting.get(id)?.(answer)
      this.#waiting.delete(id)
    })
    return agent
  }

  close(): void {
    this.#agent?.stdin?.end()
    this.#agent?.kill('SIGKILL')
    spawnSync('ip', ['netns', 'del', this.namespace])
  }
}

const SYSCTLS = [
  'net.ipv4.conf.all.rp_filter=0',
  'net.ipv4.conf.default.rp_filter=0',
  'net.ipv4.conf.all.send_redirects=0',
  'net.ipv4.conf.default.send_redirects=0',
  'net.ipv6.conf.all.accept_dad=0',
  'net.ipv6.conf.default.accept_dad=0',
  'net.bridge.bridge-nf-call-iptables=0',
  'net.bridge.bridge-nf-call-ip6tables=0',
  'net.ipv6.conf.all.forwarding=1',
  'net.ipv4.ip_forward=1',
]

/** A host with its data plane. */
export class PlainNode {
  readonly number: number
  readonly address: string
  readonly addressV6: string
  readonly host: Place
  readonly dataPlane: Place
  readonly config: DataPlaneConfig
  readonly rules: RuleSet
  readonly store = new DesiredStore()
  readonly locals: LocalAttachment[] = []
  readonly block: GatewayBlock

  constructor(prefix: string, number: number, controlPorts: readonly number[] = [CONTROL_PORT]) {
    this.number = number
    this.address = `10.78.0.${number}`
    this.addressV6 = `fd78::${number}`
    this.host = new Place(`${prefix}h${number}`)
    this.dataPlane = new Place(`${prefix}f${number}`)
    this.config = dataPlaneConfig({ dataPathPort: PORT, namespace: this.dataPlane.namespace })
    this.rules = new RuleSet({ config: this.config, controlPorts })
    const block = gatewayBlock(this.config, ingress, number)
    if (!block) throw new Error('the node has no block of addresses')
    this.block = block
  }

  /** Links of the data plane; `numbers`: of all nodes. */
  wire(numbers: readonly number[], networks: readonly OverlayNetwork[]): void {
    const { config, block, host, dataPlane } = this
    dataPlane.exec('sysctl', '-qw', ...SYSCTLS)
    host.exec(
      'sysctl',
      '-qw',
      'net.ipv4.ip_forward=1',
      'net.ipv6.conf.all.forwarding=1',
      'net.ipv6.conf.default.accept_dad=0',
    )
    host.ip(
      `link add ${config.hostLink} type veth peer name ${config.dataPlaneLink} netns ${dataPlane.namespace}`,
      `addr add ${config.hostLinkAddress}/30 dev ${config.hostLink}`,
      `addr add ${config.hostLinkAddressV6}/126 dev ${config.hostLink} nodad`,
      `link set ${config.hostLink} up`,
      `route add ${config.entryAddress}/32 via ${config.dataPlaneLinkAddress} dev ${config.hostLink}`,
      `link add ${GATEWAY_TUNNEL} mtu ${MTU} netns ${dataPlane.namespace} address ${block.mac} type vxlan id 4096 local ${this.address} dstport ${PORT} nolearning`,
    )
    host.exec('sysctl', '-qw', `net.ipv4.conf.${config.hostLink}.route_localnet=1`)
    dataPlane.ip(
      `addr add ${config.dnsAddress}/32 dev lo`,
      `addr add ${config.dataPlaneLinkAddress}/30 dev ${config.dataPlaneLink}`,
      `addr add ${config.entryAddress}/32 dev ${config.dataPlaneLink}`,
      `addr add ${config.dataPlaneLinkAddressV6}/126 dev ${config.dataPlaneLink} nodad`,
      `link set ${config.dataPlaneLink} up`,
      `route add default via ${config.hostLinkAddress}`,
      `route add default via ${config.hostLinkAddressV6}`,
      `link add ${GATEWAY_BRIDGE} mtu ${MTU} address ${block.mac} type bridge forward_delay 0 mcast_snooping 0`,
      `addr add ${block.address}/${block.prefix} dev ${GATEWAY_BRIDGE}`,
      `addr add ${block.addressV6}/${block.prefixV6} dev ${GATEWAY_BRIDGE} nodad`,
      `link set ${GATEWAY_BRIDGE} up`,
      `addr add ${block.address}/32 dev ${GATEWAY_TUNNEL}`,
      `addr add ${block.addressV6}/128 dev ${GATEWAY_TUNNEL} nodad`,
      `link set ${GATEWAY_TUNNEL} up`,
    )
    const outside = [...outsideRules(4), ...outsideRules(6), ...networks.flatMap((one) => outsideRoutes(config, one))]
    dataPlane.ip(
      ...outside.map((entry) => describeEntry(entry).replace(/^-4 /, '')),
      ...['', '-6 '].map(
        (family) => `${family}rule add pref ${UNMARKED_PRIORITY} fwmark 0/${PEER_MARK_BIT} lookup main`,
      ),
      'rule del pref 0',
      '-6 rule del pref 0',
    )
    for (const number of numbers) if (number !== this.number) this.#meet(number)
    for (const network of networks) this.#wireNetwork(network)
  }

  #meet(number: number): void {
    const peer = gatewayBlock(this.config, ingress, number)
    if (!peer) throw new Error('the node has no block of addresses')
    const table = routingTable(number)
    this.dataPlane.bridge(`fdb replace ${peer.mac} dev ${GATEWAY_TUNNEL} dst 10.78.0.${number} self permanent`)
    const mark = `fwmark ${peerMark(number)}/${MARK_MASK} lookup ${table} pref ${table}`
    this.dataPlane.ip(
      `neigh replace ${peer.address} lladdr ${peer.mac} dev ${GATEWAY_TUNNEL} nud permanent`,
      `neigh replace ${peer.addressV6} lladdr ${peer.mac} dev ${GATEWAY_TUNNEL} nud permanent`,
      `route add ${peer.subnet} via ${peer.address} dev ${GATEWAY_TUNNEL} onlink`,
      `route add default via ${peer.address} dev ${GATEWAY_TUNNEL} onlink table ${table}`,
      `-6 route add ${peer.subnetV6} via ${peer.addressV6} dev ${GATEWAY_TUNNEL} onlink`,
      `-6 route add default via ${peer.addressV6} dev ${GATEWAY_TUNNEL} onlink table ${table}`,
      `rule add ${mark}`,
      `-6 rule add ${mark}`,
    )
  }

  #wireNetwork(network: OverlayNetwork): void {
    const [bridge, tunnel] = [bridgeName(network), tunnelName(network)]
    this.host.ip(
      `link add ${tunnel} mtu ${MTU} netns ${this.dataPlane.namespace} type vxlan id ${network.vni} local ${this.address} dstport ${PORT} nolearning proxy`,
    )
    this.dataPlane.ip(
      `link add ${bridge} mtu ${MTU} address ${bridgeMac(network)} type bridge forward_delay 0 mcast_snooping 0`,
      ...network.subnets.map(({ subnet, gateway }) => `addr add ${gateway}/${subnet.split('/')[1]} dev ${bridge}`),
      `link set ${tunnel} master ${bridge}`,
      // Multicast has to reach the tunnel, which answers neighbour solicitations itself.
      `link set ${tunnel} type bridge_slave learning off flood off mcast_flood on`,
      `link set ${bridge} up`,
      `link set ${tunnel} up`,
    )
  }

  /** Adds the location of a task on another node, or of a virtual address. */
  know(network: OverlayNetwork, addresses: readonly string[], node: number | undefined): void {
    const tunnel = tunnelName(network)
    const mac = node === undefined ? bridgeMac(network) : endpointMac(addresses)
    if (node !== undefined) {
      this.dataPlane.bridge(
        `fdb replace ${mac} dev ${tunnel} dst 10.78.0.${node} self permanent`,
        `fdb replace ${mac} dev ${tunnel} master static`,
      )
    }
    this.dataPlane.ip(
      ...addresses.map((address) => `neigh replace ${address} lladdr ${mac} dev ${tunnel} nud permanent`),
    )
  }

  /** Adds a container's interface on a network. The one on the ingress network has the default routes. */
  attach(
    place: Place,
    network: OverlayNetwork,
    addresses: readonly string[],
    device: string,
    copyTaskId?: string,
  ): LocalAttachment {
    const serial = String(this.locals.length + 1).padStart(11, '0')
    const endpointId = `${serial}${'f'.repeat(53)}`
    const local: LocalAttachment = {
      endpointId,
      engineNetworkId: 'e'.repeat(64),
      networkId: network.id,
      mac: endpointMac(addresses),
      addresses,
      ...(copyTaskId && { copyTaskId }),
    }
    const [inner, outer] = [containerPort(endpointId), bridgePort(endpointId)]
    this.host.ip(
      `link add ${inner} mtu ${MTU} type veth peer name ${outer} netns ${this.dataPlane.namespace} mtu ${MTU}`,
    )
    const mode = network.ingress ? 'isolated on' : 'hairpin on'
    this.dataPlane.ip(
      `link set ${outer} master ${bridgeName(network)}`,
      `link set ${outer} type bridge_slave learning off flood off mcast_flood on ${mode}`,
      `link set ${outer} up`,
    )
    this.dataPlane.bridge(`fdb replace ${local.mac} dev ${outer} master static`)
    this.host.ip(`link set ${inner} netns ${place.namespace} name ${device}`)
    const lengths = network.ingress ? [this.block.prefix, this.block.prefixV6] : [24, 64]
    const all = network.ingress ? [...addresses, ...addresses.map((one) => gatewayIpv6(this.config, one))] : addresses
    place.exec('sysctl', '-qw', 'net.ipv6.conf.all.disable_ipv6=0', `net.ipv6.conf.${device}.accept_dad=0`)
    place.ip(
      `link set ${device} address ${local.mac}`,
      ...all.map((address) => `addr add ${address}/${address.includes(':') ? lengths[1] : lengths[0]} dev ${device}`),
      `link set ${device} up`,
      ...(network.ingress
        ? [`route add default via ${this.block.address}`, `-6 route add default via ${this.block.addressV6}`]
        : []),
    )
    this.locals.push(local)
    return local
  }

  /** Loads all rules. */
  load(): void {
    this.run(this.rules.full(this.store.state, this.locals))
  }

  run(change: RuleChange): void {
    this.host.nft(change.host)
    this.dataPlane.nft(change.dataPlane)
    if (change.flows.length === 0) return
    const conntrack = ({ namespace, args }: FlowCall) => this[namespace].attempt('conntrack', ...args).output
    const list = (where: FlowNamespace) =>
      flowListings(change.flows)
        .flatMap((call) => (call.namespace === where ? [conntrack(call)] : []))
        .join('\n')
    const listings = { host: list('host'), dataPlane: list('dataPlane') }
    for (const flow of change.flows) {
      if (flow.kind === 'others') this.dataPlane.nft(noteKnown(listings.dataPlane, new Set(flow.virtualIps)))
    }
    for (const call of flowDeletions(change.flows, listings, entryAddresses(this.config))) conntrack(call)
  }

  close(): void {
    this.dataPlane.close()
    this.host.close()
  }
}
