// Reserves each published TCP and UDP port on this node with a socket, so that other programs get EADDRINUSE and `ss`
// shows the port. These sockets receive nothing, since the host's nftables rules redirect all packets to tasks. If
// another program already uses a port, this node does not serve the port, and the node's report names the program.

import { ADDRESS_NOT_HERE, type DataPlaneProblem } from '../../api/networks/data-plane.ts'
import { addressAndPort, addressesHere, type NodeAddress } from '../../api/networks/publish-addresses.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { ServedPorts } from '../rules/published-ports.ts'
import { hasSctpListener, type ReservedPort, reservePort } from './port-sockets.ts'

export interface HostPort {
  readonly protocol: 'tcp' | 'udp' | 'sctp'
  readonly port: number
  /** Addresses, subnets and interfaces on which the port is open; absent or empty: all addresses. */
  readonly addresses?: readonly string[]
  /** A container may need the port in host mode, so the node serves it without a socket. */
  readonly isShared?: boolean
}

/** A placeholder for the socket of a port that is shared, or that was shared and is still used by a container. */
const NO_SOCKET: ReservedPort = { close: () => {} }

/** Returns text such as `8080/tcp`, which identifies the port in problems and rules. */
function hostPortKey({ protocol, port }: HostPort): string {
  return `${port}/${protocol}`
}

/** A port on one address of this node; `address` is empty for a port on all addresses. */
interface Binding {
  readonly key: string
  readonly port: HostPort
  readonly address: string
}

/** A host-mode port that is reserved for one container. */
interface Claim {
  readonly owner: string
  readonly port: HostPort
  /** Sockets by Binding.key. */
  readonly reserved: Map<string, ReservedPort>
}

export interface ReservedPortsOptions {
  /** Returns the name and process id of the program that uses a port, for messages; empty: unknown. */
  readonly ownerOf: (port: HostPort, address: string) => Promise<string>
  readonly addresses: () => readonly NodeAddress[]
  readonly sctpEndpoints: () => string
  readonly log: Log
}

export class ReservedPorts {
  readonly #options: ReservedPortsOptions
  /** Sockets of published ports by Binding.key. */
  readonly #reserved = new Map<string, { readonly socket: ReservedPort; readonly binding: Binding }>()
  readonly #problems = new Map<string, DataPlaneProblem>()
  /** Ports in the last call of `set` that are published on certain addresses only, as text such as `8080/tcp`. */
  #addressed: readonly string[] = []
  /** Host-mode ports of containers, by hostPortKey. */
  readonly #claims = new Map<string, Claim>()
  readonly #mutex = new Mutex()

  constructor(options: ReservedPortsOptions) {
    this.#options = options
  }

  /** Says which published and host-mode ports this node serves, and on which addresses. */
  get served(): ServedPorts {
    const at = new Map<string, string[]>(this.#addressed.map((key) => [key, []]))
    for (const { binding } of this.#reserved.values()) at.get(hostPortKey(binding.port))?.push(binding.address)
    for (const [key, { port, reserved }] of this.#claims) {
      if (isAddressed(port)) at.set(key, [...reserved.keys()].map(addressOf))
    }
    const taken = [...this.#problems.values()].map(({ subject }) => subject).filter((key) => !at.has(key))
    return { taken: new Set(taken), at }
  }

  get problems(): readonly DataPlaneProblem[] {
    return [...this.#problems.values()]
  }

  /**
   * Reserves these published ports on the node's current addresses, and releases all other published ports. A port that another program
   * used at the last call is tried again. Host-mode ports (see `claim`) stay reserved. Returns whether `served` or `problems` changed.
   */
  set(ports: readonly HostPort[]): Promise<boolean> {
    return this.#mutex.run(() => this.#set(ports))
  }

  /**
   * Reserves host-mode ports for one container until `release`. If one port is taken, none is reserved.
   * @throws {CodedError} PORT_TAKEN with the message that the engine has for this error
   */
  claim(owner: string, ports: readonly HostPort[]): Promise<void> {
    return this.#mutex.run(() => this.#claim(owner, ports))
  }

  /** Releases the container's ports. If a `claim` for it is still running, this waits for the end of the claim first. */
  release(owner: string): Promise<void> {
    return this.#mutex.run(async () => this.#release(owner))
  }

  #release(owner: string): void {
    for (const [key, claim] of this.#claims) {
      if (claim.owner !== owner) continue
      for (const reserved of claim.reserved.values()) reserved.close()
      this.#claims.delete(key)
    }
  }

  close(): void {
    for (const { socket } of this.#reserved.values()) socket.close()
    for (const { owner } of [...this.#claims.values()]) this.#release(owner)
    this.#reserved.clear()
  }

  async #claim(owner: string, ports: readonly HostPort[]): Promise<void> {
    for (const port of ports) {
      const key = hostPortKey(port)
      if (this.#claims.get(key)?.owner === owner) continue
      const isPublished = [...this.#reserved.values()].some(
        ({ binding }) => hostPortKey(binding.port) === key && !binding.port.isShared,
      )
      if (isPublished || this.#claims.has(key)) {
        this.#release(owner)
        throw new CodedError('PORT_TAKEN', `Bind for 0.0.0.0:${port.port} failed: port is already allocated`)
      }
      const bindings = this.#bindingsOf(port)
      if (bindings.length === 0) {
        this.#release(owner)
        throw new CodedError('PORT_TAKEN', notHere(port))
      }
      const reserved = new Map<string, ReservedPort>()
      this.#claims.set(key, { owner, port, reserved })
      for (const binding of bindings) await this.#reserveFor(owner, binding, reserved)
    }
  }

  async #reserveFor(owner: string, binding: Binding, reserved: Map<string, ReservedPort>): Promise<void> {
    const { key, port, address } = binding
    try {
      reserved.set(key, await this.#open(port, address))
    } catch (error) {
      this.#release(owner)
      if (errorCode(error) !== 'EADDRINUSE') throw error
      const by = await this.#options.ownerOf(port, address)
      const where = addressAndPort(address || '0.0.0.0', port.port)
      const reason = `listen ${port.protocol} ${where}: bind: address already in use`
      throw new CodedError('PORT_TAKEN', by ? `${reason} (by ${by})` : reason)
    }
  }

  async #set(ports: readonly HostPort[]): Promise<boolean> {
    const before = this.#fingerprint()
    this.#addressed = ports.filter(isAddressed).map(hostPortKey)
    const wanted = new Map(ports.flatMap((port) => this.#bindingsOf(port)).map((binding) => [binding.key, binding]))
    const absent = [...ports, ...[...this.#claims.values()].map(({ port }) => port)]
      .filter((port) => this.#bindingsOf(port).length === 0)
      .map((port): readonly [string, HostPort] => [`none:${hostPortKey(port)}`, port])
    for (const [key, reserved] of this.#reserved) {
      if (wanted.has(key) && !wanted.get(key)?.port.isShared) continue
      reserved.socket.close()
      this.#reserved.delete(key)
    }
    const absentKeys = new Set(absent.map(([key]) => key))
    for (const key of this.#problems.keys()) {
      if (!wanted.has(key) && !absentKeys.has(key)) this.#problems.delete(key)
    }
    for (const [key, port] of absent) {
      this.#problems.set(key, { code: ADDRESS_NOT_HERE, message: notHere(port), subject: hostPortKey(port) })
    }
    for (const binding of wanted.values())
      if ((this.#reserved.get(binding.key)?.socket ?? NO_SOCKET) === NO_SOCKET) await this.#reserve(binding)
    for (const claim of this.#claims.values()) if (isAddressed(claim.port)) await this.#followAddresses(claim)
    return before !== this.#fingerprint()
  }

  /** Reserves a host-mode port on the node's current addresses, which may have changed since the container started. */
  async #followAddresses({ port, reserved }: Claim): Promise<void> {
    const bindings = new Map(this.#bindingsOf(port).map((binding) => [binding.key, binding]))
    for (const [key, socket] of reserved) {
      if (bindings.has(key)) continue
      socket.close()
      reserved.delete(key)
    }
    for (const [key, binding] of bindings) {
      if (reserved.has(key)) continue
      try {
        reserved.set(key, await this.#open(port, binding.address))
      } catch (error) {
        this.#options.log.debug({ port: key, reason: errorMessage(error) }, 'could not reserve a host-mode port')
      }
    }
  }

  async #reserve(binding: Binding): Promise<void> {
    const { key, port, address } = binding
    try {
      this.#reserved.set(key, { socket: port.isShared ? NO_SOCKET : await this.#open(port, address), binding })
      if (this.#problems.delete(key)) this.#options.log.info({ port: key }, 'this node serves a published port again')
    } catch (error) {
      if (this.#problems.has(key) || this.#reserved.has(key)) return
      const inUse = errorCode(error) === 'EADDRINUSE'
      const isClaimed = this.#claims.has(hostPortKey(port))
      const owner = isClaimed ? 'a container' : inUse ? await this.#options.ownerOf(port, address) : ''
      const reason = inUse ? `in use on this node${owner && ` by ${owner}`}` : `not available: ${errorMessage(error)}`
      const message = `published port ${key} is ${reason}; this node does not serve it`
      this.#problems.set(key, { code: 'PORT_IN_USE', message, subject: hostPortKey(port) })
      this.#options.log.warn({ port: key, reason }, 'cannot serve a published port')
    }
  }

  /** @throws {Error} EADDRINUSE if another program has the port */
  async #open({ protocol, port }: HostPort, address: string): Promise<ReservedPort> {
    if (protocol !== 'sctp') return reservePort(protocol, port, address)
    if (hasSctpListener(this.#options.sctpEndpoints(), port, address)) {
      throw new CodedError('EADDRINUSE', `another program listens on port ${port}/sctp`)
    }
    return { close: () => {} }
  }

  #bindingsOf(port: HostPort): readonly Binding[] {
    if (!isAddressed(port)) return [{ key: hostPortKey(port), port, address: '' }]
    return addressesHere(port.addresses ?? [], this.#options.addresses()).map((address) => ({
      key: `${addressAndPort(address, port.port)}/${port.protocol}`,
      port,
      address,
    }))
  }

  #fingerprint(): string {
    const { taken, at } = this.served
    const addresses = [...at].map(([key, bound]) => `${key}=${bound.toSorted().join()}`)
    return [...this.#problems.keys(), '|', ...taken, '|', ...addresses].sort().join(' ')
  }
}

function isAddressed({ addresses = [] }: HostPort): boolean {
  return addresses.length > 0
}

/** Returns the address in the key of a binding, such as `10.0.0.5` in `10.0.0.5:8080/tcp`. */
function addressOf(key: string): string {
  return key.slice(0, key.lastIndexOf(':')).replace(/^\[(.*)\]$/, '$1')
}

function notHere(port: HostPort): string {
  const wanted = (port.addresses ?? []).join(', ')
  return `published port ${hostPortKey(port)} is for ${wanted}, which this node does not have; this node does not serve it`
}
