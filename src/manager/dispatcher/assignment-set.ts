// The assignments that one node has received, and the difference to what it must receive next. Pure bookkeeping for the
// node's session.

import type { Assigned, AssignedKey } from '../../api/dispatcher.ts'
import { LEVELS } from '../../api/feature-levels.ts'
import { awaitsAddresses } from '../../api/object-facts.ts'
import type { StoreObject, Task } from '../../api/objects.ts'
import { addressesOfPort } from '../../api/publish-addresses.ts'
import { paddedLogin } from '../../api/registry-login.ts'
import { digestOf, statusDigest, withMember } from '../../api/resumption.ts'
import { compareTaskStates, isTerminal, isToRun, type PortConfig } from '../../api/spec.ts'
import { workerNeed } from '../../api/worker-needs.ts'
import { loginOfTasks } from '../orchestrator/job-runs.ts'
import type { StoreView } from '../store/types.ts'
import { awaitsSecrets, type DriverSecrets, driverSecretId } from './driver-secrets.ts'

export interface AssignmentDifference {
  /** new and changed objects; a task comes after the objects that it needs */
  readonly set: readonly Assigned[]
  readonly removed: readonly AssignedKey[]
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

function dependencies(view: StoreView, task: Task, featureLevel: number): readonly AssignedKey[] {
  if (!needsDependencies(task)) return []
  const container = task.spec.ContainerSpec
  const hasAuth = loginOfTasks(view.get('service', task.serviceId)) !== ''
  return [
    ...(container?.Secrets ?? []).flatMap(({ SecretID: id = '' }) => secretKey(view, task, id, featureLevel)),
    ...(container?.Configs ?? []).map((reference): AssignedKey => ({ kind: 'config', id: reference.ConfigID ?? '' })),
    ...task.attachments.map((attachment): AssignedKey => ({ kind: 'network', id: attachment.networkId })),
    ...(hasAuth ? [{ kind: 'registry-auth', id: task.serviceId } as const] : []),
  ]
}

/**
 * With a secret driver, each task has its own secret, which it needs until its container is created. Older workers do
 * not know such secrets and would wait for them for ever. So they get the plain secret, and refuse the task with a
 * reason.
 */
function secretKey(view: StoreView, task: Task, secretId: string, featureLevel: number): readonly AssignedKey[] {
  const isDrivers = view.get('secret', secretId)?.spec.Driver !== undefined
  if (!isDrivers || featureLevel < LEVELS.driverSecrets) return [{ kind: 'secret', id: secretId }]
  return awaitsSecrets(task) ? [{ kind: 'secret', id: driverSecretId(secretId, task.id) }] : []
}

/**
 * Removes host-mode ports that are published only on some addresses of the node, if the worker is so old that it would open them
 * on all addresses.
 */
function withoutAddressed(assigned: Assigned, featureLevel: number): Assigned {
  if (assigned.kind !== 'task') return assigned
  const { task } = assigned
  const { endpoint, serviceLabels } = task
  const keep = (port: PortConfig) =>
    port.PublishMode !== 'host' ||
    featureLevel >= (port.PublishedPort ? LEVELS.publishAddresses : LEVELS.targetAddresses) ||
    addressesOfPort(serviceLabels, port).length === 0
  if (!endpoint || endpoint.ports.every(keep)) return assigned
  return { kind: 'task', task: { ...task, endpoint: { ...endpoint, ports: endpoint.ports.filter(keep) } } }
}

/**
 * The scheduler keeps a task from a worker that is too old for it, but the worker may have been downgraded since. Such a task gets a mount
 * that no engine can make, and whose path tells the user why the task is rejected.
 */
function refusingIfTooOld(assigned: Assigned, featureLevel: number): Assigned {
  if (assigned.kind !== 'task') return assigned
  const { task } = assigned
  const need = workerNeed(task)
  if (!need || featureLevel >= need.level) return assigned
  const container = task.spec.ContainerSpec
  const Source = `/proc/upgrade-swarmd-on-this-node-for-${need.what.replaceAll(' ', '-')}`
  const Mounts = [...(container?.Mounts ?? []), { Type: 'bind' as const, Source, Target: '/refused' }]
  return { kind: 'task', task: { ...task, spec: { ...task.spec, ContainerSpec: { ...container, Mounts } } } }
}

/** A store that was set back gives the same numbers to other changes, so the number alone is not enough. */
function versionOf({ meta }: StoreObject): string {
  return `${meta.version} ${meta.updatedAt}`
}

/** Loads the object with this key, and a version text that changes when the node must receive the object again. */
function load(
  view: StoreView,
  secrets: Pick<DriverSecrets, 'get'>,
  key: AssignedKey,
): { readonly assigned: Assigned; readonly version: string } | undefined {
  switch (key.kind) {
    case 'task': {
      const task = view.get('task', key.id)
      return task && { assigned: { kind: 'task', task }, version: `${task.meta.version} ${task.desiredState}` }
    }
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
      // also here, because an old worker passes the header on as it is
      const auth = paddedLogin(loginOfTasks(view.get('service', key.id)))
      return auth ? { assigned: { kind: 'registry-auth', serviceId: key.id, auth }, version: auth } : undefined
    }
    case 'peer':
    case 'overlay-network':
    case 'end-point':
    case 'overlay-service':
      return undefined // NodeDataPlane sends these
  }
}

export class AssignmentSet {
  readonly #nodeId: string
  readonly #secrets: Pick<DriverSecrets, 'get'>
  readonly #featureLevel: number
  /** last sent version, by key */
  readonly #sent = new Map<string, { readonly version: string; readonly digest: number }>()
  #sum = 0
  /** ids of the tasks that need an object, by the object's key */
  readonly #users = new Map<string, Set<string>>()
  readonly #needs = new Map<string, readonly AssignedKey[]>()

  /**
   * @param secrets provides the values of secrets from drivers. A secret whose value has not arrived yet is left out;
   *   pass its task to `difference` when the value is there.
   * @param featureLevel of the worker
   */
  constructor(nodeId: string, secrets: Pick<DriverSecrets, 'get'>, featureLevel: number = LEVELS.publishAddresses) {
    this.#nodeId = nodeId
    this.#secrets = secrets
    this.#featureLevel = featureLevel
  }

  /** The complete set of the node's assignments. */
  complete(view: StoreView): AssignmentDifference {
    this.#sent.clear()
    this.#sum = 0
    this.#users.clear()
    this.#needs.clear()
    return this.difference(
      view,
      view.tasksOfNode(this.#nodeId).map((task) => task.id),
    )
  }

  /** The difference after changes of these tasks, which may have left the node. Order and duplicates do not matter. */
  difference(view: StoreView, taskIds: readonly string[]): AssignmentDifference {
    const set: Assigned[] = []
    const removed: AssignedKey[] = []
    const released = new Map<string, AssignedKey>()
    for (const id of [...new Set(taskIds)].sort()) {
      const task = view.get('task', id)
      const present = task && isAssigned(task, this.#nodeId) ? task : undefined
      const needs = present ? dependencies(view, present, this.#featureLevel) : []
      for (const key of this.#release(id, needs)) released.set(keyText(key), key)
      for (const key of needs) this.#send(view, key, set)
      const key: AssignedKey = { kind: 'task', id }
      if (present) this.#send(view, key, set)
      else if (this.#takeBack(keyText(key))) removed.push(key)
    }
    for (const [text, key] of released) {
      if (!this.#users.has(text) && this.#takeBack(text)) removed.push(key)
    }
    return { set, removed }
  }

  /** The digest of all that the node has got. It differs in each history, because versions do not compare across a restore. */
  digest(view: StoreView): number {
    return withMember(this.#sum, digestOf(view.cluster()?.history?.id ?? ''))
  }

  statusDigest(view: StoreView): number {
    return statusDigest(view.tasksOfNode(this.#nodeId).filter((task) => isAssigned(task, this.#nodeId)))
  }

  /** @returns whether the node had the object */
  #takeBack(text: string): boolean {
    this.#sum = withMember(this.#sum, 0, this.#sent.get(text)?.digest)
    return this.#sent.delete(text)
  }

  #send(view: StoreView, key: AssignedKey, set: Assigned[]): void {
    const text = keyText(key)
    const loaded = load(view, this.#secrets, key)
    if (!loaded || this.#sent.get(text)?.version === loaded.version) return
    const digest = digestOf(`${text} ${loaded.version}`)
    this.#sum = withMember(this.#sum, digest, this.#sent.get(text)?.digest)
    this.#sent.set(text, { version: loaded.version, digest })
    set.push(refusingIfTooOld(withoutAddressed(loaded.assigned, this.#featureLevel), this.#featureLevel))
  }

  /** Stores what a task needs now, and returns the keys that it does not need any more. */
  #release(taskId: string, needs: readonly AssignedKey[]): readonly AssignedKey[] {
    const before = this.#needs.get(taskId) ?? []
    if (needs.length > 0) this.#needs.set(taskId, needs)
    else this.#needs.delete(taskId)
    const texts = new Set(needs.map(keyText))
    for (const text of texts) {
      const users = this.#users.get(text)
      if (users) users.add(taskId)
      else this.#users.set(text, new Set([taskId]))
    }
    return before.filter((key) => {
      const text = keyText(key)
      if (texts.has(text)) return false
      const users = this.#users.get(text)
      users?.delete(taskId)
      if (users?.size === 0) this.#users.delete(text)
      return true
    })
  }
}
