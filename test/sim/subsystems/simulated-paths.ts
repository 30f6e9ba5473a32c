// Data planes without a leader: production's watch and bypass on each node, over a simulated network whose kernels send probes back.

import {
  balancedOver,
  type DataPlaneRecord,
  type OverlayEndpoint,
  type Peer,
} from '../../../src/api/networks/data-plane.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { Bypass } from '../../../src/overlay/probe/bypass.ts'
import { type Channel, type Findings, NO_FINDINGS, PathWatch } from '../../../src/overlay/probe/path-watch.ts'
import { type DesiredState, DesiredStore } from '../../../src/overlay/records/desired-state.ts'
import type { Connection } from '../../../src/overlay/rules/open-connections.ts'
import { endpoint, INGRESS, localOf, network, peer } from '../../overlay/support/records.ts'
import { StallingClock } from '../world/stalling-clock.ts'
import { VirtualClock } from '../world/virtual-clock.ts'

/** Lets packets of at most `mtu` bytes pass between two hosts; an end that is undefined means every host. */
export interface Obstacle {
  readonly from?: PathNode
  readonly to?: PathNode
  /** undefined: both tunnels */
  readonly encrypted?: boolean
  readonly mtu: number
}

export interface PathNode {
  readonly peer: Peer
  readonly clock: StallingClock
  state: DesiredState
  /** Outlives the process, as the rules in the kernel do. */
  readonly bypass: Bypass
  /** undefined while swarmd-net does not run */
  watch: PathWatch | undefined
  saved: Findings
  /** what waits in the socket */
  readonly inbox: Buffer[]
  isOn: boolean
  sent: number
}

export interface PathsOptions {
  readonly nodes: number
  /** the number of each node with a task, for each task of each service */
  readonly placement: readonly number[]
  readonly random: SeededRandom
}

const NETWORKS = [
  INGRESS,
  network('plain', 4097),
  network('secret', 4098, { encrypted: true }),
  network('small', 4099, { mtu: 1000 }),
]
/** There is a service on each network, which has its name. */
export const SERVICES: readonly string[] = NETWORKS.map(({ id }) => id)
const IP_AND_UDP_BYTES = 28

export class SimulatedPaths {
  readonly clock = new VirtualClock()
  readonly nodes: readonly PathNode[]
  readonly endpoints: readonly OverlayEndpoint[]
  readonly obstacles = new Set<Obstacle>()
  readonly deadTasks = new Set<string>()
  onEndedByPeer: (node: PathNode, connections: readonly Connection[]) => void = () => {}
  lossRate = 0
  latencyMs = 1
  readonly #random: SeededRandom
  readonly #store = new DesiredStore()

  constructor({ nodes, placement, random }: PathsOptions) {
    this.#random = random
    const peers = Array.from({ length: nodes }, (_, at) =>
      peer(at + 1, `192.0.2.${at + 1}`, { encryptionKeys: ['key'], answersProbes: true }),
    )
    this.endpoints = SERVICES.flatMap((id) =>
      placement.map((number, at) => endpoint(`${id}.${at}`, id, number, [`10.0.1.${at + 2}`], { serviceId: id })),
    )
    const store = this.#store
    const set: readonly DataPlaneRecord[] = [
      ...peers.map((one) => ({ kind: 'peer', peer: one }) as const),
      ...NETWORKS.map((one) => ({ kind: 'overlay-network', network: one }) as const),
      ...this.endpoints.map((one) => ({ kind: 'end-point', endpoint: one }) as const),
    ]
    const keys = store.apply({ self: undefined, revision: 1, complete: true, set, removed: [] })
    this.nodes = peers.map((own): PathNode => {
      const state = { ...store.state, self: { ...own, dataPathPort: own.port } }
      const bypass = new Bypass(
        () => state,
        (other) => this.nodes[own.number - 1]?.watch?.contactWith(other),
      )
      bypass.follow(keys)
      const clock = new StallingClock(this.clock)
      return { peer: own, clock, state, bypass, watch: undefined, saved: NO_FINDINGS, inbox: [], isOn: true, sent: 0 }
    })
    for (const node of this.nodes) this.clock.setTimer(random.below(2_000), () => this.start(node))
  }

  nodeOf({ nodeNumber }: OverlayEndpoint): PathNode {
    return this.nodes[nodeNumber - 1]!
  }

  /** The end points to which the node sends new connections. */
  chosen({ bypass }: PathNode, service: string): readonly OverlayEndpoint[] {
    const all = [...bypass.state.endpoints.values()].filter(({ serviceId }) => serviceId === service)
    return balancedOver(all, false)
  }

  /** Whether a connection from the node to the end point would work. */
  works(from: PathNode, { taskId, networkId, nodeNumber }: OverlayEndpoint): boolean {
    const to = this.nodes[nodeNumber - 1]!
    const [encrypted, bytes] = [networkId === 'secret', networkId === 'small' ? 1050 : 1500]
    const isReached =
      from === to || (this.#passes(from, to, encrypted, bytes) && this.#passes(to, from, encrypted, bytes))
    return isReached && !this.deadTasks.has(taskId)
  }

  start(node: PathNode): void {
    if (node.watch || !node.isOn) return
    const isHere = (one: OverlayEndpoint): boolean => this.nodeOf(one) === node && !this.deadTasks.has(one.taskId)
    node.watch = new PathWatch({
      state: () => node.state,
      locals: () => this.endpoints.filter(isHere).map(localOf),
      canSend: () => true,
      send: ({ number }, channel, datagram) => this.#send(node, this.nodes[number - 1]!, channel, datagram),
      onFindings: (findings) => {
        node.saved = findings
        node.bypass.avoid(findings)
      },
      onEndedByPeer: (connections) => this.onEndedByPeer(node, connections),
      clock: node.clock,
      random: this.#random.fork(),
    })
    node.watch.start(node.saved)
    node.bypass.avoid(node.watch.findings)
    this.#read(node)
  }

  stop(node: PathNode): void {
    node.watch?.stop()
    node.watch = undefined
  }

  /** As in Node.js, the timers that are due fire before the messages are read. */
  resume(node: PathNode): void {
    node.clock.resume()
    this.clock.setTimer(1, () => this.#read(node))
  }

  powerOff(node: PathNode): void {
    this.stop(node)
    node.isOn = false
    node.inbox.length = 0
    for (const one of this.endpoints) if (this.nodeOf(one) === node) this.deadTasks.add(one.taskId)
  }

  /** All nodes get the records that a leader sends when the node goes down, or when its tasks have their places back. */
  setDown(node: PathNode, isDown: boolean): void {
    const { answersProbes: _, ...silent } = node.peer
    const own = this.endpoints.filter((one) => this.nodeOf(one) === node)
    const marks = isDown && { serving: false, lost: true, unknown: true }
    const set: readonly DataPlaneRecord[] = [
      { kind: 'peer', peer: isDown ? { ...silent, mayAnswerProbes: true } : node.peer },
      ...own.map((one) => ({ kind: 'end-point', endpoint: { ...one, ...marks } }) as const),
    ]
    const keys = this.#store.apply({ self: undefined, revision: 1, complete: false, set, removed: [] })
    for (const { watch, bypass } of this.nodes) {
      watch?.changed()
      if (isDown) watch?.hurry()
      bypass.follow(keys)
    }
  }

  setDead(one: OverlayEndpoint, isDead: boolean): void {
    if (isDead) this.deadTasks.add(one.taskId)
    else this.deadTasks.delete(one.taskId)
    this.nodeOf(one).watch?.changed()
  }

  /** The task's node drops its record, as after an update that all other nodes have missed. */
  removeUnnoticed(one: OverlayEndpoint): void {
    const node = this.nodeOf(one)
    const endpoints = new Map([...node.state.endpoints].filter(([, { taskId }]) => taskId !== one.taskId))
    node.state = { ...node.state, endpoints }
    this.setDead(one, true)
  }

  #passes(from: PathNode, to: PathNode, encrypted: boolean, bytes: number): boolean {
    const stops = (one: Obstacle): boolean =>
      (one.from ?? from) === from &&
      (one.to ?? to) === to &&
      (one.encrypted ?? encrypted) === encrypted &&
      bytes > one.mtu
    return from.isOn && to.isOn && ![...this.obstacles].some(stops)
  }

  #send(from: PathNode, to: PathNode, channel: Channel, datagram: Buffer): void {
    const encrypted = channel === 'encrypted-probe'
    const bytes = datagram.length + IP_AND_UDP_BYTES + (encrypted ? 130 : 50)
    const arrives = (a: PathNode, b: PathNode): boolean =>
      this.#passes(a, b, encrypted, bytes) && this.#random.float() >= this.lossRate
    from.sent++
    if (!arrives(from, to) || (channel !== 'notice' && !arrives(to, from))) return
    const reader = channel === 'notice' ? to : from
    this.clock.setTimer(this.latencyMs * (1 + this.#random.float()), () => {
      reader.inbox.push(datagram)
      this.#read(reader)
    })
  }

  #read({ watch, clock, inbox }: PathNode): void {
    if (watch && !clock.isStalled) for (const datagram of inbox.splice(0)) watch.receive(datagram)
  }
}
