// Client through which swarmd controls swarmd-net. It starts swarmd-net, replaces a swarmd-net of another version, and
// sends the desired state, with retries. It keeps a copy of this state, since a new swarmd-net process must first
// receive all of it.

import { type DataPlaneReport, dataPlaneKey } from '../../api/networks/data-plane.ts'
import type { ProbeAnswer, ProbeRequest } from '../../api/networks/network-check.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { type DesiredChange, DesiredStore } from '../records/desired-state.ts'
import type { WitnessCall } from './client.ts'
import {
  type DataPlane,
  type DataPlaneFacts,
  type DataPlaneStatistics,
  type DrainOptions,
  reportOf,
  type WitnessControl,
} from './client.ts'
import { ANSWER_TIMEOUT_MS, askVersion, callControl } from './control-client.ts'
import { type ControlCalls, type VersionAnswer, WITNESS_ANSWER_MS } from './control-protocol.ts'
import { readEndedTasks } from './ended-tasks.ts'

export interface NetClientOptions {
  readonly socketPath: string
  readonly stateDirectory: string
  /** Where the Docker Engine listens. Without it, containers do not resolve names on the engine's own networks. */
  readonly engine?: WitnessCall['engine']
  /** Path of the swarmd-net program that was installed with this swarmd. */
  readonly program: string
  /** Returns the hash of the file `program`. A running swarmd-net that was started from another build is replaced. */
  readonly build: () => Promise<string>
  /**
   * Starts swarmd-net. The promise may resolve before swarmd-net answers calls.
   * @throws {CodedError} DATA_PLANE_UNAVAILABLE: swarmd-net can't run on this machine
   */
  readonly start: () => Promise<void>
  /** Removes the links, rules and files that swarmd-net left on this machine. Called after swarmd-net has ended. */
  readonly remove: () => Promise<void>
  readonly clock: Clock
  readonly log: Log
}

interface Waiter {
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

const POLL_MS = 50
/**
 * If swarmd-net does not answer within this time after its start, it is started again: a start fails while an earlier
 * swarmd-net is still ending.
 */
const START_AGAIN_MS = 3000
const RETRY_MS = { first: 200, max: 5000 }
/**
 * Longest wait for pending changes to be sent. `drained` first waits for them, because one of them may take the stopping task out of load
 * balancing.
 */
const SEND_MAX_MS = 8000
/**
 * Pause before the client tries again to start swarmd-net on a machine where it cannot run. The client keeps trying because somebody may
 * install a tool that was missing.
 */
const UNAVAILABLE_RETRY_MS = 10_000

export class NetClient implements DataPlane, WitnessControl {
  readonly #options: NetClientOptions
  readonly #wanted = new DesiredStore()
  #pending: DesiredChange[] = []
  #waiters: Waiter[] = []
  #sending: Promise<void> | undefined
  /** Process id of the swarmd-net that has received the complete state and needs only changes from now on. 0 if there is none. */
  #syncedPid = 0
  #hasState = false
  #connecting: Promise<VersionAnswer> | undefined
  readonly #closed = new AbortController()

  constructor(options: NetClientOptions) {
    this.#options = options
  }

  apply(change: DesiredChange): Promise<void> {
    this.#wanted.apply(change)
    this.#hasState = true
    this.#pending.push(change)
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject })
      this.#wake()
    })
  }

  async records(): Promise<DesiredChange> {
    await this.#connect()
    return await callControl(this.#options.socketPath, 'Records', {}, this.#closed.signal)
  }

  async facts(): Promise<DataPlaneFacts> {
    const { pid, facts } = await this.#connect()
    if (pid === this.#syncedPid || !this.#sending) return facts
    // The facts depend on the cluster's address ranges, which swarmd-net receives with the first desired state.
    await this.#allSent(this.#closed.signal)
    return (await this.#connect()).facts
  }

  async received(networkIds: readonly string[], signal: AbortSignal): Promise<void> {
    await callControl(this.#options.socketPath, 'Received', { networkIds }, signal)
  }

  async report(): Promise<DataPlaneReport> {
    try {
      await this.#connect()
      return (await callControl(this.#options.socketPath, 'Report', {}, this.#closed.signal)).report
    } catch (error) {
      return downReport(error)
    }
  }

  async watch(listener: (report: DataPlaneReport) => void, signal: AbortSignal): Promise<void> {
    const { socketPath, clock } = this.#options
    const stop = AbortSignal.any([signal, this.#closed.signal])
    let lastText = ''
    const notify = (report: DataPlaneReport): void => {
      const text = JSON.stringify(report)
      if (text !== lastText && !stop.aborted) listener(report)
      lastText = text
    }
    let pid = 0
    let serial = -1
    while (!stop.aborted) {
      try {
        const version = await this.#connect()
        if (version.pid !== pid) serial = -1
        pid = version.pid
        if (this.#hasState && this.#syncedPid !== pid) this.#wake()
        const answer = await callControl(socketPath, 'Watch', { serial }, stop)
        serial = answer.serial
        notify(answer.report)
      } catch (error) {
        if (stop.aborted) return
        const unavailable = errorCode(error) === 'DATA_PLANE_UNAVAILABLE'
        // a swarmd-net that is being replaced answers again soon, so it is not reported as down
        if (unavailable || !(await this.#answersSoon(stop))) notify(downReport(error))
        await sleep(clock, unavailable ? UNAVAILABLE_RETRY_MS : RETRY_MS.first, stop)
      }
    }
  }

  async drained(options: DrainOptions, signal: AbortSignal): Promise<void> {
    const { socketPath, log } = this.#options
    try {
      await this.#allSent(signal)
      await callControl(socketPath, 'Drained', options, signal)
    } catch (error) {
      if (!signal.aborted)
        log.warn(
          { reason: errorMessage(error), taskId: options.taskId },
          'could not wait for the connections of a task to end',
        )
    }
  }

  async probe(request: ProbeRequest, signal: AbortSignal): Promise<ProbeAnswer> {
    await this.#connect()
    const stop = AbortSignal.any([signal, this.#closed.signal])
    return await callControl(this.#options.socketPath, 'Probe', request, stop)
  }

  /**
   * Unlike the other calls, this one does not start swarmd-net.
   * @throws {CodedError} DATA_PLANE_DOWN if swarmd-net is not running; NO_METHOD from the swarmd-net of an early version, until it is replaced
   */
  statistics(kernel: boolean, signal: AbortSignal): Promise<DataPlaneStatistics> {
    return callControl(this.#options.socketPath, 'Statistics', { kernel }, signal)
  }

  async rotateKeys(): Promise<void> {
    await this.#connect()
    await callControl(this.#options.socketPath, 'RotateKeys', {}, this.#closed.signal)
  }

  async beginWitness(call: WitnessCall): Promise<boolean> {
    return (await this.#callBriefly('Witness', call))?.isHeard === true
  }

  async dismissWitness(): Promise<void> {
    await this.#callBriefly('DismissWitness', {})
  }

  endedTasks(): Promise<readonly string[]> {
    return readEndedTasks(this.#options.stateDirectory)
  }

  /** Calls swarmd-net with a short timeout. Returns `undefined` if swarmd-net is not running, hangs, or is an early version's that is not replaced yet. */
  async #callBriefly<Name extends 'Witness' | 'DismissWitness'>(
    name: Name,
    request: ControlCalls[Name]['request'],
  ): Promise<ControlCalls[Name]['answer'] | undefined> {
    const { socketPath, clock, log } = this.#options
    try {
      return await withinTime(clock, 2 * WITNESS_ANSWER_MS, undefined, (late) =>
        callControl(socketPath, name, request, late),
      )
    } catch (error) {
      log.debug({ call: name, reason: errorMessage(error) }, 'swarmd-net has no witness')
      return undefined
    }
  }

  /** Ends swarmd-net after the node has left its cluster, and removes its files. */
  async retire(): Promise<void> {
    const { socketPath, log } = this.#options
    this.#hasState = false
    try {
      await callControl(socketPath, 'Stop', {}, this.#closed.signal)
      log.info({}, 'stopped swarmd-net: this node has left its swarm')
    } catch (error) {
      log.debug({ reason: errorMessage(error) }, 'swarmd-net is not running')
    }
    await this.#options.remove()
  }

  /** Closes this client. swarmd-net keeps running. */
  async close(): Promise<void> {
    this.#closed.abort()
    await this.#sending
  }

  /**
   * Waits until all changes have been sent, but at most SEND_MAX_MS. Until they are sent, the kernel may still pass new
   * connections to a task that is about to stop.
   */
  async #allSent(signal: AbortSignal): Promise<void> {
    if (!this.#sending) return
    const over = new AbortController()
    await Promise.race([this.#sending, sleep(this.#options.clock, SEND_MAX_MS, signal, over.signal)])
    over.abort()
  }

  #wake(): void {
    this.#sending ??= this.#send().finally(() => {
      this.#sending = undefined
      if (this.#waiters.length > 0 && !this.#closed.signal.aborted) this.#wake()
    })
  }

  /** Sends all pending changes. Changes that arrive during a call are merged and sent with the next call. */
  async #send(): Promise<void> {
    const { clock, log, socketPath, engine } = this.#options
    let waiters: Waiter[] = []
    let failures = 0
    const take = (): DesiredChange | undefined => {
      waiters.push(...this.#waiters)
      this.#waiters = []
      const gathered = this.#pending
      this.#pending = []
      if (this.#syncedPid === 0) return this.#wanted.whole()
      return gathered.length === 0 ? undefined : merged(gathered)
    }
    for (;;) {
      try {
        const { pid } = await this.#connect()
        if (pid !== this.#syncedPid) this.#syncedPid = 0
        const change = take()
        if (change) await callControl(socketPath, 'Apply', { ...change, engine }, this.#closed.signal)
        this.#syncedPid = pid
        for (const { resolve } of waiters) resolve()
        waiters = []
        failures = 0
        if (this.#pending.length === 0) return
      } catch (error) {
        this.#syncedPid = 0
        const code = errorCode(error)
        if (this.#closed.signal.aborted || code === 'DATA_PLANE_UNAVAILABLE') {
          const closed = new CodedError('DATA_PLANE_CLOSED', 'swarmd stops')
          waiters.push(...this.#waiters)
          this.#waiters = []
          this.#pending = []
          for (const { reject } of waiters) reject(this.#closed.signal.aborted ? closed : error)
          return
        }
        if (code === 'DATA_PLANE_RESYNC') continue
        log.warn({ code, reason: errorMessage(error) }, 'could not send the desired state to swarmd-net')
        await sleep(clock, backoffMs(RETRY_MS, failures++), this.#closed.signal)
      }
    }
  }

  /** Resolves when a swarmd-net of this version answers. Starts swarmd-net, or replaces another version, if necessary. */
  #connect(): Promise<VersionAnswer> {
    this.#connecting ??= this.#connectNow().finally(() => {
      this.#connecting = undefined
    })
    return this.#connecting
  }

  async #connectNow(): Promise<VersionAnswer> {
    const { socketPath, program, build, clock, log, start } = this.#options
    const deadlineMs = clock.nowMs() + ANSWER_TIMEOUT_MS
    const ownBuild = await build()
    let startedMs = Number.NEGATIVE_INFINITY
    let upgradedPid = 0
    for (;;) {
      try {
        const version = await askVersion(socketPath, clock, this.#closed.signal)
        const replaced = upgradedPid !== 0 && version.pid !== upgradedPid
        // Accept the new swarmd-net whatever its build is, since the program on disk may have changed after `ownBuild` was read.
        if (version.build === ownBuild || replaced) return version
        if (upgradedPid === 0) {
          log.info({ from: version.version, pid: version.pid }, 'replacing swarmd-net by this version')
          upgradedPid = version.pid
          await callControl(socketPath, 'Upgrade', { program }, this.#closed.signal)
        }
        if (clock.nowMs() > deadlineMs)
          throw new CodedError('DATA_PLANE_DOWN', 'swarmd-net could not be replaced by this version', {
            retryable: true,
          })
      } catch (error) {
        const late = clock.nowMs() >= deadlineMs
        if (errorCode(error) !== 'DATA_PLANE_DOWN' || late || this.#closed.signal.aborted) throw error
        // swarmd-net starts its replacement itself, so nothing must be started here during a replacement
        if (upgradedPid === 0 && clock.nowMs() - startedMs > START_AGAIN_MS) {
          await start()
          startedMs = clock.nowMs()
        }
      }
      await sleep(clock, POLL_MS, this.#closed.signal)
    }
  }

  async #answersSoon(signal: AbortSignal): Promise<boolean> {
    if (signal.aborted) return true
    return this.#connect().then(
      () => true,
      () => false,
    )
  }
}

/** Merges changes into one. If several changes concern the same record, the last one wins. */
function merged(changes: readonly DesiredChange[]): DesiredChange {
  const [first] = changes
  if (first && changes.length === 1) return first
  const from = Math.max(
    0,
    changes.findLastIndex(({ complete }) => complete),
  )
  const store = new DesiredStore()
  const removed = new Map<string, DesiredChange['removed'][number]>()
  for (const change of changes.slice(from)) {
    store.apply(change)
    for (const key of change.removed) removed.set(`${key.kind}/${key.id}`, key)
    for (const record of change.set) {
      const { kind, id } = dataPlaneKey(record)
      removed.delete(`${kind}/${id}`)
    }
  }
  const { self, revision } = store.state
  const complete = changes[from]?.complete ?? false
  return { self, revision, complete, set: store.records(), removed: complete ? [] : [...removed.values()] }
}

function downReport(error: unknown): DataPlaneReport {
  const code = errorCode(error) === 'DATA_PLANE_UNAVAILABLE' ? 'DATA_PLANE_UNAVAILABLE' : 'DATA_PLANE_DOWN'
  return reportOf({ code, message: errorMessage(error), subject: '' })
}
