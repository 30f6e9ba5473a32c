// What the worker itself keeps in the sealed store, so that it can resume its tasks after a boot: their secrets, and the facts that leave
// a task out.

import { isDeepStrictEqual } from 'node:util'
import type { Assigned, AssignedKey } from '../../api/messages/dispatcher.ts'
import { mayBeRemote } from '../../api/mounts/bind-sources.ts'
import type { Secret, Task } from '../../api/objects.ts'
import { type BindSourceStates, isToRun } from '../../api/spec.ts'
import type { ResumeFacts } from '../../api/tasks/restart-exclusions.ts'
import type { SealedStore } from './sealed-store.ts'

interface Assignments {
  tasks(): readonly Task[]
  get(key: AssignedKey): Assigned | undefined
}

const SECRET = 'secret/'
const LEFT_OUT = 'left-out-services'
const SOURCES = 'shared-sources'

export class ResumeRecords {
  readonly #store: SealedStore
  readonly #assignments: Assignments
  /** the left-out services as this session's leader has listed them */
  #listed: readonly string[] | undefined
  /** whether the assignments come from this session */
  #isCurrent = false

  constructor(store: SealedStore, assignments: Assignments) {
    this.#store = store
    this.#assignments = assignments
  }

  get isOn(): boolean {
    return this.#store.isOn
  }

  /** Adds the payloads to the secrets from the worker's storage. */
  withPayloads(assigned: readonly Assigned[]): readonly Assigned[] {
    return assigned.map((one) => {
      const Data = one.kind === 'secret' && this.#store.get(SECRET + one.secret.id)
      if (one.kind !== 'secret' || typeof Data !== 'string') return one
      return { ...one, secret: { ...one.secret, spec: { ...one.secret.spec, Data } } }
    })
  }

  sessionBegan(sources: BindSourceStates | undefined): void {
    this.#listed = undefined
    this.#isCurrent = false
    this.setSources(sources)
  }

  /** Call this for each complete message with assignments. */
  assignmentsReceived(hasChanges: boolean): void {
    if (this.#isCurrent && !hasChanges) return
    this.#isCurrent = true
    this.#storeLeftOut()
    this.#storeSecrets()
  }

  /** @param leftOut ids of the services that have the label with `false` */
  setLabel(isOn: boolean, leftOut: readonly string[]): void {
    this.#store.turn(isOn)
    this.#listed = leftOut
    this.#storeLeftOut()
    this.#storeSecrets()
  }

  setSources(sources: BindSourceStates = {}): void {
    const shared = Object.fromEntries(Object.entries(sources).filter(([, state]) => mayBeRemote(state)))
    if (!isDeepStrictEqual(shared, this.#sources)) this.#store.putStrictly(SOURCES, shared)
  }

  /** The tasks from an earlier session may belong to a service that has left the list because it was removed. */
  #storeLeftOut(): void {
    if (!this.#listed) return
    const kept = this.#isCurrent ? [] : (this.#leftOut ?? [])
    const leftOut = [...new Set([...this.#listed, ...kept])].sort()
    if (!isDeepStrictEqual(leftOut, this.#leftOut)) this.#store.putStrictly(LEFT_OUT, leftOut)
  }

  /** Stores the secrets of the tasks that may be resumed, and removes all others. */
  #storeSecrets(): void {
    const wanted = new Map<string, string>()
    for (const task of this.isOn ? this.#assignments.tasks() : []) {
      if (!isToRun(task.desiredState) || task.jobIteration !== undefined || task.oneOff) continue
      if (this.#labelOf(task) !== 'on') continue
      for (const secret of this.#secretsOf(task))
        if (secret?.spec.Data !== undefined && !secret.spec.Driver) wanted.set(SECRET + secret.id, secret.spec.Data)
    }
    for (const name of this.#store.names(SECRET)) if (!wanted.has(name)) this.#store.delete(name)
    for (const [name, data] of wanted) if (this.#store.get(name) !== data) this.#store.put(name, data)
  }

  factsOf(task: Task): ResumeFacts {
    const secrets = this.#secretsOf(task)
    // A driver's value is assigned under an id of its own, and only until the container is created.
    const hasDriver = secrets.some((secret) => secret === undefined || secret.spec.Driver)
    const isMissing = secrets.some((secret) => secret?.spec.Data === undefined)
    return {
      label: this.#labelOf(task),
      secrets: hasDriver ? 'from-driver' : isMissing ? 'missing' : 'present',
      sources: this.#sources ?? {},
    }
  }

  #labelOf({ serviceId }: Task): ResumeFacts['label'] {
    if (!this.isOn) return 'off'
    if (this.#leftOut?.includes(serviceId)) return 'left-out'
    return this.#leftOut && this.#sources ? 'on' : 'unstored'
  }

  get #leftOut(): readonly string[] | undefined {
    return this.#store.get(LEFT_OUT) as readonly string[] | undefined
  }

  get #sources(): BindSourceStates | undefined {
    return this.#store.get(SOURCES) as BindSourceStates | undefined
  }

  #secretsOf({ spec }: Task): readonly (Secret | undefined)[] {
    return (spec.ContainerSpec?.Secrets ?? []).map(({ SecretID: id = '' }) => {
      const found = this.#assignments.get({ kind: 'secret', id })
      return found?.kind === 'secret' ? found.secret : undefined
    })
  }
}
