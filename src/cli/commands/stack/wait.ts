// Waits until all services of a deployment have converged and their tasks have stayed up for the monitor period
// (--update-monitor). The display has one line for each service, and the final error names the services that failed.

import { hasFailedToStart } from '../../../api/convergence/failed-start.ts'
import { updateWait } from '../../../api/convergence/message-facts.ts'
import {
  failedDependency,
  type Look,
  type Reading,
  ServiceWatch,
  type Stage,
} from '../../../api/convergence/service-watch.ts'
import { slotTask } from '../../../api/convergence/slot-task.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { ANY_STACK } from '../../../api/stacks/stack-plan.ts'
import { poll } from '../../../lib/async/poll.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { formatDuration } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { PROGRAM } from '../../line/program.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'
import { longestCheckWaitMs } from '../check-wait.ts'
import { type FailedService, FailureReport } from '../failure/failure-report.ts'
import { checkWaitText, WaitNotice } from '../failure/wait-notice.ts'
import { plannedFilters } from './stack-objects.ts'

export const POLL_MS = 200

export interface WaitOptions {
  readonly quiet: boolean
  /** The time limit of the wait. With 0 there is no limit, but the wait still fails if the services make no progress. */
  readonly timeoutMs: number
  /** the names of optional dependencies, whose failure is only a warning */
  readonly optional?: readonly string[] | undefined
  /** replaces `readStack` */
  readonly read?: typeof readStack
}

/**
 * Returns when all services have converged or the user presses Ctrl-C.
 * @param stack a stack's name, or ANY_STACK
 * @throws {CliError} with the name of each service that failed, was paused, rolled back or removed, or has not
 * converged within the timeout
 */
export async function waitForServices(
  context: Context,
  stack: string,
  deployed: readonly Deployed[],
  { quiet, timeoutMs, optional = [], read = readStack }: WaitOptions,
  report = new FailureReport(context),
): Promise<void> {
  const display = quiet ? undefined : new ProgressDisplay(context.stdout, context.pasteable)
  const client = await context.client()
  const interrupted = context.interrupted()
  const startMs = context.clock.nowMs()
  const reader = new RetryingReader(context.clock)
  const notice = new WaitNotice(context, report, display)
  const waits = deployed.map((service) => new ServiceWait(service, timeoutMs > 0))
  const unconverged = (): readonly ServiceWait[] => waits.filter(({ stage }) => stage.kind !== 'converged')
  let checkWaitMs = 0
  const hasEnded = await poll(context.clock, { everyMs: POLL_MS, signal: interrupted }, async () => {
    const reading = await reader.read(() => read(client, stack))
    if (reading) {
      const { services, tasks, nodes } = reading
      checkWaitMs = Math.max(checkWaitMs, longestCheckWaitMs([...services.values()], [...tasks.values()].flat()))
      const wallMs = context.clock.wallMs()
      const isAwaited = new Map(waits.map(({ name, isOpen }) => [name, isOpen]))
      for (const wait of waits.filter(({ isOpen }) => isOpen)) {
        wait.read(services.get(wait.id), { tasks: tasks.get(wait.id) ?? [], nodes, isAwaited, wallMs }, reader.nowMs())
        if (wait.isOpen && optional.includes(wait.name) && hasFailedToStart((tasks.get(wait.id) ?? []).map(slotTask)))
          wait.giveUp(`it has failed to start (${wait.line})`)
        display?.update(
          { id: wait.name, action: wait.line },
          wait.stage.kind === 'failed' ? 'failed' : wait.isOpen && notice.explains(wait.name) ? wait.count : undefined,
        )
      }
      giveUpDependents(waits)
      notice.draw()
      await notice.look(
        unconverged().flatMap(({ id }) => services.get(id) ?? []),
        nodes,
      )
    }
    return (
      !waits.some(({ isOpen }) => isOpen) ||
      (timeoutMs > 0 && context.clock.nowMs() - startMs >= timeoutMs + checkWaitMs)
    )
  })
  if (hasEnded) display?.footer([])
  else display?.keepFooter()
  if (!hasEnded) return display?.message(backgroundText(stack))
  if (unconverged().every(({ name, isOpen }) => !isOpen && optional.includes(name)))
    return warnOfOptional(context, unconverged().map(failureOf))
  const open = waits.filter(({ isOpen }) => isOpen)
  const said = waits
    .filter(({ stage }) => stage.kind === 'failed')
    .map(failureOf)
    .map(({ name, reason }) => `${name}: ${reason}`)
  const failed = unconverged().map(failureOf)
  if (open.length === 0) throw await report.error(said, failed)
  throw await report.error([...said, ...lateLines(timeoutMs, open)], failed, [timeoutText(timeoutMs)])
}

export function warnOfOptional({ stderr }: Context, failed: readonly FailedService[]): void {
  for (const { name, reason } of failed) stderr.write(`Warning: optional dependency ${name}: ${printable(reason)}\n`)
}

export function timeoutText(timeoutMs: number): string {
  return `The timeout of ${formatDuration(timeoutMs * 1e6)} is over.`
}

/** Names the services that have not converged within the timeout. */
export function lateLines(
  timeoutMs: number,
  open: readonly { readonly name: string; readonly line: string }[],
): readonly string[] {
  return [
    `not converged after ${formatDuration(timeoutMs * 1e6)}:`,
    ...open.map(({ name, line }) => `  ${name}: ${line}`),
  ]
}

/** Docker's message after Ctrl-C. */
export function backgroundText(stack: string): string {
  const look = stack === ANY_STACK ? 'service ls' : `stack ps ${stack}`
  return `Operation continuing in background.\nUse \`${PROGRAM} ${look}\` to check progress.`
}

function failureOf({ name, stage, line }: ServiceWait): FailedService {
  return {
    name,
    reason: stage.kind === 'failed' ? [stage.reason, ...(stage.next ? [stage.next] : [])].join('. ') : line,
  }
}

/** Ends the wait for services that depend on a failed service (depends_on), because they will not start. */
function giveUpDependents(waits: readonly ServiceWait[]): void {
  const failed = new Set(waits.filter(({ stage }) => stage.kind === 'failed').map(({ name }) => name))
  for (const wait of waits) {
    const reason = failedDependency(wait.stage, failed)
    if (reason) wait.giveUp(reason)
  }
}

export interface Deployed {
  readonly id: string
  readonly name: string
  /**
   * The spec before the deployment; undefined for a new service. If the deployment has not changed the spec, the tasks
   * need not stay up for the monitor period.
   */
  readonly before: ServiceSpec | undefined
  /** An earlier rollback has brought the service to the spec that the deployment wants. */
  readonly rollbackWanted?: boolean
}

/** The progress of one service of a stack, as one line. */
export class ServiceWait {
  readonly id: string
  readonly name: string
  readonly #watch: ServiceWatch
  #count = ''
  #outcome = 'converged'
  stage: Stage = { kind: 'coming', why: '' }
  line = 'waiting'

  constructor({ id, name, before, rollbackWanted = false }: Deployed, hasDeadline: boolean) {
    this.id = id
    this.name = name
    this.#watch = new ServiceWatch({ isNew: before === undefined, before, hasDeadline, rollbackWanted })
  }

  get isOpen(): boolean {
    return this.stage.kind === 'coming' || this.stage.kind === 'verifying'
  }

  /** "1 out of 2 tasks" */
  get count(): string {
    return this.#count
  }

  /** The line for a service that is known to have converged. */
  get finalLine(): string {
    return [this.#count, this.#outcome].filter(Boolean).join(', ')
  }

  giveUp(reason: string): void {
    this.stage = { kind: 'failed', reason }
  }

  read(service: ServiceJson | undefined, rest: Omit<Reading, 'service'>, nowMs: number): void {
    if (!service) {
      this.giveUp('service was removed')
      this.line = 'service was removed'
      return
    }
    const look = this.#watch.look({ service, ...rest }, nowMs)
    this.stage = look.stage
    const counts = look.lines.filter(({ id }) => id === 'overall progress' || id === 'job progress').at(-1)
    if (counts) this.#count = counts.action.trim()
    const { JobStatus: job } = service
    this.#outcome = job?.Scheduled ? 'job scheduled' : job && !job.Idle ? 'job complete' : 'converged'
    this.line = this.#text(look, updateWait(service)?.reason, checkWaitText(rest.tasks))
  }

  #text({ stage, isRollingBack, waiting }: Look, obstacle: string | undefined, check: string): string {
    switch (stage.kind) {
      case 'failed':
        return stage.reason
      case 'coming':
        return [this.#count, ...[stage.why, check ? `a new task ${check}` : waiting].filter(Boolean)].join(' - ')
      case 'verifying':
        if (stage.leftMs > 0) return `${this.#count}, verifying that tasks are stable`
        return `${this.#count}, ${obstacle ?? (isRollingBack ? 'rolling back' : 'updating')}`
      case 'converged':
        return this.finalLine
    }
  }
}

export interface StackReading {
  readonly services: ReadonlyMap<string, ServiceJson>
  /** The tasks that match each service's current spec, by the service's id. */
  readonly tasks: ReadonlyMap<string, readonly TaskJson[]>
  readonly nodes: readonly NodeJson[]
}

export async function readStack(client: ApiClient, stack: string): Promise<StackReading> {
  const services = await client.json<ServiceJson[]>('GET', '/services', { filters: plannedFilters(stack) })
  const tasks = await client.json<TaskJson[]>('GET', '/tasks', {
    filters: plannedFilters(stack, { '_up-to-date': { true: true } }),
  })
  const nodes = await client.json<NodeJson[]>('GET', '/nodes')
  return {
    services: new Map(services.map((service) => [service.ID, service])),
    tasks: groupBy(tasks, ({ ServiceID = '' }) => ServiceID),
    nodes,
  }
}
