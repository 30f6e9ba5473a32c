// The data plane of a case's node. It runs the production probes, so it learns of dead tasks and silent peers as late as a real node does.

import { balancedOver, type DataPlaneKey, type OverlayEndpoint } from '../../../src/api/networks/data-plane.ts'
import type { Random } from '../../../src/lib/random.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import { Bypass } from '../../../src/overlay/probe/bypass.ts'
import { PathWatch } from '../../../src/overlay/probe/path-watch.ts'
import type { LocalAttachment } from '../../../src/overlay/records/desired-state.ts'
import { endingOf } from '../../../src/overlay/rules/ending.ts'
import { SimulatedDataPlane } from '../machine/simulated-data-plane.ts'
import type { SimulatedEngine } from '../machine/simulated-engine.ts'

export interface CaseKernelOptions {
  readonly clock: Clock
  readonly random: Random
  readonly engine: SimulatedEngine
  /** the other node's kernel, if packets get there */
  readonly reach: (nodeId: string) => CaseKernel | undefined
}

export class CaseKernel extends SimulatedDataPlane {
  readonly #bypass: Bypass
  readonly #paths: PathWatch

  constructor({ clock, random, engine, reach }: CaseKernelOptions) {
    super({ clock })
    this.say({ answersProbes: true })
    this.#bypass = new Bypass(
      () => this.state,
      (peer) => this.#paths.contactWith(peer),
    )
    this.#paths = new PathWatch({
      state: () => this.state,
      locals: () => this.#attachments(engine),
      canSend: () => true,
      send: ({ nodeId }, channel, datagram) => {
        const peer = reach(nodeId)
        // The peer's kernel returns a probe.
        if (peer) void Promise.resolve().then(() => (channel === 'notice' ? peer : this).#paths.receive(datagram))
      },
      onFindings: (findings) => this.#bypass.avoid(findings),
      onEndedByPeer: () => {},
      clock,
      random,
    })
  }

  startProbes(): void {
    this.#paths.start(this.#paths.findings)
  }

  stopProbes(): void {
    this.#paths.stop()
  }

  attachmentsChanged(): void {
    this.#paths.changed()
  }

  /** The ids of the tasks to which this node sends new connections; undefined if it is on no network of the service. */
  targetsOf(serviceId: string): readonly string[] | undefined {
    if (![...this.state.services.values()].some((one) => one.serviceId === serviceId)) return undefined
    return balancedOver(
      this.#endpoints().filter((one) => one.serviceId === serviceId),
      false,
    ).map(({ taskId }) => taskId)
  }

  keepsConnectionsTo(taskId: string): boolean {
    return this.#endpoints().some((one) => one.taskId === taskId && endingOf(one) === 'none')
  }

  protected override follow(keys: readonly DataPlaneKey[]): void {
    this.#paths.changed()
    if (keys.some(({ kind, id }) => kind === 'peer' && this.state.peers.get(id)?.mayAnswerProbes)) this.#paths.hurry()
    this.#bypass.follow(keys)
  }

  #endpoints(): readonly OverlayEndpoint[] {
    return [...this.#bypass.state.endpoints.values()]
  }

  #attachments(engine: SimulatedEngine): readonly LocalAttachment[] {
    const running = engine.containers().flatMap(({ state, taskId }) => (state === 'running' ? taskId : []))
    return this.#endpoints()
      .filter(({ taskId }) => running.includes(taskId))
      .map(({ networkId, addresses }) => ({ endpointId: '', engineNetworkId: '', mac: '', networkId, addresses }))
  }
}
