// What the programs of a case do. The engine plays each one's script, and `Programs` plays what depends on other containers.

import type { Task } from '../../../src/api/objects.ts'
import type { Behaviour } from '../machine/simulated-engine.ts'
import { has, type Program } from './case.ts'
import type { CaseCluster } from './case-cluster.ts'
import { answering, type Container, dueReplicas, running, type Scene } from './scene.ts'
import { programOf } from './service-spec.ts'

const EARLY_PASS = { afterMs: 1_000, verdict: 'starting', isUnconfirmed: true } as const
const SCRIPTS: Readonly<Record<Program, Behaviour>> = {
  good: {},
  slow: { pullMs: 1_500, listensAfterMs: 4_000, stop: { afterMs: 3_000, code: 0 } },
  /** It becomes healthy only when a majority of the replicas runs, as a member of etcd does. */
  peers: { health: [] },
  /** It migrates its database for longer than an update waits for a port. Once that is done, it starts at once. */
  migrating: { listensAfterMs: 630_000 },
  broken: { ports: [], exit: { afterMs: 700, code: 1 } },
  /** It dies in its start, but after the monitor period. */
  late: { ports: [], exit: { afterMs: 12_000, code: 1 } },
  /** Its check passes long before it serves, as RabbitMQ's `ping` does. */
  warming: { health: [EARLY_PASS, { afterMs: 30_000, verdict: 'healthy' }] },
  /** It passes its first check, and then answers with errors, but never exits. */
  unhealthy: { health: [EARLY_PASS, { afterMs: 90_000, verdict: 'unhealthy' }] },
  /** After its stop signal, it takes no more requests, but works on its last job for minutes. */
  finishing: { stop: { afterMs: 150_000, code: 0 } },
  missing: { imageMissing: true },
  /** Its side effect, such as a mail, comes with its end. */
  job: { ports: [], exit: { afterMs: 12_000, code: 0 }, stop: { afterMs: 0, code: 143 } },
}
const HEALTH_CHECK_MS = 300
const DATABASE_TIMEOUT_MS = 2_000

export class Programs {
  readonly #cluster: CaseCluster
  readonly #scene: Scene
  /** when each container last reached its database */
  readonly #reachedMs = new Map<Container, number>()

  constructor(cluster: CaseCluster, scene: Scene) {
    this.#cluster = cluster
    this.#scene = scene
    for (const { engine } of cluster.nodes) engine.amend = (task) => this.#scriptOf(task)
  }

  tick(): void {
    for (const one of this.#scene.services.flatMap(running)) {
      const { engine } = this.#cluster.nodes.find(({ name }) => name === one.machine.name)!
      if (one.program === 'peers' && !one.answers && this.#hasMajority(one)) engine.setHealth(one.id, 'healthy')
      if (has(one.service, 'database') && this.#lacksDatabase(one)) engine.crash(one.id, 1)
    }
  }

  #scriptOf({ serviceName, slot, nodeId, spec: { ContainerSpec: { Image, Healthcheck } = {} } }: Task): Behaviour {
    const program = programOf(Image)
    const script = SCRIPTS[program]
    if (script.imageMissing)
      this.#scene.services.find(({ name }) => name === serviceName)?.failedPulls.add(`${slot || nodeId}`)
    const hasAnswered = (): boolean =>
      this.#scene.services.some(({ containers }) => containers.some((one) => one.image === Image && one.hasAnswered))
    const startUpMs = (): number => (program === 'migrating' && hasAnswered() ? 0 : (script.listensAfterMs ?? 0))
    // The engine reads these at each start, which may come long after the container's creation.
    return {
      ...script,
      get listensAfterMs() {
        return startUpMs()
      },
      get health() {
        if (script.health || !Healthcheck) return script.health
        return script.exit ? [] : [{ afterMs: startUpMs() + HEALTH_CHECK_MS, verdict: 'healthy' } as const]
      },
    }
  }

  #hasMajority({ service, machine }: Container): boolean {
    const peers = running(service).filter((peer) => this.#cluster.passes(machine.name, peer.machine.name))
    return 2 * peers.length > dueReplicas(service, this.#scene)
  }

  #lacksDatabase(one: Container): boolean {
    const nowMs = this.#cluster.clock.nowMs()
    if (answering(this.#scene.services[0]!).some(({ machine }) => this.#cluster.passes(one.machine.name, machine.name)))
      this.#reachedMs.set(one, nowMs)
    return nowMs - Math.max(one.startMs, this.#reachedMs.get(one) ?? 0) >= DATABASE_TIMEOUT_MS
  }
}
