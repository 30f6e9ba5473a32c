// Power cuts after which nodes find no leader, in a cluster whose label `io.swarmctl.resume` comes and goes. All other checks apply to the
// resumed tasks as they do to those of a node in a cut.

import { isFenced } from '../../../src/api/object-facts.ts'
import type { Task } from '../../../src/api/objects.ts'
import { CLUSTER } from '../../../src/api/settings/cluster.ts'
import { resumesTasks } from '../../../src/api/settings/cluster-settings.ts'
import { DEPENDS_ON_LABEL } from '../../../src/api/stacks/depends-on.ts'
import { TIMES } from '../../../src/api/times.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { removeNode } from '../../../src/manager/control/cluster/nodes.ts'
import { type StoreView, updateTo } from '../../../src/manager/store/types.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { Formation } from '../users/cluster-formation.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const EVERY_MS = 25_000
/** the time without a leader, and as long again for restart delays and slow engines */
const OUTAGE_MS = 2 * TIMES.resumeAloneMs
/** Machines' clocks run at slightly different speeds. */
const EARLIEST_MS = 0.95 * TIMES.resumeAloneMs

export class PowerCuts {
  readonly #formation: Formation
  readonly #cluster: SimulatedCluster
  readonly #random: SeededRandom
  /** ids of the tasks that a node has started again after a boot */
  readonly #resumed = new Set<string>()

  constructor(formation: Formation) {
    const { cluster, random } = formation
    this.#formation = formation
    this.#cluster = cluster
    this.#random = random
    for (const machine of cluster.machines)
      machine.engine.onResume = (task) => cluster.guard(() => this.#checkResume(machine, task))
  }

  /** Without other faults: all machines go off, and most managers stay off. Every plain replica on the others must start again. */
  async cutCalmly(): Promise<void> {
    const cluster = this.#cluster
    const view = cluster.leader()?.manager?.store
    const before = view?.list('task').filter((task) => isPlainReplica(view, task)) ?? []
    await cluster.advance(3_000)
    if (!view || cluster.leader()?.manager?.store !== view) return
    const absent = this.#majority()
    const wanted = before.filter(({ id, nodeId }) => {
      const [task, machine] = [view.get('task', id), cluster.machineOf(nodeId)]
      const runs = machine?.engine.containers().some(({ taskId, state }) => taskId === id && state === 'running')
      return task && isPlainReplica(view, task) && machine?.up && runs && !absent.includes(machine)
    })
    cluster.trace('', 'all machines lose their power, and most managers stay off')
    for (const machine of cluster.machines) machine.powerOff()
    for (const machine of cluster.machines) if (!absent.includes(machine)) machine.powerOn()
    await cluster.advance(OUTAGE_MS)
    const down = wanted.find(({ id }) => !this.#resumed.has(id))
    if (down) throw new ClusterViolation('a node resumes its tasks', `${down.id} of ${down.serviceName} stays down`)
    if (wanted.length > 0) cluster.mark('resume: all plain replicas return without a majority')
    for (const machine of absent) machine.powerOn()
    const workers = cluster.machines.filter(({ files }) => files?.role === 'worker')
    const resumer = workers.find((machine) => this.#runsResumed(machine))
    if (resumer && workers.length > 1) await this.#removeInCut(resumer)
  }

  begin(lasts: () => boolean): void {
    this.#cluster.clock.setTimer(this.#random.float() * 2 * EVERY_MS, () => {
      if (!lasts()) return
      const kind = this.#random.float()
      if (kind < 0.2) this.#switchLabel()
      else if (kind < 0.6) this.#cutWithoutMajority()
      else this.#bootInCut()
      this.begin(lasts)
    })
  }

  /** A machine keeps only the secrets of its own tasks, and nothing without the label or a membership. */
  complaints(): readonly string[] {
    const view = this.#cluster.leader()?.manager?.store
    if (!view) return []
    return this.#cluster.machines.flatMap(({ host, up, on, files, sealed }) => {
      if (!on || (files && !up)) return []
      const names = [...sealed.files.keys()].map(decodeURIComponent)
      if (!files || !resumesTasks(view.cluster()?.spec)) return names.map((name) => `${host} still stores ${name}`)
      const own = view
        .tasksOfNode(files.nodeId)
        .flatMap(({ spec, desiredState }) => (desiredState === 'shutdown' ? [] : (spec.ContainerSpec?.Secrets ?? [])))
        .map(({ SecretID }) => `secret/${SecretID}.sealed`)
      const stray = names.filter((name) => name.startsWith('secret/') && !own.includes(name))
      return stray.map((name) => `${host} stores ${name}, which none of its tasks has`)
    })
  }

  #checkResume({ host, connectedTo, sealed, runsMs }: SimMachine, task: Task): void {
    const wrong = (what: string): ClusterViolation =>
      new ClusterViolation('a node resumes only what it may', `${host} resumes ${task.id} ${what}`)
    if (task.jobIteration !== undefined || isFenced(task)) throw wrong('although it is a job or fenced')
    if (runsMs < EARLIEST_MS) throw wrong(`${runsMs} ms after its start`)
    // A leader may return, and take the label away, while the engine starts the container.
    if (!connectedTo && sealed.files.size === 0) throw wrong('without the label')
    this.#resumed.add(task.id)
    this.#cluster.mark('resume: a task starts again')
    if (this.#cluster.leader()) this.#cluster.mark('resume: beside a working cluster')
    if (this.#cluster.rewinds > 0) this.#cluster.mark('resume: after a restore')
    if (task.spec.ContainerSpec?.Secrets?.length) this.#cluster.mark('resume: with a secret')
  }

  #runsResumed({ engine }: SimMachine): boolean {
    return engine.containers().some(({ taskId, state }) => state === 'running' && this.#resumed.has(taskId))
  }

  /** The returning managers do not reach the node, their operator removes it, and only then it reaches them. */
  async #removeInCut(machine: SimMachine): Promise<void> {
    const cluster = this.#cluster
    const { requests } = this.#formation
    const others = cluster.machines.filter((other) => other !== machine)
    for (const { host } of others) cluster.network.cut(machine.host, host)
    await cluster.advance(TIMES.resumeAloneMs)
    const [leader, nodeId] = [cluster.leader(), machine.files?.nodeId]
    if (leader && nodeId)
      void requests.track(leader, `remove node ${machine.host} by force`, async () => {
        await removeNode(requests.contextOf(leader), nodeId, true)
        if (this.#runsResumed(machine)) cluster.mark('resume: the node is removed by force')
      })
    await cluster.advance(1_000)
    for (const { host } of others) cluster.network.heal(machine.host, host)
  }

  #majority(): readonly SimMachine[] {
    const managers = this.#cluster.machines.filter(({ files, manager }) => files?.role === 'manager' || manager)
    return managers.length > 2 ? managers.toSpliced(this.#random.below(managers.length), 1) : managers
  }

  #cutWithoutMajority(): void {
    const { machines, clock } = this.#cluster
    const absent = this.#majority()
    this.#cluster.trace('', 'all machines lose their power, and most managers return late')
    for (const machine of machines.filter(({ on, busy }) => on && !busy)) {
      machine.powerOff()
      const offMs = absent.includes(machine) ? TIMES.resumeAloneMs + this.#random.below(OUTAGE_MS) : 1_000
      clock.setTimer(offMs, () => !machine.on && machine.powerOn())
    }
  }

  /** The cluster meanwhile replaces the node's tasks, and its operator may remove the node or restore a backup. */
  #bootInCut(): void {
    const { machines, network, clock } = this.#cluster
    const machine = machines[this.#random.below(machines.length)]!
    if (!machine.up || machine.busy) return
    const others = machines.filter((other) => other !== machine)
    this.#cluster.trace(machine.host, 'boots while it is cut off')
    for (const { host } of others) network.cut(machine.host, host)
    machine.powerOff()
    machine.powerOn()
    clock.setTimer(TIMES.resumeAloneMs + this.#random.below(OUTAGE_MS), () => {
      for (const { host } of others) network.heal(machine.host, host)
    })
  }

  #switchLabel(): void {
    const { requests } = this.#formation
    const leader = this.#cluster.leader()
    const record = leader?.manager?.store.cluster()
    if (!leader || !record) return
    const value = `${!resumesTasks(record.spec)}`
    const spec = { ...record.spec, Labels: { ...record.spec.Labels, [CLUSTER.resume.label]: value } }
    this.#cluster.mark('resume: the label is switched')
    void requests.track(leader, `resume=${value}`, () => requests.propose(leader, [updateTo({ ...record, spec })]))
  }
}

/** Whether the task runs, and none of the reasons for which a node holds a task back can apply. */
function isPlainReplica(view: StoreView, task: Task): boolean {
  const { spec, status, desiredState, serviceLabels } = task
  const isPlain =
    task.jobIteration === undefined &&
    task.joinedTaskId === undefined &&
    !task.oneOff &&
    !task.standsFor &&
    !isFenced(task) &&
    !spec.ContainerSpec?.Mounts?.length &&
    !spec.ContainerSpec?.Secrets?.some(({ SecretID = '' }) => view.get('secret', SecretID)?.spec.Driver) &&
    (spec.RestartPolicy?.Condition ?? 'any') === 'any' &&
    serviceLabels[DEPENDS_ON_LABEL] === undefined
  return isPlain && desiredState === 'running' && status.state === 'running' && status.error === ''
}
