// Runs one case: creates its services, performs its steps, waits for the end of its faults, and mends what the user has broken.

import { CodedError, errorMessage } from '../../../src/lib/errors.ts'
import { type Log, silentLog } from '../../../src/lib/log.ts'
import { createNetwork } from '../../../src/manager/control/networks/networks.ts'
import { createService } from '../../../src/manager/control/services/services.ts'
import { BoundedClock } from './bounded-clock.ts'
import { type Action, type Case, isBad, textOf } from './case.ts'
import { CaseCluster } from './case-cluster.ts'
import type { CheckName } from './checks.ts'
import { Judge } from './judge.ts'
import { perform } from './perform.ts'
import { Programs } from './programs.ts'
import { awaitsCheck, isFinishing, isMigrating, type Service } from './scene.ts'
import { NETWORK, serviceSpec } from './service-spec.ts'
import { TICK_MS, Watch } from './watch.ts'

export interface Failure {
  /** `no-error`: the leader or a worker has logged an error, or has ended. `no-livelock`: see bounded-clock.ts. */
  readonly check: CheckName | 'no-error' | 'no-livelock'
  readonly text: string
}

export interface RunOptions {
  readonly trace?: ((line: string) => void) | undefined
}

/** Longer than the monitor period of an update, so that a late stop or rollback is seen. */
const QUIET_MS = 7_000
/** These may ask for a replica whose stop is on its way. */
const TAKE_BACKS: readonly Action['kind'][] = ['activate', 'label', 'scale']

/** Resolves with the first failure; undefined if the case passes. */
export function runCase(given: Case, options: RunOptions = {}): Promise<Failure | undefined> {
  return new Run(given, options).play()
}

class Run {
  readonly #given: Case
  readonly #options: RunOptions
  readonly #cluster: CaseCluster
  readonly #watch: Watch
  readonly #judge: Judge
  readonly #programs: Programs
  #failure: Failure | undefined
  #versions = 0
  /** the steps that are not over */
  #open = 0

  constructor(given: Case, options: RunOptions) {
    this.#given = given
    this.#options = options
    const clock = new BoundedClock((text) => this.#fail('no-livelock', text))
    this.#cluster = new CaseCluster({
      given,
      clock,
      log: (who) => this.#logOf(who),
      fail: (error) => this.#error(error),
    })
    this.#cluster.start()
    this.#watch = new Watch(
      this.#cluster,
      given,
      (moment) => this.#judge.judge(moment),
      (text) => this.#trace(text),
    )
    this.#judge = new Judge(given, this.#watch.scene, (check, text) => this.#fail(check, text))
    this.#programs = new Programs(this.#cluster, this.#watch.scene)
    if (options.trace) this.#traceTasks()
  }

  async play(): Promise<Failure | undefined> {
    await this.#play().catch((error: unknown) => this.#error(error))
    return this.#failure
  }

  async #play(): Promise<void> {
    const cluster = this.#cluster
    const { clock } = cluster
    const { services } = this.#watch.scene
    await clock.wait(createNetwork(cluster.request(), { Name: NETWORK }), TICK_MS)
    await clock.advance(TICK_MS)
    for (const [at, service] of services.entries())
      await clock.wait(createService(cluster.request(), serviceSpec(service, at), ''), TICK_MS)
    this.#tick()
    // The steps should meet a job at work.
    if (services[0]!.program !== 'job') await this.#settle()
    for (const { afterMs, action } of this.#given.steps) {
      await clock.advance(afterMs)
      if (this.#failure) return
      void this.#perform(action)
    }
    await this.#settle()
    for (const service of services.filter(needsMending))
      void this.#perform({ kind: 'update', service: services.indexOf(service), program: 'good' })
    if (this.#open > 0) await this.#settle()
  }

  #tick(): void {
    this.#programs.tick()
    this.#watch.tick()
    this.#judge.tick()
    this.#cluster.clock.setTimer(TICK_MS, () => this.#tick())
  }

  /** Advances until the steps are over, and every promise has been kept for a while. */
  async #settle(): Promise<void> {
    const { clock } = this.#cluster
    let busyMs = clock.nowMs()
    while (!this.#failure && clock.nowMs() - busyMs < QUIET_MS) {
      await clock.advance(TICK_MS)
      if (this.#open > 0 || !this.#judge.isSatisfied || this.#watch.scene.services.some(isSlow)) busyMs = clock.nowMs()
    }
  }

  async #perform(action: Action): Promise<void> {
    this.#trace(`STEP ${textOf(this.#given, action)}`)
    const done = perform(this.#cluster, this.#given, action, ++this.#versions)
    this.#watch.scene.steps.add(action.kind)
    this.#countStep(1)
    if (TAKE_BACKS.includes(action.kind)) this.#watch.scene.surpriseMs = this.#watch.scene.nowMs
    try {
      await done
    } catch (error) {
      if (error instanceof CodedError) this.#trace(`refused: ${error.message}`)
      else this.#error(error)
    }
    this.#countStep(-1)
  }

  #countStep(change: 1 | -1): void {
    this.#open += change
    this.#watch.scene.stepMs = this.#cluster.clock.nowMs()
    this.#watch.look()
  }

  #error(error: unknown): void {
    this.#fail('no-error', errorMessage(error))
  }

  #fail(check: Failure['check'], text: string): void {
    this.#failure ??= { check, text: `at ${this.#seconds()} s, ${text}` }
  }

  #logOf(who: string): Log {
    const error: Log['error'] = ({ err }, message) => this.#error(`${who}: ${message}: ${errorMessage(err ?? '')}`)
    const warn: Log['warn'] = (fields, message) =>
      this.#options.trace && this.#trace(`${who}: ${message} ${JSON.stringify(fields)}`)
    const log: Log = { ...silentLog, warn, error, fatal: error, child: () => log }
    return log
  }

  #traceTasks(): void {
    this.#cluster.store.subscribe((events) => {
      for (const { old, new: next } of events) {
        if (
          next?.kind === 'service' &&
          old?.kind === 'service' &&
          next.updateStatus?.Message !== old.updateStatus?.Message
        )
          this.#trace(`  ${next.spec.Name}: ${next.updateStatus?.Message ?? 'changed'}`)
        if (next?.kind !== 'task') continue
        const { id, serviceName, slot, spec, nodeId, status, desiredState } = next
        const name = `${serviceName}.${slot || nodeId} (${spec.ContainerSpec?.Image} on ${nodeId || '-'})`
        this.#trace(`  task ${id.slice(0, 4)} ${name} ${status.state}/${desiredState} ${status.error}`.trimEnd())
      }
    })
  }

  #trace(text: string): void {
    if (!this.#failure) this.#options.trace?.(`${this.#seconds().padStart(8)} ${text}`)
  }

  #seconds(): string {
    return (this.#cluster.clock.nowMs() / 1000).toFixed(3)
  }
}

function isSlow(service: Service): boolean {
  const { containers, image } = service
  return (
    isMigrating(service) ||
    containers.some(isFinishing) ||
    (containers.some(awaitsCheck) && !containers.some((one) => one.image === image && one.hasFailed))
  )
}

/** Whether only a new version can make the service whole. */
function needsMending({ program, updateState }: Service): boolean {
  return isBad(program) || updateState.endsWith('paused')
}
