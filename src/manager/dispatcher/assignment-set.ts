// The assignments that one node has received, and the difference to what it must receive next. Pure bookkeeping for the
// node's session.

import { DATABASE_LABEL } from '../../api/database/role.ts'
import type { Assigned, AssignedKey } from '../../api/messages/dispatcher.ts'
import {
  type Digests,
  digestOf,
  type Holdings,
  OBJECTS,
  statusDigest,
  withMember,
} from '../../api/messages/resumption.ts'
import { awaitsAddresses, isUnknown, writesToMount } from '../../api/object-facts.ts'
import type { StoreObject, Task } from '../../api/objects.ts'
import { compareTaskStates, isTerminal, isToRun, type TaskState } from '../../api/spec.ts'
import { withGivenFirstStart } from '../../api/tasks/first-start.ts'
import type { AssignmentMarks } from '../../api/worker-task.ts'
import type { StoreView } from '../store/types.ts'
import { realPathsOf } from '../tasks/compose-folders.ts'
import { loginOfTasks } from '../tasks/job-runs.ts'
import { isAwaitedToComplete } from '../tasks/migrations.ts'
import { withOpenHostPorts } from '../tasks/port-nodes.ts'
import { withPresentRole } from '../tasks/service-role.ts'
import { sharedPlacesOf } from '../tasks/shared-places.ts'
import { copyByLabels } from '../tasks/stack-copies.ts'
import { hasWaitingSuccessor } from '../tasks/waiting-successor.ts'
import { withDatabaseMark } from './database-assignment.ts'
import { awaitsSecrets, type DriverSecrets, driverSecretId } from './driver-secrets.ts'
import { keptFilesMark } from './kept-files-mark.ts'

export interface AssignmentDifference {
  /** new and changed objects; a task comes after the objects that it needs */
  readonly set: readonly Assigned[]
  readonly removed: readonly AssignedKey[]
}

interface DependencyKey {
  readonly kind: 'secret' | 'config' | 'network' | 'registry-auth'
  readonly id: string
}

/** A secret, config, network or registry login that tasks of the node need. */
interface Dependency {
  readonly key: DependencyKey
  users: number
  /** The digest of the object's version that was sent to the node; 0 if none was sent. */
  digest: number
}

interface SentTask {
  readonly version: number
  readonly desiredState: TaskState
  /** what the assignment says beyond the stored task, as text */
  readonly marks: string
  readonly digest: number
  needs: readonly Dependency[]
}

function keyText(key: AssignedKey): string {
  return `${key.kind}/${key.id}`
}

/**
 * Whether the node must have the task: as soon as the task is assigned to the node and has all its addresses, and until
 * the task is removed from the store. Ended tasks stay on the node, because their containers are kept for logs.
 */
function isAssigned(task: Task, nodeId: string): boolean {
  return task.nodeId === nodeId && compareTaskStates(task.status.state, 'assigned') >= 0 && !awaitsAddresses(task)
}

/** Whether the node needs the task's secrets, configs and networks: not if the task has ended or will never start. */
function needsDependencies(task: Task): boolean {
  return !isTerminal(task.status.state) && isToRun(task.desiredState)
}

function dependencies(view: StoreView, task: Task): readonly DependencyKey[] {
  if (!needsDependencies(task)) return []
  const container = task.spec.ContainerSpec
  const hasAuth = loginOfTasks(view.get('service', task.serviceId)) !== ''
  return [
    ...(container?.Secrets ?? []).flatMap(({ SecretID: id = '' }) => secretKey(view, task, id)),
    ...(container?.Configs ?? []).map((reference): DependencyKey => ({ kind: 'config', id: reference.ConfigID ?? '' })),
    ...task.attachments.map((attachment): DependencyKey => ({ kind: 'network', id: attachment.networkId })),
    ...(hasAuth ? [{ kind: 'registry-auth', id: task.serviceId } as const] : []),
  ]
}

/**
 * The key of the secret that the task needs. With a secret driver, each task has its own value, which it needs only until its container is
 * created.
 */
function secretKey(view: StoreView, task: Task, secretId: string): readonly DependencyKey[] {
  const isDrivers = view.get('secret', secretId)?.spec.Driver !== undefined
  if (!isDrivers) return [{ kind: 'secret', id: secretId }]
  return awaitsSecrets(task) ? [{ kind: 'secret', id: driverSecretId(secretId, task.id) }] : []
}

/** The worker reads the host name from the spec. The stored spec lacks it, so that it equals the service's. */
function withHostname(task: Task): Task {
  const { keptHostname: Hostname, spec } = task
  return Hostname ? { ...task, spec: { ...spec, ContainerSpec: { ...spec.ContainerSpec, Hostname } } } : task
}

/** The worker keeps the container and the secrets of an unknown task. */
function keptIfUnknown(task: Task): Task {
  if (!isUnknown(task)) return task
  return { ...task, desiredState: task.jobIteration === undefined ? 'running' : 'complete' }
}

/** A worker sees no services, but must tell one-shot work from a database server. */
function isAwaitedWriter(view: StoreView, task: Task): boolean {
  const service = writesToMount(task) && view.get('service', task.serviceId)
  return !!service && isAwaitedToComplete(view, service.spec, task.specVersion)
}

function marksOf(view: StoreView, task: Task): AssignmentMarks {
  const sharedPlaces = sharedPlacesOf(view, task)
  const realPaths = realPathsOf(view, task)
  return {
    ...(realPaths.length > 0 && { realPaths }),
    ...(sharedPlaces.length > 0 && { sharedPlaces }),
    ...(hasWaitingSuccessor(view, task) && { hasWaitingSuccessor: true }),
    ...(copyByLabels(view, task.serviceLabels) && { isOfCopy: true }),
    ...(isAwaitedWriter(view, task) && { isAwaitedToComplete: true }),
  }
}

/** A text that identifies this version of the object. It includes the time, because after a restore the store reuses version numbers. */
function versionOf({ meta }: StoreObject): string {
  return `${meta.version} ${meta.updatedAt}`
}

/** Loads the object with this key, and a version text that changes when the node must receive the object again. */
function load(
  view: StoreView,
  secrets: Pick<DriverSecrets, 'get'>,
  key: DependencyKey,
): { readonly assigned: Assigned; readonly version: string } | undefined {
  switch (key.kind) {
    case 'secret': {
      const [secretId = '', taskId] = key.id.split('.')
      const secret = taskId === undefined ? view.get('secret', secretId) : secrets.get(secretId, taskId)
      return secret && { assigned: { kind: 'secret', secret }, version: versionOf(secret) }
    }
    case 'config': {
      const config = view.get('config', key.id)
      return config && { assigned: { kind: 'config', config }, version: versionOf(config) }
    }
    case 'network': {
      const network = view.get('network', key.id)
      return network && { assigned: { kind: 'network', network }, version: versionOf(network) }
    }
    case 'registry-auth': {
      const auth = loginOfTasks(view.get('service', key.id))
      return auth ? { assigned: { kind: 'registry-auth', serviceId: key.id, auth }, version: auth } : undefined
    }
  }
}

export class AssignmentSet {
  readonly #nodeId: string
  readonly #secrets: Pick<DriverSecrets, 'get'>
  readonly #tasks = new Map<string, SentTask>()
  /** The objects that the node's tasks need, by `keyText`. */
  readonly #dependencies = new Map<string, Dependency>()
  #sum = 0

  /**
   * @param secrets provides the values of secrets from drivers. A secret whose value has not arrived yet is left out; pass its task to
   *   `difference` when the value is there.
   */
  constructor(nodeId: string, secrets: Pick<DriverSecrets, 'get'>) {
    this.#nodeId = nodeId
    this.#secrets = secrets
  }

  /** The complete set of the node's assignments. */
  complete(view: StoreView): AssignmentDifference {
    this.#tasks.clear()
    this.#dependencies.clear()
    this.#sum = 0
    return this.difference(
      view,
      view.tasksOfNode(this.#nodeId).map((task) => task.id),
    )
  }

  /** What the node must receive or remove after these tasks have changed or left it. The order of the ids and duplicates do not matter. */
  difference(view: StoreView, taskIds: readonly string[]): AssignmentDifference {
    const set: Assigned[] = []
    const removed: AssignedKey[] = []
    const released: Dependency[] = []
    for (const id of [...new Set(taskIds)].sort()) {
      const task = view.get('task', id)
      const sent = this.#tasks.get(id)
      if (sent) released.push(...sent.needs)
      if (task && isAssigned(task, this.#nodeId)) this.#give(view, keptIfUnknown(task), sent, set)
      else if (sent) {
        this.#tasks.delete(id)
        this.#sum = withMember(this.#sum, 0, sent.digest)
        removed.push({ kind: 'task', id })
      }
    }
    for (const dependency of released) {
      if (--dependency.users > 0) continue
      this.#dependencies.delete(keyText(dependency.key))
      this.#sum = withMember(this.#sum, 0, dependency.digest)
      if (dependency.digest !== 0) removed.push(dependency.key)
    }
    return { set, removed }
  }

  /**
   * The digest of all objects that were sent to the node. It includes the id of the cluster's history, because a restore reuses version
   * numbers.
   */
  digest(view: StoreView): number {
    return withMember(this.#sum, digestOf(view.cluster()?.history?.id ?? ''))
  }

  statusDigest(view: StoreView): number {
    return statusDigest(view.tasksOfNode(this.#nodeId).filter((task) => isAssigned(task, this.#nodeId)))
  }

  #give(view: StoreView, task: Task, sent: SentTask | undefined, set: Assigned[]): void {
    const { id, desiredState, meta } = task
    const needs = dependencies(view, task).map((key) => this.#use(view, key, set))
    const added = marksOf(view, task)
    const timed = withGivenFirstStart(task)
    const { serviceLabels } = withPresentRole(view, timed)
    const role = serviceLabels === timed.serviceLabels ? [] : [`database=${serviceLabels[DATABASE_LABEL] ?? ''}`]
    const successor = added.hasWaitingSuccessor ? ['successor'] : []
    const open = withOpenHostPorts(view, task)
    const marks = [
      ...(open === task ? [] : [`ports=${open.endpoint?.ports.length}`]),
      ...(added.isAwaitedToComplete ? ['awaited'] : []),
      ...successor,
      ...role,
      ...(added.sharedPlaces ?? []),
      ...(added.realPaths ?? []).map(({ realPath }) => realPath),
    ]
      .map((mark) => ` ${mark}`)
      .join('')
    if (sent?.version === meta.version && sent.desiredState === desiredState && sent.marks === marks) {
      sent.needs = needs
      return
    }
    const digest = digestOf(`task/${id} ${meta.version} ${desiredState}${marks}`)
    this.#sum = withMember(this.#sum, digest, sent?.digest)
    this.#tasks.set(id, { version: meta.version, desiredState, marks, digest, needs })
    const marked = { ...withHostname(open), serviceLabels, ...added, ...keptFilesMark(view, task) }
    set.push({ kind: 'task', task: withDatabaseMark(view, marked) })
  }

  #use(view: StoreView, key: DependencyKey, set: Assigned[]): Dependency {
    const text = keyText(key)
    const dependency = this.#dependencies.get(text) ?? { key, users: 0, digest: 0 }
    if (dependency.users++ === 0) this.#dependencies.set(text, dependency)
    const loaded = load(view, this.#secrets, key)
    const digest = loaded ? digestOf(`${text} ${loaded.version}`) : dependency.digest
    if (!loaded || digest === dependency.digest) return dependency
    this.#sum = withMember(this.#sum, digest, dependency.digest)
    dependency.digest = digest
    set.push(loaded.assigned)
    return dependency
  }
}

/** Tracks the digests that were sent to a worker in its session (api/messages/resumption.ts). */
export class SentDigests {
  #sent: ReadonlyMap<string, number> = new Map()

  /**
   * Call this before sending a worker all its assignments. Returns the sections (parts of the assignments with a digest of their own) that
   * the worker already has, which can be left out. If any task status differs, the worker gets its objects again, so that it can compare
   * each status with its own.
   * @param holdings what the worker says it has; if undefined, it gets everything
   * @param statuses the `statusDigest` of the node's tasks in the store
   */
  begin(current: ReadonlyMap<string, number>, holdings: Holdings | undefined, statuses: number): ReadonlySet<string> {
    const isCurrent = ([section, digest]: Digests[number]): boolean =>
      current.get(section) === digest && (section !== OBJECTS || holdings?.statuses === statuses)
    this.#sent = new Map(holdings?.digests.filter(isCurrent))
    return new Set(this.#sent.keys())
  }

  /** Returns the digests that the worker lacks, and records them as sent. */
  take(current: ReadonlyMap<string, number>): Digests {
    const changed: [string, number][] = []
    for (const [section, digest] of current)
      if ((this.#sent.get(section) ?? 0) !== digest) changed.push([section, digest])
    for (const [section, digest] of this.#sent) if (digest !== 0 && !current.has(section)) changed.push([section, 0])
    this.#sent = current
    return changed
  }
}
