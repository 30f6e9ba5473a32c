// Decides on which TCP ports a new task should listen before it gets traffic: those of the task that it replaces. The predecessor may be on
// another node and may be removed soon, so the ports are stored in the new task.

import { targetPorts } from '../../api/listening.ts'
import type { Service, Task, TaskOrigin } from '../../api/objects.ts'
import { compareTaskStates, type EndpointSpec, type Labels } from '../../api/spec.ts'
import { specsEqual } from '../../api/spec-equality.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import type { StoreView } from '../store/types.ts'
import { isJob } from '../tasks/service-settings.ts'
import { isRunning, newest, slotKey } from '../tasks/slots.ts'
import type { ServiceTies } from './service-ties.ts'

/**
 * Tasks whose listening ports are known, to serve as models for a new task. The tasks in `moved` and `bySlot` have the service's current
 * container spec.
 */
interface Listeners {
  readonly running: Task | undefined
  /** a task that listens, but not on its predecessor's ports */
  readonly moved: Task | undefined
  readonly bySlot: ReadonlyMap<string, Task | undefined>
}

/** Create one instance per service and reconciliation, because it caches what it reads about the service's tasks. */
export class AwaitedPorts {
  readonly #view: StoreView
  readonly #service: Service
  readonly #routePorts: ServiceTies['routePorts']
  readonly #sameByVersion = new Map<number, boolean>()
  #listeners: Listeners | undefined

  constructor(view: StoreView, service: Service, { routePorts }: ServiceTies) {
    this.#view = view
    this.#service = service
    this.#routePorts = routePorts
  }

  /** The `awaitedPorts` of a new task. The field is left out if the predecessor's worker is too old to report listening ports. */
  of({ predecessorId }: TaskOrigin): Pick<Task, 'awaitedPorts'> {
    const { spec, httpRole } = this.#service
    if (isJob(spec) || httpRole === 'proxy') return {}
    const model = this.#modelFor(this.#view.get('task', predecessorId ?? ''))
    const ports = model && portsOf(model)
    return ports ? { awaitedPorts: this.#followingSpec(model, ports) } : {}
  }

  /** The task whose ports best predict where the new task will listen. */
  #modelFor(predecessor: Task | undefined): Task | undefined {
    const { running, moved, bySlot } = this.#survey()
    // An added replica has no predecessor, but must not get traffic too early either.
    if (!predecessor) return running
    if (this.#hasSameProgram(predecessor)) return predecessor
    // The predecessor runs another program, so prefer a task with the current container spec: an earlier task of this slot, which exists
    // after a rollback, or else a task of any slot that turned out to listen on other ports than expected.
    return bySlot.get(slotKey(predecessor)) ?? moved ?? predecessor
  }

  #survey(): Listeners {
    if (this.#listeners) return this.#listeners
    const all = this.#view.tasksOfService(this.#service.id).filter(({ status }) => status.listeningPorts?.length)
    const same = all.filter((task) => this.#hasSameProgram(task))
    this.#listeners = {
      running: newest(same.filter(isRunning)) ?? newest(all.filter(isRunning)),
      moved: same.find(({ status }) => status.missedPorts),
      bySlot: new Map([...groupBy(same, slotKey)].map(([key, tasks]) => [key, newest(tasks)])),
    }
    return this.#listeners
  }

  #hasSameProgram({ spec, specVersion }: Task): boolean {
    const isSame =
      this.#sameByVersion.get(specVersion) ??
      specsEqual(spec.ContainerSpec, this.#service.spec.TaskTemplate?.ContainerSpec)
    this.#sameByVersion.set(specVersion, isSame)
    return isSame
  }

  /**
   * Adapts the model task's ports to the new spec: if that spec publishes or routes another port in place of one of them, the new port is
   * expected.
   */
  #followingSpec(model: Task, ports: readonly number[]): readonly number[] {
    const { spec, specVersion } = this.#service
    if (model.specVersion === specVersion) return ports
    const before = this.#namedPorts(model.endpoint?.spec, model.serviceLabels)
    const now = this.#namedPorts(spec.EndpointSpec, spec.Labels)
    const added = now.filter((port) => !before.includes(port))
    const kept = ports.filter((port) => now.includes(port) || !before.includes(port))
    return added.length > 0 && kept.length < ports.length ? [...new Set([...kept, ...added])] : ports
  }

  #namedPorts(endpoint: EndpointSpec | undefined, labels: Labels = {}): readonly number[] {
    const routed = this.#service.httpRole ? this.#routePorts(this.#view, labels) : []
    return [...targetPorts(endpoint), ...routed]
  }
}

/**
 * The ports that the task's successor should wait for. A task that never counted as running passes on the ports that it waited for. A task
 * that ran but never listened passes on only the published ones among the ports that it waited for.
 */
function portsOf({ status, awaitedPorts, endpoint }: Task): readonly number[] | undefined {
  const { state, listeningPorts, container } = status
  if (listeningPorts?.length === 0) return targetPorts(endpoint?.spec).filter((port) => awaitedPorts?.includes(port))
  const hasStarted = compareTaskStates(state, 'running') >= 0 && container !== undefined
  return listeningPorts ?? awaitedPorts ?? (hasStarted ? undefined : [])
}
