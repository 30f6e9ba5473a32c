// A leader's loops with the real store and workers on virtual time. Entries take 2 ms to be applied, and containers behave as the image's
// name says. There is no Raft and no network, but the leader may change at any moment.

import { HOLD_MAX_MS } from '../../../src/api/networks/data-plane.ts'
import { isUnknown } from '../../../src/api/object-facts.ts'
import type { Cluster, Node, Service, Task, TaskStatus } from '../../../src/api/objects.ts'
import type { TaskCause } from '../../../src/api/observe/task-cause.ts'
import { compareTaskStates, isTerminal, type ServiceSpec, type TaskState } from '../../../src/api/spec.ts'
import { closedPorts } from '../../../src/api/tasks/listening.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { AwakeClock } from '../../../src/lib/time/awake-clock.ts'
import { formatTime } from '../../../src/lib/time/clock.ts'
import { createControlLoops } from '../../../src/manager/control-loops.ts'
import type { KeyedLoop } from '../../../src/manager/loop/keyed-loop.ts'
import { type StoreEvent, type Transaction, updateTo } from '../../../src/manager/store/types.ts'
import { withLiveSpecs } from '../../../src/manager/tasks/live-specs.ts'
import type { ObservedContainer } from '../../../src/worker/executor.ts'
import { listenWait } from '../../../src/worker/tasks/listen-wait.ts'
import { aCluster, aNode, aService } from '../../support/objects.ts'
import { LeaderLoops } from './leader-loops.ts'
import { SmallLeader } from './small-leader.ts'

/**
 * The behaviour of containers, by image: `ok`, `ok:start=300` (ms until RUNNING), `crash=500` (fails this long after RUNNING), `exit=500`
 * (completes), `broken` (fails before RUNNING), `missing` (rejected), `missing:locked` (the registry refuses the login), `stop=3000` (ms to
 * stop), `oom=500` (as `crash`, for memory), `sick=900` (its check fails, and it is stopped after this time),
 * `early=9000` (its node's check passes at once, and the engine's this much later), `interval=9000` (of the image's check).
 * With `ill=900`, it is unhealthy after this time and stays `starting`, as in a project's first start.
 * With `deaf=3000`, it is killed after a grace period of that length. Where the API checks the name, `-` stands for `=`.
 */
function behaviourOf(image: string): Readonly<Record<string, number>> {
  const parts = image.split(':').map((part) => part.split(/[=-]/))
  return Object.fromEntries(parts.map(([name = '', value]) => [name, value === undefined ? 1 : Number(value)]))
}

export class SmallCluster extends SmallLeader {
  /** Noticing stalls takes four timers a second, which tests that pass days cannot afford. */
  #awake: AwakeClock | undefined
  readonly events: StoreEvent[] = []
  /** how far the workers' clocks are ahead */
  workersAheadMs = 0
  /** whether workers name the containers of tasks, which the API needs for their logs */
  namesContainers = false
  /** what the check of a `sick` container reports */
  sickCause: TaskCause = { HealthCheck: { ExitCode: 7, Output: 'db \x1b[2Jrefuses' } }
  readonly #random: SeededRandom
  readonly #loops = new LeaderLoops(() =>
    createControlLoops({ ...this.context(this.#random.fork()), clock: this.#awake ?? this.clock }),
  )
  readonly #failing = new Set<string>()
  /** Tasks that are assigned to these nodes are rejected. */
  readonly rejecting = new Set<string>()
  /** Overrules what the name of a task's image says. */
  faultOf: (task: Task) => 'missing' | 'broken' | undefined = () => undefined
  readonly #healed = new Set<string>()
  readonly #stalled = new Set<string>()
  readonly #pushed = new Set<string>()
  /** the worker's current step for each task */
  readonly #steps = new Map<string, string>()

  constructor(seed = 1) {
    const random = new SeededRandom(seed)
    super(random.fork())
    this.#random = random
    this.store.subscribe((events) => {
      this.events.push(...events)
      for (const event of events) if (event.new?.kind === 'task') this.#work(event.new)
    })
  }

  static async start(
    options: {
      readonly nodes?: number
      readonly seed?: number
      readonly cluster?: Partial<Cluster>
      readonly stalls?: boolean
    } = {},
  ) {
    const made = new SmallCluster(options.seed)
    if (options.stalls) made.#awake = AwakeClock.of(made.machine)
    made.#awake?.setTimer(3_600_000, () => {}) // in a manager, Raft always has a timer pending
    await made.write([{ kind: 'create', object: aCluster(options.cluster) }])
    for (let n = 1; n <= (options.nodes ?? 3); n++) await made.addNode(`n${n}`)
    made.elect()
    return made
  }

  get loops(): readonly KeyedLoop[] {
    return this.#loops.current
  }

  /** A new leader takes over; the old one's open proposals are lost or applied. */
  elect(): void {
    void this.#loops.stop()
    this.log.newTerm()
    this.#loops.elect()
  }

  async stop(): Promise<void> {
    await this.clock.wait(this.#loops.stop(), 10_000, 'the end of the loops')
  }

  addNode(id: string, over: Partial<Node> = {}): Promise<number> {
    const Resources = { NanoCPUs: 4e9, MemoryBytes: 8e9 }
    const description = { Hostname: id, Platform: { OS: 'linux', Architecture: 'x86_64' }, Resources }
    return this.write([{ kind: 'create', object: aNode(id, { description, ...over }) }])
  }

  async changeNode(id: string, change: (node: Node) => Partial<Node>): Promise<void> {
    await this.#rewrite(() => {
      const node = this.store.get('node', id)!
      return [{ kind: 'update', object: { ...node, ...change(node) }, expectedVersion: node.meta.version }]
    })
  }

  async setAvailability(id: string, Availability: 'active' | 'pause' | 'drain'): Promise<void> {
    await this.changeNode(id, (node) => ({ spec: { ...node.spec, Availability } }))
  }

  async takeDown(id: string): Promise<void> {
    const downSince = formatTime(this.clock.wallMs())
    await this.changeNode(id, (node) => ({ status: { ...node.status, state: 'down' }, downSince }))
  }

  /** The node returns from a silence, and its containers still run. */
  async heal(id: string): Promise<void> {
    this.#healed.add(id)
    await this.bringBack(id)
  }

  /** The node returns, and the tasks that were given up meanwhile have ended. */
  async bringBack(id: string): Promise<void> {
    const since = this.#healed.has(id) && { readySince: formatTime(this.clock.wallMs()) }
    await this.changeNode(id, ({ status, downSince }) => ({
      status: { ...status, state: 'ready' },
      downSince: '',
      lastDownSince: downSince,
      ...since,
    }))
    for (const task of this.store.tasksOfNode(id)) this.#work(task)
  }

  async create(id: string, spec: ServiceSpec, over: Partial<Service> = {}): Promise<void> {
    await this.write([{ kind: 'create', object: aService(id, { spec: { Name: id, ...spec }, ...over }) }])
  }

  /** Reads, changes and writes a service, and repeats that after a version conflict. */
  async changeService(id: string, change: (service: Service) => Partial<Service>): Promise<void> {
    await this.#rewrite(() => {
      const service = this.service(id)
      const object = withLiveSpecs(this.store, service, { ...service, ...change(service) })
      return [{ kind: 'update', object, expectedVersion: service.meta.version }]
    })
  }

  async #rewrite(build: () => Transaction): Promise<void> {
    for (;;) {
      try {
        await this.write(build())
        return
      } catch (error) {
        if (!(error instanceof CodedError && error.code === 'OUT_OF_SEQUENCE')) throw error
      }
    }
  }

  /** Updates a service like the API. */
  update(id: string, change: (spec: ServiceSpec) => ServiceSpec): Promise<void> {
    const lastExecution = formatTime(this.clock.wallMs())
    return this.changeService(id, ({ spec, specVersion, jobStatus }) => ({
      spec: change(spec),
      specVersion: 0,
      previousSpec: spec,
      previousSpecVersion: specVersion,
      updateStatus: undefined,
      jobStatus: jobStatus && { iteration: jobStatus.iteration + 1, lastExecution },
    }))
  }

  keepHistory(TaskHistoryRetentionLimit: number): Promise<void> {
    return this.#rewrite(() => {
      const cluster = this.store.cluster()!
      return [updateTo({ ...cluster, spec: { ...cluster.spec, Orchestration: { TaskHistoryRetentionLimit } } })]
    })
  }

  async setImage(id: string, image: string): Promise<void> {
    await this.update(id, (spec) => ({ ...spec, TaskTemplate: withImage(spec.TaskTemplate, image) }))
  }

  async scale(id: string, replicas: number): Promise<void> {
    await this.update(id, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: replicas } } }))
  }

  force(id: string): Promise<void> {
    return this.update(id, ({ TaskTemplate, ...spec }) => ({
      ...spec,
      TaskTemplate: { ...TaskTemplate, ForceUpdate: (TaskTemplate?.ForceUpdate ?? 0) + 1 },
    }))
  }

  /** Rolls a service back like the API; does nothing without a previous spec. */
  rollBack(id: string): Promise<void> {
    const StartedAt = formatTime(this.clock.wallMs())
    return this.changeService(id, ({ spec, specVersion, previousSpec }) =>
      previousSpec
        ? {
            spec: previousSpec,
            specVersion: 0,
            previousSpec: spec,
            previousSpecVersion: specVersion,
            updateStatus: { State: 'rollback_started', Message: 'manually requested rollback', StartedAt },
            updateProgress: undefined,
          }
        : {},
    )
  }

  service(id: string): Service {
    return this.store.get('service', id)!
  }

  tasks(id: string): readonly Task[] {
    return this.store.tasksOfService(id)
  }

  /** tasks that run and should run */
  running(id: string): readonly Task[] {
    return this.tasks(id).filter((task) => task.status.state === 'running' && task.desiredState === 'running')
  }

  until(condition: () => boolean, what: string, limitMs = 120_000): Promise<void> {
    return this.clock.until(condition, limitMs, what)
  }

  untilRunning(id: string, count: number, image?: string): Promise<void> {
    const done = () => this.running(id).filter((task) => !image || imageOf(task) === image).length === count
    return this.until(done, `${count} tasks of ${id} running`)
  }

  untilUpdate(id: string, state: string): Promise<void> {
    return this.until(() => this.service(id).updateStatus?.State === state, `update of ${id} ${state}`)
  }

  // ---- workers ----

  /** From now on, tasks that start on this node fail. */
  failOn(nodeId: string): void {
    this.#failing.add(nodeId)
  }

  /** From now on, tasks that are assigned to this node make no progress. */
  stallOn(nodeId: string): void {
    this.#stalled.add(nodeId)
  }

  /** From now on, an image that was missing exists. */
  push(image: string): void {
    this.#pushed.add(image)
  }

  /** The task's container fails. */
  kill(task: Task): Promise<void> {
    const end = { name: '', afterMs: 0, state: 'failed', error: 'task: non-zero exit (137)' } as const
    return this.clock.wait(this.#report(task, end), 1_000, 'the report')
  }

  #work(task: Task): void {
    const node = this.store.get('node', task.nodeId)
    if (!node || node.status.state === 'down' || isTerminal(task.status.state)) return
    if (compareTaskStates(task.status.state, 'assigned') < 0) return
    if (this.#stalled.has(task.nodeId)) return
    if (isUnknown(task) && this.#healed.has(task.nodeId)) {
      const { status, unknownSince: seenAfter = '' } = task
      const seen = { ...task, status: { ...status, seenAfter } }
      const step = { name: '', afterMs: 0, state: status.state }
      if (status.seenAfter !== seenAfter) this.clock.setTimer(5, () => void this.#report(seen, step))
      return
    }
    if (lacksPublicPort(task)) {
      if (!task.status.listeningPorts) this.clock.setTimer(300, () => this.#tellPorts(task.id))
      return
    }
    const isRejected = this.rejecting.has(task.nodeId) && task.status.state === 'preparing'
    const fault = this.#failing.has(task.nodeId) ? 'broken' : this.faultOf(task)
    const next = isRejected ? REJECTION : nextStep(task, fault, this.#pushed, this.sickCause)
    if (!next || this.#steps.get(task.id) === next.name) return
    this.#steps.set(task.id, next.name)
    this.clock.setTimer(next.afterMs, () => {
      if (this.#steps.get(task.id) !== next.name) return
      this.#steps.delete(task.id)
      const now = this.store.get('task', task.id)
      const state = this.store.get('node', task.nodeId)?.status.state
      if (now && state && state !== 'down') void this.#report(now, next)
    })
  }

  #tellPorts(taskId: string): void {
    const task = this.store.get('task', taskId)
    if (task && lacksPublicPort(task)) void this.#report(task, { name: '', afterMs: 0, state: 'starting' })
  }

  async #report(task: Task, step: Step): Promise<void> {
    const { state, error = '', cause, killedAfterMs } = step
    const { isUnconfirmed: _unconfirmed, ...kept } = task.status
    const { interval } = behaviourOf(imageOf(task))
    const status: TaskStatus = {
      ...kept,
      ...(interval && state === 'starting' && { imageIntervalMs: interval }),
      ...(step.name === 'pass' && { isUnconfirmed: true, checkWaitMs: behaviourOf(imageOf(task)).early ?? 0 }),
      ...(cause && { cause }),
      ...(killedAfterMs && { killedAfterMs }),
      ...(step.health && { health: step.health }),
      ...((state === 'running' || (state === 'starting' && lacksPublicPort(task))) && portsOf(task)),
      state,
      error,
      message: state,
      ...(this.namesContainers && { container: { ContainerID: task.id } }),
      timestamp: formatTime(this.clock.wallMs() + this.workersAheadMs),
    }
    try {
      await this.log.propose([{ kind: 'task-status', taskId: task.id, status }])
    } catch {
      // The report was lost with its leader, so the worker repeats it in its next session.
      if (this.store.get('task', task.id)) await this.#report(task, step)
    }
  }
}

/**
 * `listens=80` in the image: the program listens there, and `listens=0` nowhere, or with `loopback` only on that address. With `late=9000`,
 * it begins this long after RUNNING. Without `listens`, the worker reports no ports.
 */
function portsOf(task: Task): Pick<TaskStatus, 'listeningPorts' | 'quickPorts' | 'missedPorts' | 'isOnLoopback'> {
  const { listens, start = 0, late, loopback } = behaviourOf(imageOf(task))
  if (listens === undefined) return {}
  if (late) return { listeningPorts: task.status.state === 'running' ? [listens] : [] }
  const listeningPorts = listens > 0 ? [listens] : []
  const expected = [...(task.awaitedPorts ?? []), ...closedPorts(task.publicPorts, { listeningPorts })]
  const missedPorts = lacksPublicPort(task) ? [] : [...new Set(expected)].filter((port) => port !== listens)
  const isQuick = listens > 0 && start < HOLD_MAX_MS
  return {
    listeningPorts,
    ...(loopback && { isOnLoopback: true }),
    ...(isQuick && { quickPorts: listeningPorts }),
    ...(missedPorts.length > 0 && { missedPorts }),
  }
}

/** Whether a real worker would keep the task `starting` for good. */
function lacksPublicPort(task: Task): boolean {
  const { listens } = behaviourOf(imageOf(task))
  if (listens === undefined || task.status.state !== 'starting' || task.desiredState !== 'running') return false
  const listeners = { ports: listens > 0 ? [listens] : [], isOnLoopback: false }
  return listenWait(task, { health: 'none' } as ObservedContainer, listeners, Infinity).kind === 'waits'
}

interface Step {
  readonly name: string
  readonly afterMs: number
  readonly state: TaskState
  readonly error?: string
  readonly cause?: TaskCause
  readonly killedAfterMs?: number
  readonly health?: 'unhealthy'
}

const REJECTION: Step = { name: 'reject', afterMs: 50, state: 'rejected', error: 'bind source path does not exist' }

function nextStep(
  task: Task,
  fault: string | undefined,
  pushed: ReadonlySet<string>,
  sickCause: TaskCause,
): Step | undefined {
  const does = behaviourOf(fault ? `${imageOf(task)}:${fault}` : imageOf(task))
  if (compareTaskStates(task.desiredState, 'complete') > 0) {
    const runs = compareTaskStates(task.status.state, 'starting') >= 0
    if (runs && does.deaf) return { name: 'stop', afterMs: does.deaf, state: 'shutdown', killedAfterMs: does.deaf }
    return { name: 'stop', afterMs: runs ? (does.stop ?? 100) : 1, state: 'shutdown' }
  }
  const error = 'task: non-zero exit (1)'
  const image = imageOf(task)
  if (does.ill && task.status.state === 'starting')
    return task.status.health ? undefined : { name: 'ill', afterMs: does.ill, state: 'starting', health: 'unhealthy' }
  if (does.sick && task.status.state === 'starting') {
    return task.status.cause
      ? { name: 'unhealthy', afterMs: does.sick, state: 'failed', error: 'dockerexec: unhealthy container' }
      : { name: 'check', afterMs: 100, state: 'starting', cause: sickCause }
  }
  if (does.oom && task.status.state === 'running') {
    const cause = { OutOfMemory: { LimitBytes: task.spec.Resources?.Limits?.MemoryBytes ?? 0 } }
    return { name: 'oom', afterMs: does.oom, state: 'failed', error: 'task: non-zero exit (137)', cause }
  }
  if (does.late && task.status.state === 'running' && task.status.listeningPorts?.length === 0)
    return { name: 'listen', afterMs: does.late, state: 'running' }
  if (does.early && task.status.isUnconfirmed)
    return does.crash && does.crash < does.early
      ? { name: 'fail', afterMs: does.crash, state: 'failed', error }
      : { name: 'run', afterMs: does.early, state: 'running' }
  if (does.early && task.status.state === 'starting') return { name: 'pass', afterMs: 200, state: 'starting' }
  const steps: Partial<Record<TaskState, Step | undefined>> = {
    assigned: { name: 'prepare', afterMs: 5, state: 'preparing' },
    preparing:
      does.missing && !pushed.has(image)
        ? {
            name: 'reject',
            afterMs: 50,
            state: 'rejected',
            error: does.locked ? 'unauthorized: authentication required' : `No such image: ${image}`,
          }
        : { name: 'ready', afterMs: 50, state: 'ready' },
    ready: task.desiredState === 'ready' ? undefined : { name: 'start', afterMs: 10, state: 'starting' },
    starting: does.broken
      ? { name: 'fail', afterMs: does.start ?? 200, state: 'failed', error }
      : { name: 'run', afterMs: does.start ?? 200, state: 'running' },
    running: does.crash
      ? { name: 'crash', afterMs: does.crash, state: 'failed', error }
      : does.exit
        ? { name: 'exit', afterMs: does.exit, state: 'complete' }
        : undefined,
  }
  return steps[task.status.state]
}

export function imageOf(task: Task): string {
  return task.spec.ContainerSpec?.Image ?? ''
}

export function withImage(
  template: ServiceSpec['TaskTemplate'],
  Image: string,
): NonNullable<ServiceSpec['TaskTemplate']> {
  return { ...template, ContainerSpec: { ...template?.ContainerSpec, Image } }
}

const NANOS_PER_MS = 1e6

/** The spec of a replicated service with short times. */
export function replicatedSpec(replicas: number, over: ServiceSpec & { readonly image?: string } = {}): ServiceSpec {
  const { image = 'ok', TaskTemplate, ...rest } = over
  return {
    TaskTemplate: { ContainerSpec: { Image: image }, RestartPolicy: { Delay: 100 * NANOS_PER_MS }, ...TaskTemplate },
    Mode: { Replicated: { Replicas: replicas } },
    ...rest,
  }
}

export function nanos(ms: number): number {
  return ms * NANOS_PER_MS
}
