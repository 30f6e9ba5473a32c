// A year of schedules in several zones: the real store and the leader's loops for jobs, with elections at due times, outages, leaders whose
// clocks differ and jump, restores of old backups, and an operator who deploys, pauses and runs. Containers succeed, fail and overstay.

import { createHash } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import type { JobRun } from '../../../src/api/cron/records.ts'
import { allObjects } from '../../../src/api/kinds/kinds.ts'
import type { Service, StoreObject, Task } from '../../../src/api/objects.ts'
import { isTerminal, type ServiceSpec, type TaskState } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { Scope } from '../../../src/lib/async/scope.ts'
import { CodedError, errorCode } from '../../../src/lib/errors.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { formatTime } from '../../../src/lib/time/clock.ts'
import { Allocator } from '../../../src/manager/allocator/allocator.ts'
import type { ControlContext } from '../../../src/manager/control/context.ts'
import { pauseJob, resumeJob, runJob } from '../../../src/manager/control/services/jobs.ts'
import { createService, updateService } from '../../../src/manager/control/services/services.ts'
import { routePorts } from '../../../src/manager/http/service-routes.ts'
import { KeyedLoop } from '../../../src/manager/loop/keyed-loop.ts'
import { TurnBudget } from '../../../src/manager/loop/turn-budget.ts'
import { newHistory } from '../../../src/manager/membership/new-history.ts'
import { ServiceController } from '../../../src/manager/orchestrator/service-controller.ts'
import { TaskReaper } from '../../../src/manager/orchestrator/task-reaper.ts'
import { jobProblem } from '../../../src/manager/problems/jobs.ts'
import { Scheduler } from '../../../src/manager/scheduler/scheduler.ts'
import { ScheduleController } from '../../../src/manager/schedules/schedule-controller.ts'
import { storingCopy } from '../../../src/manager/store/stack-record.ts'
import { Store } from '../../../src/manager/store/store.ts'
import type { StoreEvent, Transaction } from '../../../src/manager/store/types.ts'
import { VOLUME_TIES } from '../../../src/manager/volumes/volume-ties.ts'
import { anOpenCopy } from '../../support/a-copy.ts'
import { aCluster, aNode } from '../../support/objects.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { VirtualClock } from '../world/virtual-clock.ts'
import { type Circumstances, type Ledger, ScheduleChecker, timeOf } from './schedule-checker.ts'
import { expectedDueTimes, PLANS, type Plan, ZONES } from './schedule-oracle.ts'

export interface ScheduleSimulationResult {
  readonly digest: string
  readonly failure: Error | undefined
  readonly lastEvents: readonly string[]
  readonly virtualMs: number
  /** how often each outcome and fault has occurred */
  readonly marks: Readonly<Record<string, number>>
}

interface Options {
  readonly seed: number
  readonly onTrace?: (line: string) => void
}

interface Backup {
  readonly objects: readonly StoreObject[]
  readonly ledgers: readonly Ledger[]
}

const LABEL = 'io.swarmctl.schedule'
const OF_COPY = 'preview_job'
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS
const YEAR_MS = 366 * DAY_MS
const ENTRY_MS = 2
/** Two leaders differ by less than three hours. A larger difference counts as a correction, after which due times may come again. */
const MAX_CLOCK_ERROR_MS = 80 * MINUTE_MS
/** Production checks the clock twice a minute, which would be most of a simulated year's work. */
const CLOCK_CHECK_MS = 12 * HOUR_MS
/** the last three runs, one that failed and one that is being removed, with three attempts each */
const MAX_TASKS = 15
const HANG_MS = 7 * HOUR_MS

export function simulateSchedules(options: Options): Promise<ScheduleSimulationResult> {
  return new ScheduleSimulation(options).run()
}

class ScheduleSimulation {
  readonly #clock = new VirtualClock()
  readonly #store = new Store()
  readonly #random: SeededRandom
  readonly #options: Options
  readonly #events: string[] = []
  readonly #marks: Record<string, number> = {}
  readonly #checkers = new Map<string, ScheduleChecker>()
  readonly #dueTimes = new Map<string, readonly number[]>()
  /** by task: what its container does or did; `exits` is undefined once it has ended */
  readonly #containers = new Map<string, { job: string; state: TaskState; exits?: { cancel(): void } | undefined }>()
  #backup: Backup | undefined
  #leader: Scope | undefined
  #clockErrorMs = 0
  #times = { highestMs: 0, calmSinceMs: 0, restoredMs: 0 }
  #failure: Error | undefined

  constructor(options: Options) {
    this.#random = new SeededRandom(options.seed)
    this.#options = options
    this.#clock.setAhead(this.#random.below(3 * 365) * DAY_MS + this.#random.below(DAY_MS))
  }

  async run(): Promise<ScheduleSimulationResult> {
    const clock = this.#clock
    const description = { Hostname: 'n1', Platform: { OS: 'linux', Architecture: 'x86_64' } }
    this.#apply([
      { kind: 'create', object: aCluster() },
      { kind: 'create', object: aNode('n1', { description }) },
    ])
    this.#store.subscribe((events) => {
      if (this.#leader) for (const event of events) this.#checked(() => this.#observe(event))
    })
    await this.#elect()
    for (let at = 0; at <= this.#options.seed % 4; at++) await this.#create(`job${at}`)
    if (this.#options.seed % 3 === 0) await this.#createCopy()
    while (clock.nowMs() < YEAR_MS && !this.#failure) {
      await clock.advance(MINUTE_MS + this.#random.float() * 4 * DAY_MS)
      await this.#operate(this.#pick([...this.#checkers.keys()]))
    }
    const endMs = clock.wallMs()
    await clock.advance(3 * DAY_MS)
    for (const checker of this.#checkers.values()) this.#checked(() => checker.atEnd(endMs))
    await this.#depose()
    return {
      digest: createHash('sha256').update(this.#events.join()).digest('hex').slice(0, 16),
      failure: this.#failure,
      lastEvents: this.#failure ? this.#events.slice(-60) : [],
      virtualMs: Math.round(clock.nowMs()),
      marks: this.#marks,
    }
  }

  async #operate(job: string): Promise<void> {
    const clock = this.#clock
    const checker = this.#checkers.get(job)!
    const untilDue = async (offsetMs: number): Promise<void> => {
      const dueMs = checker.ledger.dueTimes.find((one) => one > clock.wallMs() + MINUTE_MS) ?? 0
      await clock.advance(Math.max(0, dueMs - clock.wallMs() + offsetMs))
    }
    const operations: Readonly<Record<string, () => Promise<unknown>>> = {
      'an election while a run starts': async () => {
        await untilDue(this.#random.below(5 * ENTRY_MS) - 1)
        await this.#elect()
      },
      'a leader with another clock just after a due time': async () => {
        await untilDue(this.#random.below(MINUTE_MS))
        await this.#depose()
        this.#setClock()
        await this.#elect()
      },
      'an outage': async () => {
        await untilDue(this.#random.below(MINUTE_MS) - MINUTE_MS / 2)
        await this.#depose()
        await clock.advance(this.#random.float() ** 4 * 9 * DAY_MS)
        await this.#elect()
      },
      'the clock jumps': async () => {
        this.#setClock()
        this.#times.calmSinceMs = this.#now().highestMs + CLOCK_CHECK_MS
        await clock.advance(CLOCK_CHECK_MS)
      },
      'a backup or its restore': async () => {
        await untilDue(this.#random.below(10 * ENTRY_MS))
        if (this.#backup) return this.#restore(this.#backup)
        this.#backup = {
          objects: allObjects(this.#store),
          ledgers: [...this.#checkers.values()].map((one) => one.ledger),
        }
      },
      'a deployment': () => this.#deploy(job, { 'com.example.version': this.#random.id() }),
      'a deployment during a run': async () => {
        await untilDue(this.#random.below(5_000))
        await this.#deploy(job, { 'com.example.version': this.#random.id() })
      },
      'another schedule': async () => {
        const [plan, zone] = [this.#pick(PLANS), this.#pick(Object.keys(ZONES))]
        const text = `CRON_TZ=${zone} ${plan.text}`
        if (this.#job(job).spec.Labels?.[LABEL] === text) return
        await this.#deploy(job, { [LABEL]: text })
        checker.restart(this.#expected(plan, zone), checker.ledger.sinceMs === undefined, this.#now())
      },
      'a pause': async () => {
        await this.#request((context) => pauseJob(context, job, 'ann'))
        checker.restart(checker.ledger.dueTimes, true, this.#now())
        await clock.advance(this.#random.float() * 2 * DAY_MS)
        await this.#request((context) => resumeJob(context, job))
        checker.restart(checker.ledger.dueTimes, false, this.#now())
      },
      'a run by hand just before a due time': async () => {
        await untilDue(-this.#random.below(10_000))
        await this.#request((context) => runJob(context, job, 'ann')).catch((error: unknown) => {
          if (errorCode(error) !== 'CONFLICT') throw error
        })
      },
    }
    const [name, operation] = this.#pick(Object.entries(operations))
    this.#mark(name, job)
    await operation()
  }

  async #create(Name: string): Promise<void> {
    const [plan, zone] = [this.#pick(PLANS), this.#pick(Object.keys(ZONES))]
    const catchUp = this.#pick(['one', 'one', 'none'])
    const Labels = {
      [LABEL]: `CRON_TZ=${zone} ${plan.text}`,
      [`${LABEL}.overlap`]: this.#pick(['forbid', 'forbid', 'queue', 'replace']),
      [`${LABEL}.catch-up`]: catchUp,
      ...this.#pick([{}, { [`${LABEL}.timeout`]: '3h' }]),
    }
    const Mode = this.#pick<NonNullable<ServiceSpec['Mode']>>([{ ReplicatedJob: {} }, { GlobalJob: {} }])
    this.#trace(`${Name}: ${JSON.stringify({ ...Labels, Mode })}`)
    const checker = new ScheduleChecker(Name, catchUp === 'one')
    this.#checkers.set(Name, checker)
    const spec = { Name, Labels, Mode, TaskTemplate: { ContainerSpec: { Image: 'job' } } }
    await this.#request((context) => createService(context, spec, ''))
    checker.restart(this.#expected(plan, zone), false, this.#now())
  }

  /** A job in a stack that is a copy. It has no checker, because it must never run. */
  async #createCopy(): Promise<void> {
    const Labels = { [STACK_LABEL]: 'preview', [LABEL]: '0 3 * * *' }
    const spec = {
      Name: OF_COPY,
      Labels,
      Mode: { ReplicatedJob: {} },
      TaskTemplate: { ContainerSpec: { Image: 'job' } },
    }
    await this.#request(({ view, proposer, objectId, clock }) =>
      proposer.propose(storingCopy(view, 'preview', anOpenCopy(), objectId, clock.wallMs())),
    )
    await this.#request((context) => createService(context, spec, ''))
    this.#mark('a copy has a schedule', OF_COPY)
  }

  #deploy(service: string, labels: Readonly<Record<string, string>>): Promise<unknown> {
    const { spec, meta } = this.#job(service)
    this.#trace(`${service} gets ${JSON.stringify(labels)}`)
    const update = { service, version: meta.version, registryAuth: '', registryAuthFrom: '', rollback: '' }
    return this.#request((context) =>
      updateService(context, { ...update, spec: { ...spec, Labels: { ...spec.Labels, ...labels } } }),
    )
  }

  #expected(plan: Plan, zone: string): readonly number[] {
    const key = `${zone} ${plan.text}`
    const fromMs = this.#clock.wallMs() - DAY_MS
    const toMs = fromMs + YEAR_MS - this.#clock.nowMs() + 60 * DAY_MS
    if (!this.#dueTimes.has(key)) this.#dueTimes.set(key, expectedDueTimes(plan, zone, fromMs, toMs))
    return this.#dueTimes.get(key)!
  }

  async #restore({ objects, ledgers }: Backup): Promise<void> {
    await this.#depose()
    for (const [id, { exits }] of this.#containers) if (exits) this.#end(id, 'failed')
    // No cluster can know what a lost leader has run ahead of its time.
    await this.#clock.advance(2 * MAX_CLOCK_ERROR_MS)
    this.#store.restore(this.#store.index + 1, objects)
    this.#times.restoredMs = this.#clock.wallMs() + MINUTE_MS
    this.#times.calmSinceMs = this.#times.restoredMs
    const restored = [...this.#checkers].map(([name, checker]) => ({ name, checker, old: this.#job(name) }))
    for (const transaction of newHistory(this.#store, this.#random.id())) this.#apply(transaction)
    for (const [at, { name, checker, old }] of restored.entries()) {
      checker.ledger = ledgers[at]!
      this.#checked(() => checker.onChange(old, this.#job(name), this.#now()))
    }
    this.#backup = undefined
    await this.#elect()
  }

  #setClock(): void {
    this.#now()
    const errorMs = Math.round((2 * this.#random.float() - 1) * this.#pick([5_000, MAX_CLOCK_ERROR_MS]))
    this.#clock.setAhead(errorMs - this.#clockErrorMs)
    this.#clockErrorMs = errorMs
    this.#trace(`the clock is ${errorMs / 1000} s ahead`)
  }

  /** Each open proposal of the leader is applied or lost. */
  async #depose(): Promise<void> {
    if (this.#leader) await this.#clock.wait(this.#leader.close(), 1_000)
    await this.#clock.advance(2 * ENTRY_MS)
    this.#leader = undefined
  }

  async #elect(): Promise<void> {
    await this.#depose()
    this.#trace('a new leader')
    const leader = new Scope()
    this.#leader = leader
    this.#times.calmSinceMs = Math.max(this.#times.calmSinceMs, this.#now().highestMs + MINUTE_MS)
    setMaxListeners(0, leader.signal)
    const options = {
      view: this.#store,
      subscribe: this.#store.subscribe.bind(this.#store),
      proposer: { propose: (one: Transaction) => this.#propose(one) },
      clock: this.#clock,
      random: this.#random.fork(),
      log: silentLog,
      budget: new TurnBudget(this.#clock),
    }
    const ofTasks = [
      new ServiceController({ volumes: VOLUME_TIES, routePorts }),
      new Allocator(),
      new Scheduler(VOLUME_TIES),
      new TaskReaper(),
    ]
    for (const controller of [new ScheduleController(CLOCK_CHECK_MS), ...ofTasks])
      leader.spawn('loop', (signal) => new KeyedLoop({ ...options, controller }).run({ signal }))
    this.#clock.setTimer(2_000, () => {
      for (const task of this.#store.list('task')) this.#checked(() => this.#work(task))
    })
  }

  #observe({ old, new: next }: StoreEvent): void {
    if (next?.kind === 'service' && next.spec.Name === OF_COPY) {
      if (next.runs?.history.length) throw new ClusterViolation('only due times run', "a copy's schedule has a run")
      return
    }
    if (next?.kind === 'task' && next.serviceName !== OF_COPY) {
      this.#checkers.get(next.serviceName)!.onActivity(this.#clock.wallMs())
      const differs = ({ jobIteration, specVersion }: Task): boolean =>
        jobIteration === next.jobIteration && specVersion !== next.specVersion
      if (!old && this.#store.tasksOfService(next.serviceId).some(differs))
        throw new ClusterViolation('a run has one spec', `task ${next.id} of ${next.serviceName} has another`)
      this.#work(next)
    }
    if (old?.kind !== 'service' || next?.kind !== 'service') return
    const name = next.spec.Name!
    for (const run of next.runs?.history ?? []) {
      if (old.runs?.history.includes(run)) continue
      const due = run.dueMs === undefined ? '' : `, due ${timeOf(run.dueMs)}`
      this.#mark(`run ${run.outcome ?? 'started'}`, `${name} ${run.number}${due} ×${run.times ?? 1}`)
    }
    this.#checkers.get(name)!.onChange(old, next, this.#now())
    const tasks = this.#store.tasksOfService(next.id).filter(({ desiredState }) => desiredState !== 'remove')
    if (tasks.length > MAX_TASKS) throw new ClusterViolation('convergence', `${name} has ${tasks.length} tasks`)
  }

  /** The worker: it starts and stops containers, and reports them while there is a leader. */
  #work(task: Task): void {
    const { id, status, desiredState, serviceName: job } = task
    if (!this.#leader || isTerminal(status.state) || ['new', 'pending'].includes(status.state)) return
    const isWanted = desiredState === 'complete' || desiredState === 'ready'
    if (!this.#containers.has(id) && desiredState === 'complete') {
      this.#checkers.get(job)!.onContainerStart(id)
      const lastsMs = this.#random.below(12) === 0 ? this.#random.below(16 * HOUR_MS) : this.#random.below(MINUTE_MS)
      const end = this.#random.below(5) === 0 ? 'failed' : 'complete'
      if (lastsMs > HANG_MS) this.#expectHang(task)
      this.#containers.set(id, {
        job,
        state: 'running',
        exits: this.#clock.setTimer(lastsMs, () => this.#end(id, end)),
      })
    } else if (!isWanted && !this.#containers.has(id)) this.#containers.set(id, { job, state: 'shutdown' })
    else if (!isWanted && this.#containers.get(id)?.exits) this.#clock.setTimer(3_000, () => this.#end(id, 'shutdown'))
    const state = this.#containers.get(id)?.state ?? status.state
    if (state === status.state) return
    const reported = { ...status, state, timestamp: formatTime(this.#clock.wallMs()) }
    // A lost report is repeated after the election.
    this.#propose([{ kind: 'task-status', taskId: id, status: reported }]).catch(() => {})
  }

  /** A container that still runs after HANG_MS is listed if a due time has passed meanwhile, and the job's runs are usually short. */
  #expectHang({ id, serviceName }: Task): void {
    const [leader, errorMs, startMs] = [this.#leader, this.#clockErrorMs, this.#clock.wallMs()]
    const look = (): void => {
      const nowMs = this.#clock.wallMs()
      const { sinceMs = nowMs, dueTimes } = this.#checkers.get(serviceName)!.ledger
      const isUndisturbed =
        leader === this.#leader &&
        errorMs === this.#clockErrorMs &&
        sinceMs < startMs &&
        this.#times.calmSinceMs < startMs &&
        this.#times.highestMs <= nowMs
      if (!isUndisturbed || this.#store.get('task', id)?.desiredState !== 'complete') return
      const job = this.#job(serviceName)
      const isLong = ({ outcome, startedMs = 0, endedMs = 0 }: JobRun) =>
        outcome === 'succeeded' && endedMs - startedMs > HANG_MS / 2
      if (
        job.runs?.history.some(isLong) ||
        !dueTimes.some((dueMs) => dueMs > startMs + MINUTE_MS && dueMs < nowMs - MINUTE_MS)
      )
        return
      this.#mark('a run hangs through a due time', serviceName)
      if (!jobProblem(this.#store, job, nowMs)?.Summary.endsWith('does not end'))
        throw new ClusterViolation('a hanging job is listed', `task ${id} of ${serviceName}`)
    }
    this.#clock.setTimer(HANG_MS, () => this.#checked(look))
  }

  #end(id: string, state: TaskState): void {
    const { job, exits } = this.#containers.get(id)!
    if (!exits) return
    exits.cancel()
    this.#containers.set(id, { job, state })
    this.#checkers.get(job)!.onContainerEnd(id, state === 'complete')
    const task = this.#store.get('task', id)
    if (task) this.#work(task)
  }

  #request<T>(send: (context: ControlContext) => Promise<T>): Promise<T> {
    const proposer = { propose: (one: Transaction) => this.#propose(one) }
    const context = { view: this.#store, proposer, clock: this.#clock, random: this.#random }
    return this.#clock.wait(send({ ...context, objectId: this.#random.id() }), 1_000)
  }

  async #propose(transaction: Transaction): Promise<number> {
    const { signal } = this.#leader!
    const lost = (): Error => new CodedError('PROPOSAL_UNKNOWN', 'the leader changed')
    if (signal.aborted) throw lost()
    await new Promise<void>((resolve) => this.#clock.setTimer(ENTRY_MS, resolve))
    if (!signal.aborted || this.#random.below(2) === 0) this.#apply(transaction)
    if (signal.aborted) throw lost()
    return this.#store.index
  }

  #apply(transaction: Transaction): void {
    const [result] = this.#store.apply(this.#store.index + 1, this.#clock.wallMs(), [transaction])
    if (result?.kind === 'refused') throw new CodedError(result.code, result.message)
  }

  #job(name: string): Service {
    return this.#store.byName('service', name)!
  }

  #now(): Circumstances {
    const nowMs = this.#clock.wallMs()
    this.#times.highestMs = Math.max(this.#times.highestMs, nowMs)
    return { nowMs, ...this.#times }
  }

  #checked(check: () => void): void {
    try {
      check()
    } catch (error) {
      if (!(error instanceof ClusterViolation)) throw error
      this.#trace(error.message)
      this.#failure ??= error
    }
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)]!
  }

  #mark(what: string, detail: string): void {
    this.#marks[what] = (this.#marks[what] ?? 0) + 1
    this.#trace(`${what}: ${detail}`)
  }

  #trace(text: string): void {
    if (this.#failure) return
    const line = `${timeOf(this.#clock.wallMs())}  ${text}`
    this.#events.push(line)
    this.#options.onTrace?.(line)
  }
}
