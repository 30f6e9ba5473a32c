// Tells a user what is wrong while the command goes on waiting. On a terminal, the block stands below the progress and vanishes with its
// cause. A pipe cannot take a line back, so it learns only of an outage that lasts, and once for each cause.

import { updateWait } from '../../../api/convergence/message-facts.ts'
import { isLive } from '../../../api/convergence/slot-state.ts'
import { lacksCommand } from '../../../api/observe/task-cause.ts'
import { waitLine } from '../../../api/observe/task-wait.ts'
import type { ReleaseJson, ReleaseStepJson } from '../../../api/releases/json.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { columnsOf, type ProgressDisplay } from '../../output/progress-display.ts'
import { blockLines, causeText, type Finding, outcomeLines } from './failure-block.ts'
import { type FailureReport, isOnTerminal } from './failure-report.ts'
import { MOST_TASKS, taskLog } from './last-lines.ts'
import { rollsBackByItself } from './next-step.ts'
import { awaitsOldTask, hasLog, type ServiceState, waitOf } from './service-state.ts'
import { startTimeText } from './start-time.ts'

const LOOK_MS = 1_000
/** An update in the order stop-first is down for a moment, and the services of a new stack may crash until their database is up. */
const USUAL_OUTAGE_MS = { update: 10_000, firstStart: 30_000 }
const STILL_WAITING = 'Still waiting. Ctrl-C ends only the wait.'

export class WaitNotice {
  readonly #context: Context
  readonly #report: FailureReport
  /** undefined for a pipe, and with --quiet */
  readonly #screen: ProgressDisplay | undefined
  #lookedAtMs: number
  /** by service id */
  #downSinceMs: ReadonlyMap<string, number> = new Map()
  /** ids of the services that waited for an old task at the last look */
  #held: ReadonlySet<string> = new Set()
  #release: ReleaseJson | undefined
  readonly #printed = new Set<string>()
  #shown = ''
  #undrawn: readonly string[] | undefined
  #explained: readonly ServiceState[] = []

  constructor(context: Context, report: FailureReport, display: ProgressDisplay | undefined) {
    this.#context = context
    this.#report = report
    this.#screen = isOnTerminal(context) ? display : undefined
    this.#lookedAtMs = context.clock.nowMs()
  }

  /** Whether the screen shows the service's cause, so that its progress need not. */
  explains(name: string | undefined): boolean {
    return this.#explained.some(({ service }) => service.Spec.Name === name)
  }

  /**
   * @param services those that have not converged
   * @param release the one that the command waits for
   */
  async look(services: readonly ServiceJson[], nodes: readonly NodeJson[], release?: ReleaseJson): Promise<void> {
    const nowMs = this.#context.clock.nowMs()
    if (nowMs - this.#lookedAtMs < LOOK_MS) return
    this.#lookedAtMs = nowMs
    this.#release = release
    const states = await this.#report.states(services, nodes)
    const down = states.filter(
      (state) => ['down', 'restarting'].includes(state.availability.kind) || startTimeText(state),
    )
    const held = new Set(down.filter(awaitsOldTask).map(({ service }) => service.ID))
    // A new task gets its usual time when the old one has ended.
    const sinceMs = (id: string): number =>
      this.#held.has(id) && !held.has(id) ? nowMs : (this.#downSinceMs.get(id) ?? nowMs)
    this.#downSinceMs = new Map(down.map(({ service: { ID } }) => [ID, sinceMs(ID)]))
    this.#held = held
    const lasting = down.filter((state) => isUnusual(state, nowMs - this.#downSinceMs.get(state.service.ID)!))
    if (!this.#screen) return await this.#print(lasting)
    await this.#compose([...new Set([...lasting, ...states.filter(knownCause)])].slice(0, MOST_TASKS))
  }

  /** Shows on a terminal what `look` has found. Call it after the progress is updated, so that no cause stands there twice. */
  draw(): void {
    if (this.#undrawn) this.#screen?.footer(this.#undrawn)
    this.#undrawn = undefined
  }

  async #print(states: readonly ServiceState[]): Promise<void> {
    for (const state of states) {
      const notes = this.#notes(state)
      const key = `${state.service.ID} ${state.troubled !== undefined} ${awaitsOldTask(state)} ${this.#needsAdvice(state)} ${notes.join()}`
      if (this.#printed.has(key) || (state.availability.kind !== 'down' && notes.length === 0)) continue
      this.#printed.add(key)
      const outcome = outcomeLines([state], await this.#report.nextStep(this.#needsAdvice(state) ? [state] : []))
      this.#context.stderr.write(`${[`Still waiting: ${causeOf(state)}`, ...notes, ...outcome].join('\n')}\n`)
    }
  }

  async #compose(states: readonly ServiceState[]): Promise<void> {
    const advised = states.filter((state) => this.#needsAdvice(state))
    const notes = [...states.flatMap((state) => this.#notes(state)), STILL_WAITING]
    const shown = JSON.stringify([
      advised.length,
      notes,
      states.map((state) => [state.troubled?.ID, causeOf(state), state.availability]),
    ])
    if (shown === this.#shown) return
    this.#shown = shown
    this.#explained = states.filter((state) => knownCause(state) ?? waitCause(state))
    const findings = await Promise.all(states.map((state) => this.#finding(state)))
    const block = { findings, notes, states, next: await this.#report.nextStep(advised) }
    this.#undrawn = states.length > 0 ? ['', ...blockLines(block, columnsOf(this.#context.stdout))] : []
  }

  /** Why the wait goes on, and for how long. */
  #notes(state: ServiceState): readonly string[] {
    const { AwaitedListener, Reason } = this.#stepOf(state) ?? {}
    const patience = AwaitedListener && Reason && `The release goes on: ${printable(Reason)}.`
    return [patience, startTimeText(state)].flatMap((text) => text || [])
  }

  #stepOf({ service }: ServiceState): ReleaseStepJson | undefined {
    return this.#release?.Steps.find(({ Service }) => Service === service.Spec.Name)
  }

  /** Some crashes may end by themselves. A task in its start period may be migrating data, and a rollback would cut that short. */
  #needsAdvice(state: ServiceState): boolean {
    const { OnTrial, AwaitedListener } = this.#stepOf(state) ?? {}
    if (awaitsOldTask(state) || OnTrial || AwaitedListener || rollsBackByItself(state.service, this.#release))
      return false
    const {
      service: { ID, Spec },
      tasks: [task],
    } = state
    if (task?.Status.State !== 'starting' || task.Failures || lacksCommand(task.Status.Cause?.HealthCheck)) return true
    const downMs = this.#lookedAtMs - (this.#downSinceMs.get(ID) ?? -Infinity)
    return downMs >= (Spec.TaskTemplate?.ContainerSpec?.Healthcheck?.StartPeriod ?? 0) / 1e6
  }

  async #finding(state: ServiceState): Promise<Finding> {
    const { troubled } = state
    return { cause: causeOf(state), log: troubled && hasLog(troubled) ? await taskLog(this.#context, troubled.ID) : [] }
  }
}

/** What the progress says about tasks that have passed only their node's early check; '' if there are none. */
export function checkWaitText(tasks: readonly TaskJson[]): string {
  const waiting = tasks.filter((task) => isLive(task) && task.Status.AwaitsCheck)
  if (waiting.length === 0) return ''
  return `${waiting.some(({ Status }) => Status.EarlyTraffic) ? 'gets traffic, and ' : ''}waits for the engine's health check`
}

function isUnusual({ service, troubled }: ServiceState, downMs: number): boolean {
  if (lacksCommand(troubled?.Status.Cause?.HealthCheck)) return true
  const isUpdate = (service.UpdateStatus?.State ?? 'completed') !== 'completed'
  return isUpdate ? downMs >= USUAL_OUTAGE_MS.update : troubled !== undefined && downMs >= USUAL_OUTAGE_MS.firstStart
}

function knownCause({ service, troubled }: ServiceState): string | undefined {
  const { Name = '' } = service.Spec
  if (troubled) return causeText(Name, troubled)
  const wait = updateWait(service)
  return wait?.waitsFor === 'node' || wait?.waitsFor === 'replica' ? `${Name}: ${printable(wait.reason)}.` : undefined
}

function waitCause(state: ServiceState): string | undefined {
  const wait = waitOf(state)
  const { Name } = state.service.Spec
  if (wait?.For === 'health-check') return `${Name} has not passed its health check yet.`
  const line = wait && waitLine(wait)
  return line ? `${Name} is ${line}.` : undefined
}

function causeOf(state: ServiceState): string {
  const { Name, TaskTemplate } = state.service.Spec
  const [kind = 'NONE'] = TaskTemplate?.ContainerSpec?.Healthcheck?.Test ?? []
  const isChecked = kind !== 'NONE' && state.tasks[0]?.Status.State === 'starting'
  return (
    knownCause(state) ??
    waitCause(state) ??
    `${Name} ${isChecked ? 'has not passed its health check yet' : 'has no running task yet'}.`
  )
}
