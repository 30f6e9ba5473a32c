// Manages this node's WireGuard tunnels, for encrypted networks or all traffic: chooses an implementation, creates keys,
// configures and repairs devices, peers and routes, and rotates keys without packet loss. If a tunnel fails, a
// blackhole route discards its packets, so that they never leave unencrypted.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { EncryptionStage } from '../../api/networks/cluster-encryption.ts'
import type { Peer } from '../../api/networks/data-plane.ts'
import { completeRanges, halvesOf, type NodeRanges } from '../../api/networks/node-ranges.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import { type Command, hostCommand } from '../kernel/commands.ts'
import { wireguardSettings, writing } from '../kernel/settings.ts'
import { type DataPlaneConfig, wireguardDevice, wireguardSubnetV6 } from '../records/data-plane-config.ts'
import { type DesiredState, encryptionStage, type Self, usesWireguard } from '../records/desired-state.ts'
import type { TunnelDriver } from './driver.ts'
import { KernelDriver } from './kernel-driver.ts'
import { makeKey, readKeys, writeKeys } from './key-file.ts'
import { blackholeCommands, linkCommands, type ObservedLinks, observeLinks } from './links.ts'
import {
  deviceChanges,
  deviceOf,
  hostCidr,
  type ObservedDevice,
  type OwnKey,
  planTunnels,
  type Slot,
  slotOf,
  type TunnelDevice,
  type TunnelPeer,
  type Tunnels,
  wireguardPort,
} from './plan.ts'
import { formatAnnouncement, nextRotation } from './rotation.ts'
import { UserspaceDriver } from './userspace-driver.ts'

export interface EncryptionOptions {
  readonly config: Pick<DataPlaneConfig, 'instance'>
  /** swarmd-net's state directory; keys, sockets and logs go into `wireguard/` there. */
  readonly stateDirectory: string
  /** Called when `publicKeys`, `problem` or `unreached` has a new result, which the managers need to know. */
  readonly changed: () => void
  readonly log: Log
  readonly clock: Clock
  /** Path of the host's network namespace; default: this process's own. */
  readonly hostNamespace?: string
}

/** How often handshakes are read while a rotation or the cluster's encryption waits for them. */
const HANDSHAKE_POLL_MS = 1000
const RESTART_DELAY_MS = { first: 200, max: 10_000 }
const SLOTS: readonly Slot[] = ['a', 'b']

export class Encryption {
  readonly #options: EncryptionOptions
  readonly #command: Command
  readonly #keyPath: string
  #driver: TunnelDriver | undefined
  /** Why this node can't use WireGuard; empty: it can. */
  #missing = ''
  /** Error of the last attempt to configure the tunnels; empty: the attempt succeeded. */
  #failure = ''
  #keys: readonly OwnKey[] = []
  #newestAtMs = 0
  #settledAtMs: number | undefined
  #self: Self | undefined
  #peers: readonly Peer[] = []
  #needed = false
  #stage: EncryptionStage = 'off'
  #unreached: readonly string[] = []
  /** Whether all WireGuard devices have been removed. */
  #isDown = false
  /** Peers with which each device was last configured, by the device's name. */
  readonly #configured = new Map<string, ReadonlyMap<string, TunnelPeer>>()
  readonly #handshakeAges = new Map<string, number>()
  readonly #mutex = new Mutex()
  #timer: Timer | undefined
  #restarts = 0
  #closed = false

  constructor(options: EncryptionOptions) {
    this.#options = options
    this.#command = hostCommand(options.hostNamespace ?? '')
    this.#keyPath = join(options.stateDirectory, 'wireguard', 'keys.json')
  }

  /** Chooses a WireGuard implementation and reads this node's keys. Never rejects: `problem` returns the error. */
  async open(): Promise<void> {
    const found = await this.#findDriver()
    if (typeof found === 'string') {
      this.#missing = found
      return
    }
    try {
      this.#keys = await readKeys(this.#keyPath, this.#options.clock, this.#options.log)
      this.#newestAtMs = this.#options.clock.nowMs()
      if (this.#keys.length === 0) await this.#keep([makeKey(1)])
      this.#driver = found
      this.#missing = ''
    } catch (error) {
      this.#keys = []
      this.#missing = errorMessage(error)
    }
  }

  /** Values for DataPlaneReport.encryptionKeys; empty: this node can't encrypt. */
  publicKeys(): readonly string[] {
    return this.#keys.map(({ generation, publicKey }) =>
      formatAnnouncement({ generation, publicKey, port: wireguardPort(this.#options.config, slotOf(generation)) }),
    )
  }

  /** Why encrypted networks do not work on this node; empty: they work. */
  problem(): string {
    return this.#missing || this.#failure
  }

  /** The ids of the peers whose first handshake the cluster's encryption waits for. */
  unreached(): readonly string[] {
    return this.#unreached
  }

  /**
   * Resolves when the tunnels match `state`, or when changing them has failed (see `problem`). Devices exist
   * only while something needs them.
   */
  async apply(state: DesiredState): Promise<void> {
    const peers = [...state.peers.values()]
    const needed = usesWireguard(state)
    const left = this.#self !== undefined && state.self === undefined
    const hasMoved = JSON.stringify(this.#self?.ranges) !== JSON.stringify(state.self?.ranges)
    if (hasMoved) this.#isDown = false
    const same =
      !hasMoved &&
      this.#self?.number === state.self?.number &&
      this.#needed === needed &&
      this.#peers.length === peers.length &&
      peers.every((peer, at) => peer === this.#peers[at])
    this.#self = state.self
    this.#peers = peers
    this.#needed = needed
    this.#stage = encryptionStage(state)
    if (left) await this.#mutex.run(() => this.#resetKeys())
    // most changes do not affect the tunnels: then this only waits for a repair that is already running
    await (same ? this.#mutex.idle() : this.#mutex.run(() => this.#reconcile()))
  }

  /** Compares devices and routes with the plan, and repairs the differences. Returns the repairs, for the log. */
  audit(): Promise<readonly string[]> {
    return this.#mutex.run(() => this.#reconcile())
  }

  /**
   * Starts a rotation: this node announces a new key, and every other node then creates a new key, too.
   * Resolves when this node's key is announced.
   * @throws {CodedError} ENCRYPTION_UNAVAILABLE; ROTATION_UNDER_WAY while the last rotation is not complete
   */
  rotate(): Promise<void> {
    return this.#mutex.run(async () => {
      const [newest] = this.#keys
      if (!newest || !this.#driver) throw new CodedError('ENCRYPTION_UNAVAILABLE', this.problem())
      if (this.#keys.length > 1) {
        const message = 'the keys of encrypted networks are being changed already: try again in a minute'
        throw new CodedError('ROTATION_UNDER_WAY', message, { retryable: true })
      }
      await this.#keep([makeKey(newest.generation + 1), newest])
      await this.#reconcile()
    })
  }

  /** Stops repairing the tunnels and rotating keys. WireGuard devices and wireguard-go keep running. */
  async close(): Promise<void> {
    this.#closed = true
    this.#timer?.cancel()
    await this.#mutex.idle()
  }

  /** Removes a node's devices and routes, but not its keys. */
  static async remove(options: Omit<EncryptionOptions, 'changed'>): Promise<void> {
    const encryption = new Encryption({ ...options, changed: () => {} })
    const links = await observeLinks(encryption.#command, options.config)
    await encryption.#removeDevices(encryption.#userspace(), SLOTS, links)
    await encryption.#command(
      ['ip', '-batch', '-'],
      `${blackholeCommands(options.config, links, [], false).join('\n')}\n`,
    )
    await encryption.close()
  }

  async #findDriver(): Promise<TunnelDriver | string> {
    const probe = `${deviceOf(this.#options.config, 1)}p`
    await this.#command(['ip', 'link', 'delete', probe])
    const inKernel = (await this.#command(['ip', 'link', 'add', probe, 'type', 'wireguard'])).status === 0
    if (inKernel) {
      await this.#command(['ip', 'link', 'delete', probe])
      if ((await this.#command(['wg', '--version'])).status === 0) return new KernelDriver({ command: this.#command })
    }
    const installed = (await this.#command(['sh', '-c', 'command -v wireguard-go'])).status === 0
    if (installed && existsSync('/dev/net/tun')) return this.#userspace()
    if (installed) return 'wireguard-go is installed, but this machine has no /dev/net/tun'
    return inKernel
      ? "the kernel's WireGuard can't be configured: neither wg (wireguard-tools) nor wireguard-go is installed"
      : 'the kernel has no WireGuard, and wireguard-go is not installed'
  }

  #userspace(): UserspaceDriver {
    return new UserspaceDriver({
      directory: join(this.#options.stateDirectory, 'wireguard'),
      hostNamespace: this.#options.hostNamespace ?? '',
      command: this.#command,
      clock: this.#options.clock,
      ended: (device) => this.#ended(device),
    })
  }

  #ended(device: string): void {
    if (this.#closed) return
    this.#options.log.warn({ device }, 'wireguard-go ended')
    this.#wakeAfter(backoffMs(RESTART_DELAY_MS, this.#restarts++))
  }

  /** Changes devices, peers and routes to match the plan. Must be called through `#mutex`, so that calls never overlap. */
  async #reconcile(): Promise<readonly string[]> {
    if (this.#closed) return []
    if (!this.#driver && this.#needed) {
      // The administrator may have installed WireGuard since the last check.
      await this.open()
      this.#options.changed()
    }
    const driver = this.#driver
    if (!driver) return this.#stage === 'off' ? [] : this.#keepBlackholes().catch(() => [])
    const before = this.problem()
    const unreachedBefore = this.#unreached.join()
    // Until the devices have answered, no handshake counts.
    const others = this.#peers.filter(({ nodeId }) => nodeId !== this.#self?.nodeId)
    let unreached: readonly string[] = others.map(({ nodeId }) => nodeId)
    const done: string[] = []
    try {
      await this.#rotateKeys()
      if (!this.#self || !this.#needed) await this.#takeDown(driver)
      else unreached = await this.#bringUp(driver, this.#self, done)
      this.#failure = ''
      if (done.length === 0) this.#restarts = 0
    } catch (error) {
      this.#failure = errorMessage(error)
      this.#wakeAfter(RESTART_DELAY_MS.max)
      if (before !== this.#failure)
        this.#options.log.error({ error: this.#failure }, 'could not configure the WireGuard tunnels')
    }
    this.#unreached = this.#stage === 'handshakes' ? unreached : []
    if (before !== this.problem() || unreachedBefore !== this.#unreached.join()) this.#options.changed()
    if (this.#keys.length > 1 || this.#unreached.length > 0) this.#wakeAfter(HANDSHAKE_POLL_MS)
    return done
  }

  /** Removes all devices. Does nothing if they are already removed, since most nodes never have an encrypted network. */
  async #takeDown(driver: TunnelDriver): Promise<void> {
    if (this.#isDown) return
    const { config } = this.#options
    const links = await observeLinks(this.#command, config)
    await this.#removeDevices(driver, SLOTS, links)
    const stale = blackholeCommands(config, links, [subnetOf(this.#self)], false)
    if (stale.length > 0) await this.#ip(stale)
    this.#isDown = true
  }

  /** Without these routes, packets for the tunnels would take the default route whenever a device is missing. @returns the changes */
  async #keepBlackholes(links?: ObservedLinks): Promise<readonly string[]> {
    const { config } = this.#options
    const ranges = this.#rangesV6()
    const subnets = [subnetOf(this.#self), ...(ranges ? [wireguardSubnetV6(ranges)] : [])]
    const commands = blackholeCommands(config, links ?? (await observeLinks(this.#command, config)), subnets, true)
    if (commands.length > 0) await this.#ip(commands)
    return commands
  }

  /** undefined unless the tunnels carry IPv6. */
  #rangesV6(): NodeRanges | undefined {
    return this.#stage !== 'off' && this.#self?.address.includes(':') ? completeRanges(this.#self.ranges) : undefined
  }

  /** @returns `Tunnels.unreached` */
  async #bringUp(driver: TunnelDriver, self: Self, done: string[]): Promise<readonly string[]> {
    const { config } = this.#options
    this.#isDown = false
    const observed = new Map<string, ObservedDevice>()
    for (const { generation } of this.#keys) {
      const name = deviceOf(config, generation)
      const device = await driver.observe(name)
      if (device) observed.set(name, device)
    }
    this.#noteHandshakes(observed)
    const tunnels = this.#plan(self)
    this.#settledAtMs = tunnels.settled ? (this.#settledAtMs ?? this.#options.clock.nowMs()) : undefined
    const links = await observeLinks(this.#command, config)
    done.push(...(await this.#keepBlackholes(links)))
    for (const device of tunnels.devices) {
      let seen = observed.get(device.name)
      if (!seen) {
        await driver.create(device.name, device.mtu)
        this.#configured.delete(device.name)
        seen = { privateKey: '', port: 0, peers: new Map() }
        done.push(`device ${device.name} created`)
      }
      const lacksIpv6 =
        tunnels.addressV6 && !links.devices.get(device.name)?.addresses.includes(hostCidr(tunnels.addressV6))
      if (!observed.has(device.name) || lacksIpv6) await this.#switchIpv6(device.name, tunnels.addressV6 !== undefined)
      await this.#configure(driver, device, seen, done)
    }
    // The audit would come too late for the routes below: udev overwrites the settings of a new link a moment after its creation.
    await this.#command(['sysctl', ...writing(wireguardSettings(config))])
    const names = tunnels.devices.map(({ name }) => name)
    const fresh = done.length > 0 ? await observeLinks(this.#command, config) : links
    const commands = linkCommands(tunnels, fresh)
    if (commands.length > 0) await this.#ip(commands)
    done.push(...commands)
    for (const slot of SLOTS) {
      const name = wireguardDevice(config, slot)
      if (!names.includes(name) && fresh.devices.has(name)) await this.#removeDevices(driver, [slot], fresh)
    }
    return tunnels.unreached
  }

  async #configure(driver: TunnelDriver, device: TunnelDevice, seen: ObservedDevice, done: string[]): Promise<void> {
    const changes = deviceChanges(device, seen, this.#configured.get(device.name) ?? new Map())
    if (changes.length === 0) return
    await driver.configure(device.name, changes)
    this.#configured.set(device.name, device.peers)
    done.push(...changes.map(({ kind }) => `${device.name}: ${kind}`))
  }

  async #switchIpv6(name: string, isOn: boolean): Promise<void> {
    await this.#command(['sysctl', ...writing({ [`net.ipv6.conf.${name}.disable_ipv6`]: isOn ? '0' : '1' })])
  }

  #plan(self: Self): Tunnels {
    return planTunnels({
      config: this.#options.config,
      subnet: subnetOf(self),
      ranges: this.#rangesV6(),
      self,
      peers: this.#peers,
      keys: this.#keys,
      handshakeAges: this.#handshakeAges,
    })
  }

  #noteHandshakes(observed: ReadonlyMap<string, ObservedDevice>): void {
    this.#handshakeAges.clear()
    const now = this.#options.clock.wallMs() / 1000
    for (const { peers } of observed.values())
      for (const [publicKey, { handshakeAt }] of peers)
        if (handshakeAt > 0) this.#handshakeAges.set(publicKey, Math.max(0, now - handshakeAt))
  }

  async #rotateKeys(): Promise<void> {
    const step = nextRotation({
      generations: this.#keys.map(({ generation }) => generation),
      peers: this.#peers,
      settledAtMs: this.#settledAtMs,
      newestAtMs: this.#newestAtMs,
      nowMs: this.#options.clock.nowMs(),
    })
    switch (step.kind) {
      case 'none':
        break
      case 'make': {
        const kept = this.#keys.filter(({ generation }) => step.keep.includes(generation))
        await this.#keep([makeKey(step.generation), ...kept])
        break
      }
      case 'drop':
        await this.#keep(this.#keys.filter(({ generation }) => generation !== step.generation))
        break
    }
  }

  /** Replaces all keys after the node has left its cluster, since the nodes of that cluster still know the old ones. */
  async #resetKeys(): Promise<void> {
    if (this.#driver) await this.#keep([makeKey(1)])
  }

  async #keep(keys: readonly OwnKey[]): Promise<void> {
    await writeKeys(this.#keyPath, keys)
    if (keys[0]?.generation !== this.#keys[0]?.generation) this.#newestAtMs = this.#options.clock.nowMs()
    this.#keys = keys
    this.#settledAtMs = undefined
    this.#options.log.info(
      { generations: keys.map(({ generation }) => generation) },
      'the WireGuard keys of this node have changed',
    )
    this.#options.changed()
  }

  async #removeDevices(driver: TunnelDriver, slots: readonly Slot[], links: ObservedLinks): Promise<void> {
    const { config } = this.#options
    for (const slot of slots) {
      const name = wireguardDevice(config, slot)
      if (!links.devices.has(name) && !this.#configured.has(name)) continue
      this.#configured.delete(name)
      await driver.remove(name)
    }
  }

  async #ip(commands: readonly string[]): Promise<void> {
    const { status, stderr } = await this.#command(['ip', '-batch', '-'], `${commands.join('\n')}\n`)
    if (status !== 0) throw new Error(`ip: ${stderr.trim()}`)
  }

  #wakeAfter(delayMs: number): void {
    this.#timer?.cancel()
    if (this.#closed) return
    this.#timer = this.#options.clock.setTimer(delayMs, () => void this.#mutex.run(() => this.#reconcile()))
  }
}

function subnetOf(self: Self | undefined): string {
  return halvesOf(completeRanges(self?.ranges)).wireguard
}
