// Decides on which TCP ports a new task should listen. It gets no traffic until it listens where the serving replicas do, and its update
// waits until it listens on a published or routed port. Both are guesses from what the other replicas do now. So a task waits only for what
// another replica offers meanwhile, and no guess keeps a service down. Clients wait for the ports that the last start has opened quickly.

import { isDeepStrictEqual } from 'node:util'
import { isEndedByNode } from '../../api/convergence/failure-series.ts'
import { hasExited } from '../../api/convergence/slot-task.ts'
import { withoutNotedVolumes } from '../../api/mounts/database-volumes.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { PublicPorts, Service, Task, TaskOrigin } from '../../api/objects.ts'
import { compareTaskStates, type EndpointSpec, type Labels } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { closedPorts, isClosed, isUnproven, mayBeClosed, targetPorts } from '../../api/tasks/listening.ts'
import type { StoreView } from '../store/types.ts'
import { ownerOf } from '../tasks/pods.ts'
import { currentUpdateSettings, isJob } from '../tasks/service-settings.ts'
import { getsTraffic } from '../tasks/serving.ts'
import { isDown, isRunning, isStarting, newest } from '../tasks/slots.ts'
import { DirtyTasks } from '../tasks/task-dirty.ts'
import { isUnderWay, startsFirst } from '../tasks/update-run.ts'
import type { ServiceTies } from './service-ties.ts'

export type ExpectedPorts = Pick<Task, 'awaitedPorts' | 'publicPorts' | 'heldPorts' | 'hasNoModel' | 'followsListener'>

/** What the serving replicas show about the service's program. */
interface Evidence {
  /** whether any replica serves, apart from those that may just not listen yet */
  readonly hasModels: boolean
  /** the ports on which all of them listen */
  readonly common: readonly number[]
  /** the ports that the newest one has opened soon after its start */
  readonly quick: readonly number[]
  /** those that listen on a published or routed port */
  readonly open: readonly Task[]
  /** whether they all do; in some services only the active replica listens */
  readonly areAllOpen: boolean
  /** whether an update has yet to replace one that does */
  readonly hasOldOpen: boolean
}

/** Create one instance per service and reconciliation, because it caches what it reads about the service's tasks. */
export class AwaitedPorts {
  readonly #view: StoreView
  readonly #service: Service
  readonly #routePorts: ServiceTies['routePorts']
  readonly #dirty: DirtyTasks
  readonly #byVersion = new Map<number, { readonly isSameProgram: boolean; readonly named: PublicPorts }>()
  #knownEvidence: Evidence | undefined
  #isSilent: boolean | undefined
  #current: PublicPorts | undefined

  constructor(view: StoreView, service: Service, { routePorts }: Pick<ServiceTies, 'routePorts'>) {
    this.#view = view
    this.#service = service
    this.#routePorts = routePorts
    this.#dirty = new DirtyTasks(service)
  }

  /** The ports of a task that is created now, or whose turn has come. */
  of({ predecessorId = '' }: TaskOrigin): ExpectedPorts {
    const { spec, httpRole } = this.#service
    if (isJob(spec) || httpRole === 'proxy') return {}
    const { common, quick, open, areAllOpen, hasOldOpen } = this.#evidence()
    const predecessor = this.#view.get('task', predecessorId)
    // In a new pod, the program that listens may wait for this joiner.
    const owner = this.#view.get('task', predecessor?.joinedTaskId ?? '')
    const isNewPod = ownerOf(this.#view, spec.Labels) !== undefined && !(owner && isRunning(owner))
    const wouldClose = hasOldOpen && !isNewPod && (areAllOpen || open.some(({ id }) => id === predecessorId))
    // A restart must not make a version look good that has never opened its port.
    const isRepeated = predecessor !== undefined && mayBeClosed(predecessor) && !this.#isOld(predecessor)
    const mayStandBy = isRepeated ? predecessor.publicPorts?.mayStandBy === true : !areAllOpen
    const publicPorts = wouldClose || isRepeated ? this.#required(mayStandBy) : undefined
    const heldPorts =
      predecessor && isStarting(predecessor) && quick.length === 0 ? (predecessor.heldPorts ?? []) : quick
    const mayHold = predecessorId !== ''
    const followsListener = predecessor !== undefined && isListener(predecessor, this.#service)
    return {
      awaitedPorts: common,
      ...(followsListener && { followsListener }),
      ...(publicPorts && { publicPorts }),
      ...(mayHold && { heldPorts }),
      ...this.#silence(),
    }
  }

  /** The ports of a task that still lacks them, if it should expect others by now; otherwise undefined. */
  revised(task: Task): ExpectedPorts | undefined {
    const { awaitedPorts = [], publicPorts } = task
    const waits = isRunning(task) ? isClosed(task) : awaitedPorts.length > 0 || publicPorts !== undefined
    if (!waits) return this.#firstPorts(task)
    const { common, open } = this.#evidence()
    const awaited = awaitedPorts.filter((port) => common.includes(port))
    const mayStandBy = publicPorts?.mayStandBy === true
    const isStandby = mayStandBy && open.length > 0
    // The user may have corrected the port of a route, which replaces no task.
    const required =
      !publicPorts || isStandby ? undefined : this.#isOld(task) ? publicPorts : this.#required(mayStandBy)
    const isSame = awaited.length === awaitedPorts.length && isDeepStrictEqual(required, publicPorts)
    return isSame
      ? undefined
      : { awaitedPorts: awaited, ...(required && { publicPorts: required }), ...this.#silence() }
  }

  /** Where the task's predecessor has listened, or was expected to if it never got that far; undefined if it is gone. */
  ofPredecessor({ origin }: Task): readonly number[] | undefined {
    const predecessor = this.#view.get('task', origin?.predecessorId ?? '')
    return (
      predecessor && this.#followingSpec(predecessor, predecessor.status.listeningPorts ?? predecessor.failsOnPorts)
    )
  }

  /** Marks a task if no replica serves because of their nodes: these are silent, or have rebooted during an update. */
  #silence(): Pick<Task, 'hasNoModel'> {
    if (this.#evidence().hasModels) return {}
    const isLost = (task: Task): boolean =>
      isUnknown(task) ||
      (isRunning(task) && isDown(this.#view.get('node', task.nodeId))) ||
      (isEndedByNode(task) && isUnderWay(this.#service.updateStatus?.State))
    this.#isSilent ??= this.#view.tasksOfService(this.#service.id).some(isLost)
    return this.#isSilent ? { hasNoModel: true } : {}
  }

  /** A task that was created during a silence learns its ports when a replica serves again. */
  #firstPorts({ hasNoModel, status }: Task): ExpectedPorts | undefined {
    const common = hasNoModel && compareTaskStates(status.state, 'starting') < 0 ? this.#evidence().common : []
    return common.length > 0 ? { awaitedPorts: common } : undefined
  }

  #required(mayStandBy: boolean): PublicPorts | undefined {
    const named = this.#namedNow()
    const goesOn = currentUpdateSettings(this.#service).failureAction === 'continue'
    if (named.ports.length === 0 || goesOn) return undefined
    const mayAwaitLock = startsFirst(this.#view, this.#service)
    return { ...named, ...(mayAwaitLock && { mayAwaitLock }), ...(mayStandBy && { mayStandBy }) }
  }

  #evidence(): Evidence {
    if (this.#knownEvidence) return this.#knownEvidence
    const models = this.#view.tasksOfService(this.#service.id).filter((task) => this.#isModel(task))
    const same = models.filter((task) => this.#versionOf(task).isSameProgram)
    const older = models.filter((task) => !this.#versionOf(task).isSameProgram)
    const [first = [], ...others] = (same.every(isUnproven) && older.length > 0 ? older : same).map((task) =>
      this.#followingSpec(task),
    )
    const open = models.filter((task) => this.#isOpen(task))
    const last = newest(models)
    this.#knownEvidence = {
      hasModels: !models.every(isUnproven),
      common: first.filter((port) => others.every((ports) => ports.includes(port))),
      quick: last ? this.#followingSpec(last, quickPortsOf(last)) : [],
      open,
      areAllOpen: open.length === models.length,
      hasOldOpen: open.some((task) => this.#isOld(task)),
    }
    return this.#knownEvidence
  }

  /** Whether the task answers clients, as far as its ports tell. One that is still expected to listen shows nothing about the program. */
  #isModel(task: Task): boolean {
    const { listeningPorts, missedPorts } = task.status
    const isLate = isClosed(task) || (missedPorts !== undefined && listeningPorts?.length === 0)
    return getsTraffic(task) && !isLate && !isDown(this.#view.get('node', task.nodeId))
  }

  /** A task keeps the labels that it was created with, so its route may be in those or in the present ones. */
  #isOpen(task: Task): boolean {
    const { status } = task
    const listensOn = (named: PublicPorts): boolean => named.ports.length > 0 && closedPorts(named, status).length === 0
    return status.listeningPorts !== undefined && [this.#versionOf(task).named, this.#namedNow()].some(listensOn)
  }

  #isOld(task: Task): boolean {
    return this.#dirty.has(task, this.#view.get('node', task.nodeId))
  }

  /** The ports of the model. If the new spec no longer publishes or routes one of them, its new ports are expected instead. */
  #followingSpec(model: Task, reported = model.status.listeningPorts): readonly number[] {
    // A status that 0.3.0 has stored has no ports.
    const ports = reported ?? targetPorts(model.endpoint?.spec)
    const [before, now] = [this.#versionOf(model).named.ports, this.#namedNow().ports]
    const added = now.filter((port) => !before.includes(port))
    const kept = ports.filter((port) => now.includes(port) || !before.includes(port))
    return kept.length < ports.length ? [...new Set([...kept, ...added])] : ports
  }

  #versionOf({ spec, specVersion, endpoint, serviceLabels }: Task) {
    const known = this.#byVersion.get(specVersion) ?? {
      isSameProgram: specsEqual(
        withoutNotedVolumes(spec).ContainerSpec,
        this.#service.spec.TaskTemplate?.ContainerSpec,
      ),
      named: this.#named(endpoint?.spec, serviceLabels),
    }
    this.#byVersion.set(specVersion, known)
    return known
  }

  #namedNow(): PublicPorts {
    this.#current ??= this.#named(this.#service.spec.EndpointSpec, this.#service.spec.Labels)
    return this.#current
  }

  /** In a pod, ports and routes belong to the owner, although a joiner may be the one that listens. */
  #named(endpoint: EndpointSpec | undefined, labels: Labels = {}): PublicPorts {
    const owner = ownerOf(this.#view, labels)
    const published = targetPorts(owner ? owner.spec.EndpointSpec : endpoint)
    const routed = (owner ?? this.#service).httpRole
      ? this.#routePorts(this.#view, owner?.spec.Labels ?? labels, published)
      : { ports: [] }
    return { ...routed, ports: [...new Set([...published, ...routed.ports])] }
  }
}

/** Whether the task has listened, or has ended or is replaced before it had its time to listen like the one before it. */
function isListener(task: Task, { updateStatus }: Service): boolean {
  if (task.status.listeningPorts?.length) return true
  if (updateStatus?.State === 'completed') return false
  return task.followsListener === true && (task.settledAt === undefined || hasExited(task))
}

/** A successor that is replaced before it has had its time to listen stands for the start before it. */
function quickPortsOf({ status, turnAt, heldPorts = [] }: Task): readonly number[] {
  return status.quickPorts ?? (turnAt && !status.listeningPorts?.length ? heldPorts : [])
}
