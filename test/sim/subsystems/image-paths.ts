// The ways of an image between two nodes in `images` runs: production's links and commands, on simulated sockets. An archive is a text.

import { setMaxListeners } from 'node:events'
import { text } from 'node:stream/consumers'
import type { StreamFrame } from '../../../src/api/messages/dispatcher.ts'
import type { NodeCommand } from '../../../src/api/messages/node-command.ts'
import { Tunnel } from '../../../src/api/messages/tunnel.ts'
import { unlessAborted } from '../../../src/lib/async/scope.ts'
import { silentLog } from '../../../src/lib/log.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import { Links } from '../../../src/manager/links/links.ts'
import { NodeCommands } from '../../../src/manager/links/node-commands.ts'
import { passImage } from '../../../src/manager/links/pass-image.ts'
import { LinkGate, NodeLinks } from '../../../src/worker/links/node-links.ts'
import { type CommandParts, type NodeImages, serveCommand } from '../../../src/worker/streams/serve-command.ts'
import type { Dispatched } from '../../manager/support/dispatched.ts'
import { LINK_FAULTS, type LinkFault, SimulatedSockets } from '../machine/simulated-sockets.ts'
import { type ClusterProperty, ClusterViolation } from '../world/cluster-violation.ts'

const PLAN = { paths: [], isBare: false, added: [] }
const INTRUDER = 'intruder'
/** Enough for a dial in vain, and to notice that a link has stopped. */
const PASS_MS = 22_000
const REASONS: Readonly<Record<LinkFault, string>> = {
  'a port is taken': 'is in use',
  'a port is dropped': 'does not answer',
  'a path loses the data': 'data has stopped arriving',
}

export interface ImagePathsOptions {
  readonly world: Dispatched
  readonly nodeIds: readonly string[]
  readonly random: SeededRandom
  readonly mark: (branch: string) => void
  readonly fail: (violation: ClusterViolation) => void
}

export class ImagePaths {
  readonly #options: ImagePathsOptions
  readonly #nodes = new Map<string, { readonly sockets: SimulatedSockets; readonly parts: CommandParts }>()
  readonly #sessions = new Map<string, AbortController>()
  readonly #commands: NodeCommands
  /** a node of the cluster that learns each ticket */
  readonly #intruder: LinkGate
  #links: Links

  constructor(options: ImagePathsOptions) {
    const { world, nodeIds, random } = options
    const { clock, network } = world
    const socketsOf = (host: string) => new SimulatedSockets({ ...options, host, network, clock })
    const identityOf = (nodeId: string) => ({ nodeId, clusterId: '', role: 'worker' }) as const
    const images: NodeImages = async (command, bytes, signal) => {
      if (command.kind !== 'send-image')
        return [await unlessAborted(text(bytes.iterator({ destroyOnReturn: false })), signal)]
      bytes.write(command.name.slice(0, 4))
      await sleep(clock, random.below(800), signal)
      signal.throwIfAborted()
      return void bytes.write(command.name.slice(4))
    }
    this.#options = options
    for (const id of nodeIds) {
      const sockets = socketsOf(id)
      this.#nodes.set(id, {
        sockets,
        parts: { images, links: new NodeLinks(sockets.of(id, identityOf(id)), clock), clock },
      })
    }
    this.#intruder = new LinkGate(socketsOf(INTRUDER).of(INTRUDER, identityOf(INTRUDER)), clock)
    this.#commands = new NodeCommands(async (nodeId, command) => this.#give(nodeId, command), clock)
    this.#links = this.#newLinks()
  }

  get openSockets(): number {
    return [...this.#nodes.values()].reduce((sum, { sockets }) => sum + sockets.open, 0)
  }

  setFaultRate(rate: number): void {
    for (const { sockets } of this.#nodes.values()) sockets.faultRate = rate
  }

  /** Random faults are often overtaken by an election, so each fault also has to end in a detour by itself. */
  async tryEachFault(nodeIds: readonly [string, string]): Promise<void> {
    const { clock } = this.#options.world
    for (const fault of LINK_FAULTS) {
      // The nodes close the last link a moment after the leader.
      await clock.advance(100)
      for (const { sockets } of this.#nodes.values()) sockets.lastingFault = fault
      this.newLeader()
      await clock.wait(this.pass('image:1', nodeIds, new AbortController().signal), 2 * PASS_MS)
      const reason = this.#links.detours()[0]?.reason ?? 'no detour'
      if (!reason.includes(REASONS[fault])) this.#fail('convergence', `${fault}, but the leader says: ${reason}`)
    }
  }

  newLeader(): void {
    this.#links = this.#newLinks()
  }

  endSession(nodeId: string): void {
    this.#sessions.get(nodeId)?.abort()
    this.#sessions.delete(nodeId)
  }

  /** @returns whether the image has passed through the leader */
  async pass(image: string, nodeIds: readonly [string, string], signal: AbortSignal): Promise<boolean> {
    let isRelayed = false
    const relay = async (): Promise<readonly string[]> => {
      isRelayed = true
      return [image]
    }
    const late = this.#options.world.clock.setTimer(PASS_MS, () => this.#fail('convergence', `${image} is stuck`))
    const route = { nodeIds, commands: this.#commands, links: this.#links, signal: AbortSignal.any([signal]) }
    const [loaded] = await passImage(route, image, PLAN, relay).finally(() => late.cancel())
    if (loaded !== image) this.#fail('an image arrives whole or not at all', `${loaded} in place of ${image}`)
    this.#options.mark(isRelayed ? 'links: a detour' : 'links: direct')
    return isRelayed
  }

  #newLinks(): Links {
    const { world, random } = this.#options
    return new Links({ view: world.store, commands: this.#commands, clock: world.clock, random, log: silentLog })
  }

  #give(nodeId: string, command: NodeCommand): Tunnel {
    const { clock, network } = this.#options.world
    const session = this.#sessions.get(nodeId) ?? new AbortController()
    this.#sessions.set(nodeId, session)
    setMaxListeners(0, session.signal)
    const latencyMs = network.latencyMs()
    const towards = (other: () => Tunnel) => ({
      send: (frame: StreamFrame) => void clock.setTimer(latencyMs, () => other().receive(frame)),
      close: () => void clock.setTimer(latencyMs, () => other().lost()),
    })
    const near: Tunnel = new Tunnel(towards(() => far))
    const far: Tunnel = new Tunnel(towards(() => near))
    void serveCommand(this.#nodes.get(nodeId)!.parts, command, far, session.signal)
    if (command.kind === 'link') {
      this.#intruder
        .dial({ ...command, peerId: nodeId }, `${nodeId}:${command.port}`, new AbortController().signal)
        .then(
          () => this.#fail('a link joins the nodes that the leader has named', `${nodeId} has let another one in`),
          () => {},
        )
    }
    return near
  }

  #fail(property: ClusterProperty, detail: string): void {
    this.#options.fail(new ClusterViolation(property, detail))
  }
}
