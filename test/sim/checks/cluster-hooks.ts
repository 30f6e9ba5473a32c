// Hooks in the simulated cluster: the labels that the operator gives services, and the order that must hold in each task.

import { serves } from '../../../src/api/convergence/slot-task.ts'
import { hookTimeMs } from '../../../src/api/hooks/task-hooks.ts'
import { SERVICE } from '../../../src/api/settings/services.ts'
import { isTerminal, type Labels } from '../../../src/api/spec.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import type { StoreEvent } from '../../../src/manager/store/types.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { SimulatedEngine } from '../machine/simulated-engine.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

/** Only `pre_stop` fails or hangs, because the other watches know a sound service by its image. */
export function drawHookLabels(random: SeededRandom): Labels {
  const hook = (end = ''): object => ({ command: ['sh', '-c', `sleep ${(random.float() * 2).toFixed(2)}${end}`] })
  const stuck = { command: ['sh', '-c', 'sleep 900'], 'x-timeout': '3s' }
  const step = (): object => ({ ...hook(), per_replica: true })
  const all = {
    [SERVICE.preStart.label]: [step(), step()],
    [SERVICE.postStart.label]: [hook(), hook()],
    [SERVICE.preStop.label]: [hook(), [hook(), hook('; exit 1'), stuck][random.below(3)]],
  }
  const chosen = Object.entries(all).filter(() => random.float() < 0.7)
  return Object.fromEntries(chosen.map(([label, hooks]) => [label, JSON.stringify(hooks)]))
}

export class HookWatch {
  readonly #cluster: SimulatedCluster
  /** Tasks that may stop without `pre_stop`: the fenced ones, and those that managers have given up. */
  readonly #excused = new Set<string>()
  readonly #begunSteps = new Set<string>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  begin(): void {
    const cluster = this.#cluster
    cluster.observers.add((event) => this.#observe(event))
    for (const { engine } of cluster.machines)
      engine.onMoment = (taskId, moment) => cluster.guard(() => this.#check(engine, taskId, moment))
  }

  #observe({ new: task }: StoreEvent): void {
    if (task?.kind !== 'task' || hookTimeMs(task.serviceLabels) === 0) return
    if (isTerminal(task.status.state) || task.stopAloneAfterMs !== undefined) this.#excused.add(task.id)
    if (!serves(task)) return
    for (const { engine } of this.#cluster.machines) {
      const outcome = engine.hooksOf(task.id)?.outcome('post_start') ?? 'succeeded'
      if (outcome !== 'succeeded') throw new ClusterViolation('no traffic before post_start', `${task.id}: ${outcome}`)
    }
  }

  #check(engine: SimulatedEngine, taskId: string, moment: string): void {
    const hooks = engine.hooksOf(taskId)!
    if (moment === 'start' && hooks.outcome('pre_start') !== 'succeeded')
      throw new ClusterViolation('pre_start before the container', taskId)
    if (moment.startsWith('pre_start')) {
      const step = `${taskId} ${moment}`
      if (this.#begunSteps.has(step)) throw new ClusterViolation('a pre_start step runs once', step)
      this.#begunSteps.add(step)
    }
    if (moment === 'signal' && hooks.outcome('pre_stop') === 'open' && !this.#excused.has(taskId))
      throw new ClusterViolation('pre_stop before the signal', taskId)
    // A task must have left the load balancer for its pre_stop as for its signal.
    if (moment === 'pre_stop 1') this.#cluster.onStopSignal(taskId)
    if (moment.endsWith(' 2')) this.#cluster.mark(`hooks: ${moment}`)
  }
}
