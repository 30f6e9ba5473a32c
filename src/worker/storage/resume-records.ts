// What the worker itself keeps in the sealed store, so that it can resume its tasks after a boot: their secrets, and the facts that leave
// a task out.

import { isDeepStrictEqual } from 'node:util'
import type { Assigned, AssignedKey } from '../../api/dispatcher.ts'
import type { Secret, Task } from '../../api/objects.ts'
import { type BindSourceStates, isToRun } from '../../api/spec.ts'
import type { SealedStore } from './sealed-store.ts'

/** What a node knows about resuming one of its tasks. */
export interface ResumeFacts {
  /** `off`: the cluster lacks the label. `left-out`: the task's service has it with `false`. */
  readonly label: 'on' | 'off' | 'left-out'
  readonly secrets: 'present' | 'missing' | 'from-driver'
  /** the bind sources as they were with a leader: after a boot, a share that is not mounted yet looks like a local folder */
  readonly sources: BindSourceStates
}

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

  constructor(store: SealedStore, assignments: Assignments) {
    this.#store = store
    this.#assignments = assignments
  }

  get isOn(): boolean {
    return this.#store.isOn && this.#leftOut !== undefined
  }

  /** Adds the payloads to the secrets from the worker's storage. */
  withPayloads(assigned: readonly Assigned[]): readonly Assigned[] {
    return assigned.map((one) => {
      const Data = one.kind === 'secret' && this.#store.get(SECRET + one.secret.id)
      if (one.kind !== 'secret' || typeof Data !== 'string') return one
      return { ...one, secret: { ...one.secret, spec: { ...one.secret.spec, Data } } }
    })
  }

  /** @param leftOut ids of the services that have the label with `false` */
  setLabel(isOn: boolean, leftOut: readonly string[]): void {
    this.#store.turn(isOn)
    this.#store.put(LEFT_OUT, leftOut)
    this.storeSecrets()
  }

  setSources(sources: BindSourceStates = {}): void {
    const shared = Object.fromEntries(Object.entries(sources).filter(([, state]) => state === 'network'))
    if (!isDeepStrictEqual(shared, this.#sources)) this.#store.put(SOURCES, shared)
  }

  /** Call this when the assignments have changed. Stores the secrets of the tasks that may be resumed, and removes all others. */
  storeSecrets(): void {
    const wanted = new Map<string, string>()
    for (const task of this.isOn ? this.#assignments.tasks() : []) {
      if (!isToRun(task.desiredState) || task.jobIteration !== undefined || task.oneOff) continue
      if (this.#leftOut?.includes(task.serviceId)) continue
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
      label: !this.isOn ? 'off' : this.#leftOut?.includes(task.serviceId) ? 'left-out' : 'on',
      secrets: hasDriver ? 'from-driver' : isMissing ? 'missing' : 'present',
      sources: this.#sources,
    }
  }

  get #leftOut(): readonly string[] | undefined {
    return this.#store.get(LEFT_OUT) as readonly string[] | undefined
  }

  get #sources(): BindSourceStates {
    return (this.#store.get(SOURCES) as BindSourceStates | undefined) ?? {}
  }

  #secretsOf({ spec }: Task): readonly (Secret | undefined)[] {
    return (spec.ContainerSpec?.Secrets ?? []).map(({ SecretID: id = '' }) => {
      const found = this.#assignments.get({ kind: 'secret', id })
      return found?.kind === 'secret' ? found.secret : undefined
    })
  }
}
