// Secrets whose values come from a driver, which is a plugin. When a task is assigned, the leader asks the driver for
// the task's own value and keeps it in memory until the task's container is created. If the driver has no value, the
// task is REJECTED with the reason, and its restart policy applies. The managers' log contains that reason, never the
// value.

import type { Secret, Task } from '../../api/objects.ts'
import { compareTaskStates, isToRun } from '../../api/spec.ts'
import { MAX_SECRET_BYTES } from '../../api/validation/object-checks.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { Scope } from '../../lib/async/scope.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, formatTime, sleep } from '../../lib/time/clock.ts'
import type { Proposer, StoreView } from '../store/types.ts'
import { type SecretDrivers, secretRequest } from './secret-request.ts'
import { Semaphore } from './semaphore.ts'

/** How long the leader repeats a request to a driver that does not answer. Meanwhile the task stays in PREPARING. */
const TIMEOUT_MS = 20_000
const PAUSE_MS = { first: 500, max: 4_000 }
const WRITE_AGAIN_MS = 1_000
/** The maximum number of parallel requests to one driver. */
const MAX_ASKING = 16

export interface DriverSecretsOptions {
  readonly view: StoreView
  readonly proposer: Proposer
  /** The plugins that provide the values; undefined if this manager has none. */
  readonly drivers: SecretDrivers | undefined
  readonly clock: Clock
  readonly log: Log
  /** called when a value for which the task waits has arrived */
  readonly came: (taskId: string) => void
}

interface Entry {
  readonly secretId: string
  readonly taskId: string
  readonly abort: AbortController
  value: Uint8Array | undefined
}

/** The id under which a worker gets the value that a secret's driver has returned for one task. */
export function driverSecretId(secretId: string, taskId: string): string {
  return `${secretId}.${taskId}`
}

/** Whether the task still needs the values of its secrets: only until its container is created. */
export function awaitsSecrets(task: Task): boolean {
  return compareTaskStates(task.status.state, 'ready') < 0 && isToRun(task.desiredState)
}

export class DriverSecrets {
  readonly #options: DriverSecretsOptions
  readonly #entries = new Map<string, Entry>()
  readonly #asking = new Semaphore(MAX_ASKING)
  /** Runs the requests to drivers. undefined while this manager is not the leader. */
  #scope: Scope | undefined

  constructor(options: DriverSecretsOptions) {
    this.#options = options
  }

  begin(signal: AbortSignal): void {
    this.#scope = new Scope(signal)
  }

  async end(): Promise<void> {
    const scope = this.#scope
    this.#scope = undefined
    this.#entries.clear()
    await scope?.close()
  }

  /**
   * The secret for the worker, with its value and without the driver. The first call requests the value from the
   * driver; until it has arrived, the result is undefined.
   */
  get(secretId: string, taskId: string): Secret | undefined {
    const id = driverSecretId(secretId, taskId)
    const secret = this.#options.view.get('secret', secretId)
    const known = this.#entries.get(id)
    if (!secret || !this.#scope) return undefined
    if (known) return known.value && withValue(secret, id, known.value)
    const entry: Entry = { secretId, taskId, abort: new AbortController(), value: undefined }
    this.#entries.set(id, entry)
    this.#scope.spawn(`secret ${id}`, (signal) => this.#have(entry, AbortSignal.any([signal, entry.abort.signal])))
    return undefined
  }

  /** The task has changed or is gone: deletes the values that it does not need any more. */
  taskChanged(taskId: string): void {
    const task = this.#options.view.get('task', taskId)
    if (task && awaitsSecrets(task)) return
    for (const { SecretID: id = '' } of task?.spec.ContainerSpec?.Secrets ?? [])
      this.#forget(driverSecretId(id, taskId))
    if (!task) for (const [id, entry] of this.#entries) if (entry.taskId === taskId) this.#forget(id)
  }

  #forget(id: string): void {
    this.#entries.get(id)?.abort.abort()
    this.#entries.delete(id)
  }

  async #have(entry: Entry, signal: AbortSignal): Promise<void> {
    const { view, log, came } = this.#options
    const { secretId, taskId } = entry
    try {
      entry.value = await this.#ask(entry, signal)
      if (!signal.aborted) came(taskId)
    } catch (error) {
      if (signal.aborted) return
      const secret = view.get('secret', secretId)
      const reason = `secret ${secret?.spec.Name ?? secretId}: driver ${secret?.spec.Driver?.Name ?? ''}: ${errorMessage(error)}`
      log.warn({ taskId, secretId, reason, code: errorCode(error) }, 'could not get a secret from its driver')
      await this.#reject(taskId, reason, signal)
    }
  }

  /** @throws {CodedError} the driver's error */
  async #ask({ secretId, taskId }: Entry, signal: AbortSignal): Promise<Uint8Array> {
    const { view, drivers, clock } = this.#options
    if (!drivers) throw new CodedError('SECRET_DRIVER', 'this manager has no plugins')
    const deadlineMs = clock.nowMs() + TIMEOUT_MS
    for (let retries = 0; ; retries++) {
      const pauseMs = backoffMs(PAUSE_MS, retries)
      const secret = view.get('secret', secretId)
      const task = view.get('task', taskId)
      signal.throwIfAborted()
      if (!secret?.spec.Driver || !task) throw new CodedError('SECRET_DRIVER', 'the secret was removed')
      try {
        const { Driver: driver } = secret.spec
        const asked = () => drivers.get(driver, secretRequest(secret, task), signal)
        const value = await this.#asking.pass(driver.Name ?? '', signal, asked)
        if (value.length > 0 && value.length < MAX_SECRET_BYTES) return value
        throw new CodedError(
          'SECRET_DRIVER',
          `secret data must be larger than 0 and less than ${MAX_SECRET_BYTES} bytes; the driver gave ${value.length}`,
        )
      } catch (error) {
        const again = error instanceof CodedError && error.retryable && clock.nowMs() + pauseMs < deadlineMs
        if (!again) throw error
      }
      await sleep(clock, pauseMs, signal)
    }
  }

  /** Marks the task as REJECTED. Retries until that is stored or the task no longer needs its secrets. */
  async #reject(taskId: string, error: string, signal: AbortSignal): Promise<void> {
    const { view, proposer, clock, log } = this.#options
    while (!signal.aborted) {
      const task = view.get('task', taskId)
      if (!task || !awaitsSecrets(task)) return
      const timestamp = formatTime(clock.wallMs())
      const status = { ...task.status, state: 'rejected', timestamp, error } as const
      try {
        await proposer.propose([{ kind: 'task-status', taskId, status }])
        return
      } catch (failure) {
        log.warn({ taskId, code: errorCode(failure) }, 'could not store the rejection of a task, will try again')
      }
      await sleep(clock, WRITE_AGAIN_MS, signal)
    }
  }
}

function withValue(secret: Secret, id: string, value: Uint8Array): Secret {
  const { Driver: _driver, ...spec } = secret.spec
  return { ...secret, id, spec: { ...spec, Data: Buffer.from(value).toString('base64') } }
}
