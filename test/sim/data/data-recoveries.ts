// What a recovery from a copy promises: the copy is whole, from one moment and as new as the task's notice says. An automatic recovery
// also waits, takes no copy that is too old, and finds a fenced holder stopped.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Task, Volume } from '../../../src/api/objects.ts'
import type { Labels } from '../../../src/api/spec.ts'
import { WAIT_LABEL } from '../../../src/api/volumes/labels.ts'
import { durationMs } from '../../../src/lib/go-text/units.ts'
import { parseTime } from '../../../src/lib/time/clock.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { Claim, Start } from './data-claims.ts'
import { commonLength, contentsAt } from './data-contents.ts'

export const FENCE_LABEL = 'io.swarmctl.fence'
export const MAX_AGE_LABEL = 'io.swarmctl.copy-max-age'

/** the largest difference between the machines' clocks, and the distance of two looks */
const SLACK_MS = 2_500
/** A shorter outage may pass for a restart of swarmd. */
const NOTICED_OUTAGE_MS = 20_000
/** A holder can stop its task only if its swarmd and engine have worked for this long. */
const FENCE_NEEDS_MS = 45_000

/** The host whose volume the task's notice calls lost, and the time up to which the copy has all writes. */
export function promiseOf({
  volumeNotice = '',
}: Task): { readonly host: string; readonly untilMs: number } | undefined {
  const [, host, time] = /on node (\S+) was lost, with all writes after (\S+Z)/.exec(volumeNotice) ?? []
  return host && time ? { host, untilMs: parseTime(time) } : undefined
}

export class Recoveries {
  readonly #cluster: SimulatedCluster
  /** for each machine, the last time at which it had power; was away for the cluster; could not have stopped a task */
  readonly #times = new Map<SimMachine, { onMs: number; awayMs: number; unableMs: number }>()
  /** names whose last recovery began by itself, for a holder that is still a node */
  readonly #automatic = new Set<string>()
  /** names of the volumes that the operator has recovered without their partners */
  readonly #apart = new Set<string>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
    for (const machine of cluster.machines)
      this.#times.set(machine, { onMs: 0, awayMs: Number.NEGATIVE_INFINITY, unableMs: 0 })
  }

  look(view: StoreView): void {
    const nowMs = this.#cluster.clock.nowMs()
    for (const [{ on, up, files, isStalled, engine }, times] of this.#times) {
      if (on) times.onMs = nowMs
      const isDown = view.get('node', files?.nodeId ?? '')?.status.state === 'down'
      if (isDown || nowMs - times.onMs > NOTICED_OUTAGE_MS) times.awayMs = nowMs
      if (!up || isStalled || !engine.up) times.unableMs = nowMs
    }
  }

  /** The cluster has begun to replace the volume by a copy. @throws {ClusterViolation} */
  begun({ spec, nodeId, slots, move }: Volume, view: StoreView): void {
    const cluster = this.#cluster
    const holder = view.get('node', nodeId)
    const target = cluster.machineOf(move?.toNodeId ?? '')
    const service = slots.map((slot) => view.byName('service', slot.service)).find(Boolean)
    this.#automatic.delete(spec.Name)
    cluster.mark(move?.cause === 'failover' ? 'automatic recovery begins' : 'recovery by hand begins')
    const partners = slots.flatMap((claim) => view.volumesOfSlot(claim.service, claim.slot))
    if (move?.cause === 'recovery' && partners.some((partner) => partner.move?.id !== move.id)) {
      cluster.mark('a volume is recovered without its partner')
      this.#apart.add(spec.Name)
    }
    if (move?.cause !== 'failover') return
    if (!holder || !target || !service) return
    this.#automatic.add(spec.Name)
    const upMs = cluster.clock.nowMs() - this.#times.get(target)!.awayMs
    if (upMs + SLACK_MS < limitMs(service.spec.Labels, WAIT_LABEL, 0))
      throw broken(`the copy of ${spec.Name} takes over ${Math.round(upMs)} ms after ${target.host} has returned`)
    const labels = service.spec.TaskTemplate?.ContainerSpec?.Mounts?.[0]?.VolumeOptions?.Labels
    const allowedMs = parseTime(move.copy?.takenAt ?? '') + limitMs(labels, MAX_AGE_LABEL, Infinity) + SLACK_MS
    const downMs = parseTime(holder.downSince ?? '')
    if (contentsAt(cluster.machineOf(nodeId), spec.Name).some(({ wallMs }) => wallMs > allowedMs && wallMs < downMs))
      throw broken(`a copy of ${spec.Name} takes over by itself, and is older than ${MAX_AGE_LABEL} allows`)
  }

  /** A task starts on copies of these claims. @throws {ClusterViolation} */
  starts(recovered: readonly (readonly [Start, Claim])[]): void {
    const lastWrites = recovered.map(([{ machine, mount }]) => contentsAt(machine, mount.name).at(-1)?.id)
    if (new Set(lastWrites).size > 1 && !recovered.some(([{ mount }]) => this.#apart.has(mount.name)))
      throw broken(`the volumes of ${recovered[0]![0].task.id} are of different moments`)
    for (const [start, claim] of recovered) {
      const { name, writes = [], machine: holder } = claim
      const promise = promiseOf(start.task)
      const firstLost = writes[commonLength(contentsAt(start.machine, name), writes)]
      if (firstLost && promise && promise.host === holder?.host && firstLost.wallMs + SLACK_MS < promise.untilMs)
        throw broken(`the copy of ${name} on ${start.machine.host} lacks writes from before its time`)
      if (holder && contentsAt(holder, name) === writes) this.#checkFence(start, holder, claim)
    }
  }

  #checkFence({ machine, view }: Start, holder: SimMachine, { name, nodeId, since }: Claim): void {
    const cluster = this.#cluster
    const writers = holder.volumes.writersOf(name)
    if (writers.length === 0) return
    cluster.mark('a cut-off holder writes while its copy runs')
    const isFenced = writers.flatMap(dataMounts).some(({ labels }) => labels[FENCE_LABEL] === 'true')
    const isAble = cluster.clock.nowMs() - this.#times.get(holder)!.unableMs > FENCE_NEEDS_MS
    const isAwaited = this.#automatic.has(name) && view.get('node', nodeId) && since.rewinds === cluster.rewinds
    if (isFenced && isAble && isAwaited)
      throw new ClusterViolation(
        'one writer at a time',
        `${holder.host} and ${machine.host} write to the fenced ${name}`,
      )
  }
}

function limitMs(labels: Labels | undefined, label: string, otherwise: number): number {
  return durationMs(labels?.[label] ?? '') ?? otherwise
}

function broken(detail: string): ClusterViolation {
  return new ClusterViolation('a recovery keeps its promises', detail)
}
