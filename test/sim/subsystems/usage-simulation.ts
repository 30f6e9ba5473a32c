// Usage: the production agents, monitors and dispatcher, and the leader's part of `GET /swarmd/stats`, while tasks come and go, services
// change their stack or are removed, and nodes restart, lose their link, their file or their time.

import { createHash } from 'node:crypto'
import type { Task } from '../../../src/api/objects.ts'
import {
  USAGE_FIELDS,
  USAGE_GROUPS,
  type UsageJson,
  type UsageValues,
  usageValues,
} from '../../../src/api/observe/usage.ts'
import { ADMIN, type Rights } from '../../../src/api/rbac/rights.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { scopedView } from '../../../src/manager/rbac/scoped-view.ts'
import { collectUsage, NODE_MS, type OpenUsage } from '../../../src/manager/usage/collect-usage.ts'
import { stackOf, type UsageRequest, usagePlan } from '../../../src/manager/usage/usage-plan.ts'
import { usageRows } from '../../../src/manager/usage/usage-rows.ts'
import { Track } from '../../../src/worker/usage/track.ts'
import { SAMPLE_MS } from '../../../src/worker/usage/usage-monitor.ts'
import { Dispatched, node } from '../../manager/support/dispatched.ts'
import { aService, aTask, statusOf } from '../../support/objects.ts'
import { type ClusterProperty, ClusterViolation } from '../world/cluster-violation.ts'
import type { RouteSimulationResult } from './route-simulation.ts'
import { UsageMachine } from './usage-machine.ts'

const NODES: readonly string[] = ['n1', 'n2', 'n3']
const STACKS: readonly string[] = ['shop', 'blog', '']
const OPERATIONS = 60
const CALM_MS = 30_000
const HOUR_MS = 3_600_000
const TRACK_BYTES = new Track(0).stored().cells.length
const VIEWER: Rights = { role: 'viewer', stacks: ['shop'] }

export async function simulateUsage(options: {
  readonly seed: number
  readonly onTrace?: (line: string) => void
}): Promise<RouteSimulationResult & { readonly comparisons: number }> {
  const run = new UsageRun(await Dispatched.start(...NODES.map((id) => node(id))), options)
  const failure = await run.play().then(
    () => undefined,
    (error: unknown) => error as Error,
  )
  const { events, comparisons, world } = run
  const digest = createHash('sha256').update(events.join()).digest('hex').slice(0, 16)
  return { digest, failure, lastEvents: failure ? events : [], virtualMs: Math.round(world.clock.nowMs()), comparisons }
}

/** Each service has a load of its own, which its number gives. */
function loadOf({ serviceId }: Pick<Task, 'serviceId'>): UsageValues {
  const number = Number(serviceId.slice(1))
  return {
    Cores: number / 8,
    MemoryBytes: number * 2 ** 20,
    ReceivedBytesPerSecond: number * 100,
    SentBytesPerSecond: number,
  }
}

class UsageRun {
  readonly world: Dispatched
  readonly events: string[] = []
  /** how often the sums of all groups were compared while tasks ran */
  comparisons = 0
  readonly #random: SeededRandom
  readonly #onTrace: ((line: string) => void) | undefined
  readonly #machines: readonly UsageMachine[]
  /** by node: the times in which it could not sample, and the time before which it has lost its history */
  readonly #stops = new Map<string, { readonly fromMs: number; toMs: number }[]>(NODES.map((id) => [id, []]))
  readonly #lostMs = new Map<string, number>()
  #services = 0
  #tasks = 0
  #violation: Error | undefined

  constructor(world: Dispatched, options: { readonly seed: number; readonly onTrace?: (line: string) => void }) {
    this.world = world
    this.#random = new SeededRandom(options.seed)
    this.#onTrace = options.onTrace
    this.#machines = NODES.map((id) => new UsageMachine(world, id, loadOf))
  }

  async play(): Promise<void> {
    const { clock, network } = this.world
    for (const machine of this.#machines) {
      machine.aheadMs = this.#pick([0, 0, 7_000, -5 * HOUR_MS])
      machine.onWrite = (bytes) => this.#checkWrite(machine, bytes)
      machine.start()
    }
    for (let count = 0; count < 3; count++) await this.#createService()
    for (let left = OPERATIONS; left > 0; left--) {
      await this.#operate(this.#pick(this.#machines))
      await clock.advance(this.#pick([0, 300, 2_000, 2_000, 8_000, 30_000]))
      if (this.#violation) throw this.#violation
    }
    network.healAll()
    for (const machine of this.#machines) if (!machine.isUp) this.#start(machine)
    await clock.advance(CALM_MS)
    const { index } = this.world.store
    await this.#checkPresent(true)
    await this.#checkHistory()
    await clock.advance(2 * SAMPLE_MS)
    ensure(this.world.store.index === index, 'samples stay out of Raft', `${index} became ${this.world.store.index}`)
    for (const machine of this.#machines) await machine.stop()
    await this.world.stopLeading()
    if (this.#violation) throw this.#violation
  }

  #operate(machine: UsageMachine): unknown {
    const { network } = this.world
    const startTask = () => this.#startTask(machine)
    const action = (what: string, work: () => unknown) => () => {
      this.#trace(`${machine.id}: ${what}`)
      return work()
    }
    return this.#pick([
      startTask,
      startTask,
      startTask,
      startTask,
      () => this.#createService(),
      () => this.#changeService(),
      () => this.#checkPresent(false),
      () => this.#checkPresent(false),
      () => this.#checkRights(),
      action('a task crashes', () =>
        machine
          .living()
          .slice(0, 1)
          .map(({ task }) => machine.engine.crash(task.id, 1)),
      ),
      action('swarmd stops or starts', () => (machine.isUp ? this.#stop(machine) : this.#start(machine))),
      action('swarmd restarts', async () => this.#stop(machine).then(() => this.#start(machine))),
      action('its link is cut', () => network.cut(machine.id, 'm1')),
      action('all links heal', () => network.healAll()),
      action(
        'its clock steps',
        () => (machine.aheadMs += this.#pick([-HOUR_MS, 100_000, machine.isUp ? 50 * HOUR_MS : 0])),
      ),
      action('its disk fills or empties', () => (machine.isShortOfDisk = this.#random.below(4) === 0)),
    ])()
  }

  async #stop(machine: UsageMachine): Promise<void> {
    if (!machine.isUp) return
    const fromMs = this.world.clock.nowMs()
    await machine.stop()
    this.#stops.get(machine.id)!.push({ fromMs, toMs: Infinity })
    if (machine.isShortOfDisk) machine.file = undefined
    else if (machine.file && this.#random.below(8) === 0) machine.file[this.#random.below(machine.file.length)]! ^= 1
    else return
    this.#trace(`${machine.id} loses its file`)
    this.#lostMs.set(machine.id, fromMs)
  }

  #start(machine: UsageMachine): void {
    this.#stops.get(machine.id)!.at(-1)!.toMs = this.world.clock.nowMs()
    machine.start()
  }

  async #createService(): Promise<void> {
    const service = aService(`s${++this.#services}`)
    const object = { ...service, spec: { ...service.spec, Labels: this.#drawLabels() } }
    this.#trace(`${service.id} is created in "${stackOf(object)}"`)
    await this.world.write([{ kind: 'create', object }])
  }

  async #changeService(): Promise<void> {
    const { store } = this.world
    if (store.count('service') < 2) return
    const service = this.#pick(store.list('service'))
    const { id, spec, meta } = service
    if (this.#random.below(2) === 0) {
      const object = { ...service, spec: { ...spec, Labels: this.#drawLabels() } }
      this.#trace(`${id} moves to "${stackOf(object)}"`)
      await this.world.write([{ kind: 'update', object, expectedVersion: meta.version }])
      return
    }
    this.#trace(`${id} is removed`)
    for (const gone of [...store.tasksOfService(id), service])
      await this.world.write([{ kind: 'remove', objectKind: gone.kind, id: gone.id }])
  }

  async #startTask({ id: nodeId }: UsageMachine): Promise<void> {
    const { id, spec } = this.#pick(this.world.store.list('service'))
    const slot = ++this.#tasks
    const object = aTask(`t${slot}`, id, {
      nodeId,
      slot,
      serviceLabels: spec.Labels ?? {},
      status: statusOf('assigned'),
    })
    this.#trace(`${object.id} of ${id} goes to ${nodeId}`)
    await this.world.write([{ kind: 'create', object }])
  }

  async #ask(rights: Rights, over: Partial<UsageRequest>): Promise<UsageJson> {
    const { store, clock, dispatcher } = this.world
    const view = scopedView(store, rights)
    const request = { by: 'service', services: [], stack: '', node: '', sinceMs: undefined, ...over } as const
    const plan = usagePlan(view, rights, request, clock.wallMs())
    const open: OpenUsage = (nodeId, query, signal) => dispatcher.openStream(nodeId, { kind: 'usage', query }, signal)
    const answer = usageRows(
      view,
      plan,
      await collectUsage(plan, { open, clock, signal: new AbortController().signal }),
    )
    this.#trace(
      `by ${request.by}: ${JSON.stringify(answer, (key, value: unknown) => (key === 'Series' ? undefined : value))}`,
    )
    return answer
  }

  /** Fails the run if an answer takes longer than one node may. */
  #askAll(rights: Rights, sinceMs?: number): Promise<readonly UsageJson[]> {
    const answers = Promise.all(USAGE_GROUPS.map((by) => this.#ask(rights, { by, sinceMs })))
    return this.world.clock.wait(answers, NODE_MS + 100, 'the answers')
  }

  async #checkPresent(isCalm: boolean): Promise<void> {
    const { store } = this.world
    const living = (): string => this.#machines.flatMap((one) => one.living().map(({ task }) => task.id)).join()
    const [before, index] = [living(), store.index]
    const answers = await this.#askAll(ADMIN)
    const { Rows, Missing } = answers[USAGE_GROUPS.indexOf('task')]!
    for (const row of Rows) {
      const load = loadOf(store.get('task', row.ID)!)
      ensure(isClose(row, load), 'usage is what the tasks use', `${JSON.stringify(row)} for ${JSON.stringify(load)}`)
    }
    if (isCalm) ensure(Missing.length === 0, 'convergence', JSON.stringify(Missing))
    if (before !== living() || index !== store.index) return
    for (const { task } of this.#machines.flatMap((machine) => machine.living())) {
      const isTold = Rows.some(({ ID }) => ID === task.id) || Missing.some(({ Node }) => Node === task.nodeId)
      ensure(
        isTold || store.get('task', task.id)?.status.state !== 'running',
        'usage is what the tasks use',
        `${task.id} is absent`,
      )
    }
    if (answers.some((answer) => answer.Missing.some(({ Reason }) => Reason.includes('did not answer')))) return
    for (const { Rows: others } of answers)
      ensure(isClose(total(others), total(Rows)), 'the sums of usage agree', JSON.stringify([others, Rows]))
    if (Rows.length > 0) this.comparisons++
  }

  /** The history has no more than was used, and lacks only the last sample of each task and the times without swarmd. */
  async #checkHistory(): Promise<void> {
    const { clock } = this.world
    const askedMs = clock.nowMs()
    const [services, stacks, , nodes] = await this.#askAll(ADMIN, 24 * HOUR_MS)
    for (const answer of [stacks!, nodes!])
      for (const [at, cores] of coresOf(answer).entries())
        ensure(Math.abs(cores - coresOf(services!)[at]!) < 0.05 * cores + 1e-3, 'the sums of usage agree', `step ${at}`)
    for (const machine of this.#machines) {
      const window = { nowMs: clock.wallMs(), stepMs: 300_000, steps: 289 }
      const query = { by: 'node', services: [], removed: { existing: [] }, window } as const
      const [row] = (await clock.wait(machine.monitor!.report(query, new AbortController().signal), 1_000)).history
      const counted = (row!.mean.Cores * row!.livedMs) / 1e3
      let [least, most] = [0, 0]
      for (const { task, startMs, endMs } of machine.runs) {
        const [fromMs, toMs] = [Math.max(startMs, this.#lostMs.get(machine.id) ?? 0), endMs ?? askedMs]
        const blindMs = this.#stops
          .get(machine.id)!
          .map((stop) => Math.min(toMs, stop.toMs + 1_000) - Math.max(fromMs, stop.fromMs - SAMPLE_MS))
          .reduce((sum, overlapMs) => sum + Math.max(0, overlapMs), endMs === undefined ? 0 : SAMPLE_MS)
        least += (loadOf(task).Cores * Math.max(0, toMs - fromMs - blindMs)) / 1e3
        most += (loadOf(task).Cores * ((endMs ?? clock.nowMs()) - startMs)) / 1e3
      }
      const detail = `${machine.id} has counted ${counted} s of CPU, not ${least} to ${most}`
      ensure(counted >= least * 0.999 && counted <= most * 1.001, 'usage is what the tasks use', detail)
    }
  }

  async #checkRights(): Promise<void> {
    const own = this.world.store.servicesOfStack('shop').map(({ id }) => id)
    const [services, stacks, , nodes] = await this.#askAll(VIEWER, HOUR_MS)
    const detail = JSON.stringify([own, services!.Rows.map(({ ID }) => ID), stacks!.Rows.map(({ ID }) => ID)])
    const isOwn = services!.Rows.every(({ ID }) => own.includes(ID)) && stacks!.Rows.every(({ ID }) => ID === 'shop')
    ensure(isOwn, 'a user stays within his rights', detail)
    const mostBytes = Math.max(0, ...own.map((serviceId) => loadOf({ serviceId }).MemoryBytes))
    for (const { Name, Series } of nodes!.Rows)
      ensure(Series!.TaskPeakMemoryBytes <= mostBytes, 'a user stays within his rights', `the peak of ${Name}`)
  }

  #checkWrite(machine: UsageMachine, bytes: Uint8Array): void {
    const { runs } = machine
    const recent = runs.filter(
      ({ endMs = Infinity }) => endMs > this.world.clock.nowMs() - 2 * SAMPLE_MS - this.#downMs(machine),
    )
    const tracks = 1 + new Set(runs.map(({ task }) => task.serviceId)).size + recent.length
    if (machine.isShortOfDisk || bytes.length > tracks * (TRACK_BYTES + 200))
      this.#violation ??= new ClusterViolation(
        'the history of usage is bounded',
        `${machine.id} wrote ${bytes.length} bytes`,
      )
  }

  #downMs({ id }: UsageMachine): number {
    return this.#stops.get(id)!.reduce((sum, { fromMs, toMs }) => sum + toMs - fromMs, 0)
  }

  #drawLabels(): Readonly<Record<string, string>> {
    const stack = this.#pick(STACKS)
    return stack === '' ? {} : { [STACK_LABEL]: stack }
  }

  #pick<T>(all: readonly T[]): T {
    return all[this.#random.below(all.length)]!
  }

  #trace(line: string): void {
    this.events.push(`${Math.round(this.world.clock.nowMs())} ${line}`)
    this.#onTrace?.(this.events.at(-1)!)
  }
}

function ensure(isTrue: boolean, invariant: ClusterProperty, detail: string): void {
  if (!isTrue) throw new ClusterViolation(invariant, detail)
}

function total(rows: readonly UsageValues[]): UsageValues {
  return usageValues((name) => rows.reduce((sum, row) => sum + row[name], 0))
}

function isClose(a: UsageValues, b: UsageValues): boolean {
  return USAGE_FIELDS.every((name) => Math.abs(a[name] - b[name]) < 1e-3)
}

/** the sum of all rows in each finished step */
function coresOf({ Rows }: UsageJson): readonly number[] {
  return (Rows[0]?.Series?.Cores ?? [])
    .slice(0, -1)
    .map((_, at) => Rows.reduce((sum, row) => sum + (row.Series!.Cores[at] ?? 0), 0))
}
