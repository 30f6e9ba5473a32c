// Resolves the host that an external service stands for, and leaves out the addresses that lead into a node or a network. The host is
// only ever asked outside the cluster, so it can equal a service's name without making a loop.

import { type NamedSubnet, networkSubnet, ownSubnets, refusedAddress } from '../../api/external/refused-address.ts'
import { completeRanges } from '../../api/networks/node-ranges.ts'
import { formatAddress, parseAddress, widthOf } from '../../lib/ip/cidr.ts'
import type { EngineNames } from '../driver/engine-names.ts'
import type { DesiredState } from '../records/desired-state.ts'
import type { HostAnswer, Resolved } from './answer.ts'
import type { HostLookups } from './host-lookups.ts'
import type { NameServer } from './lookup.ts'
import { RCODE, TYPE } from './message.ts'
import type { ExternalHost } from './name-table.ts'

export interface ExternalNamesOptions {
  readonly state: () => DesiredState
  readonly engine: { readonly names: EngineNames }
  readonly lookups: Pick<HostLookups, 'lookUp'>
  /** All addresses of this machine. */
  readonly ownAddresses: () => Promise<readonly string[]>
}

export interface Asker {
  readonly client: { readonly networkIds: readonly string[]; readonly serviceId?: string | undefined }
  readonly servers: readonly NameServer[]
}

/** The ports of a proxy whose record names none, because it publishes them in host mode. */
const USUAL_PROXY_PORTS: readonly number[] = [80, 443]

export class ExternalNames {
  readonly #options: ExternalNamesOptions

  constructor(options: ExternalNamesOptions) {
    this.#options = options
  }

  /** Never rejects. @param type TYPE.A or TYPE.AAAA */
  async resolve(target: ExternalHost, type: number, { client, servers }: Asker): Promise<Resolved> {
    const { addresses, ...outcome } = await this.#lookUp(target, type, servers)
    const closed = [
      ...ownSubnets(completeRanges(this.#options.state().self?.ranges)),
      ...(target.port === undefined ? this.#subnetsOf(client) : await this.#closedToProxy(target, target.port, client)),
    ]
    const allowed: string[] = []
    const refusals: string[] = []
    for (const address of addresses) {
      const reason = refusedAddress(address, closed)
      if (reason === undefined) allowed.push(formatAddress(address))
      else refusals.push(`${formatAddress(address)} is ${reason}`)
    }
    return { ...outcome, allowed, refusals }
  }

  async #lookUp({ host, port }: ExternalHost, type: number, servers: readonly NameServer[]): Promise<HostAnswer> {
    const literal = parseAddress(host)
    if (literal) {
      const addresses = (literal.family === 4) === (type === TYPE.A) ? [literal] : []
      return { rcode: RCODE.NOERROR, ttlSeconds: Number.POSITIVE_INFINITY, addresses }
    }
    return this.#options.lookups.lookUp({ host, type, servers, isForProxy: port !== undefined })
  }

  /** At such an address, the client would reach a container in place of the host. Other networks are closed to it anyway. */
  #subnetsOf({ networkIds }: Asker['client']): readonly NamedSubnet[] {
    const { networks } = this.#options.state()
    return networkIds
      .flatMap((id) => networks.get(id) ?? [])
      .flatMap(({ name, subnets }) => subnets.map(({ subnet }) => networkSubnet(name, subnet)))
  }

  async #closedToProxy(
    { service }: ExternalHost,
    port: number,
    proxy: Asker['client'],
  ): Promise<readonly NamedSubnet[]> {
    const { state, engine, ownAddresses } = this.#options
    const { services, peers } = state()
    const networks = [...(service.externalRoutes?.subnets ?? []), ...engine.names.subnets]
    const closed = networks.map(({ network, subnet }) => networkSubnet(network, subnet))
    const { ports = [], portsAt = [], sharedPorts = [] } = services.get(`${proxy.serviceId}/${service.networkId}`) ?? {}
    const own = [...ports, ...portsAt, ...sharedPorts].flatMap((one) => (one.protocol === 'tcp' ? one.published : []))
    if (!(own.length > 0 ? own : USUAL_PROXY_PORTS).includes(port)) return closed
    // A node knows only one address of each other node. The proxy at any further address refuses it as its own, which ends the loop.
    const nodes = [...[...peers.values()].map(({ address }) => address), ...(await ownAddresses())]
    const what = `the address of a node, and port ${port} there is the proxy itself`
    const ofNodes = nodes.flatMap((text) => parseAddress(text) ?? [])
    return [...closed, ...ofNodes.map((one) => ({ subnet: `${formatAddress(one)}/${widthOf(one.family)}`, what }))]
  }
}
