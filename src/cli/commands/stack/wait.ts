// Waits until all services of a deployment have converged and their tasks have stayed up for the monitor period
// (--update-monitor). The display has one line for each service, and the final error names the services that failed.

import {
  dependenciesIn,
  type Look,
  type Reading,
  ServiceWatch,
  type Stage,
} from '../../../api/convergence/service-watch.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { ANY_STACK } from '../../../api/stack-plan.ts'
import { sleep } from '../../../lib/clock.ts'
import { formatDuration } from '../../../lib/go-text/fmt.ts'
import { groupBy } from '../../../lib/group-by.ts'
import type { ApiClient } from '../../docker/client.ts'
import { PatientReader } from '../../docker/patient-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Context } from '../../line/command.ts'
import { PROGRAM } from '../../line/program.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'
import { plannedFilters } from './stack-objects.ts'

const POLL_MS = 200

export interface Deployed {
  readonly id: string
  readonly name: string
  /**
   * The spec before the deployment; undefined for a new service. If the deployment has not changed the spec, the tasks
   * need not stay up for the monitor period.
   */
  readonly before: ServiceSpec | undefined
}

export interface WaitOptions {
  readonly quiet: boolean
  /** 0: the wait ends only when the services stand still. */
  readonly timeoutMs: number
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
  { quiet, timeoutMs }: WaitOptions,
): Promise<void> {
  const display = quiet ? undefined : new ProgressDisplay(context.stdout)
  const client = await context.client()
  const interrupted = context.interrupted()
  const startMs = context.clock.nowMs()
  const reader = new PatientReader(context.clock)
  const waits = deployed.map((service) => new ServiceWait(service, timeoutMs > 0))
  for (;;) {
    const reading = await reader.read(() => readStack(client, stack))
    if (reading) {
      const { services, tasks, nodes } = reading
      const isAwaited = new Map(waits.map(({ name, isOpen }) => [name, isOpen]))
      const byService = groupBy(tasks, ({ ServiceID = '' }) => ServiceID)
      for (const wait of waits.filter(({ isOpen }) => isOpen)) {
        wait.read(services.get(wait.id), { tasks: byService.get(wait.id) ?? [], nodes, isAwaited }, reader.nowMs())
        display?.update({ id: wait.name, action: wait.line })
      }
      giveUpDependents(waits)
    }
    const open = waits.filter(({ isOpen }) => isOpen)
    if (open.length === 0) break
    if (timeoutMs > 0 && context.clock.nowMs() - startMs >= timeoutMs) {
      const late = open.map(({ name, line }) => `  ${name}: ${line}`)
      throw new CliError(
        [...failures(waits), `not converged after ${formatDuration(timeoutMs * 1e6)}:`, ...late].join('\n'),
      )
    }
    await sleep(context.clock, POLL_MS, interrupted)
    if (interrupted.aborted) {
      display?.message('Operation continuing in background.')
      const look = stack === ANY_STACK ? 'service ls' : `stack ps ${stack}`
      display?.message(`Use \`${PROGRAM} ${look}\` to check progress.`)
      return
    }
  }
  const failed = failures(waits)
  if (failed.length > 0) throw new CliError(failed.join('\n'))
}

interface StackReading {
  readonly services: ReadonlyMap<string, ServiceJson>
  /** Only the tasks that match the current specs of their services. */
  readonly tasks: readonly TaskJson[]
  readonly nodes: readonly NodeJson[]
}

async function readStack(client: ApiClient, stack: string): Promise<StackReading> {
  const services = await client.json<ServiceJson[]>('GET', '/services', { filters: plannedFilters(stack) })
  const tasks = await client.json<TaskJson[]>('GET', '/tasks', {
    filters: plannedFilters(stack, { '_up-to-date': { true: true } }),
  })
  const nodes = await client.json<NodeJson[]>('GET', '/nodes')
  return { services: new Map(services.map((service) => [service.ID, service])), tasks, nodes }
}

const failures = (waits: readonly ServiceWait[]) =>
  waits.flatMap(({ name, stage }) =>
    stage.kind === 'failed' ? [`${name}: ${[stage.reason, ...(stage.next ? [stage.next] : [])].join('. ')}`] : [],
  )

/** Ends the wait for services that depend on a failed service (depends_on), because they will not start. */
function giveUpDependents(waits: readonly ServiceWait[]): void {
  const failed = new Set(waits.filter(({ stage }) => stage.kind === 'failed').map(({ name }) => name))
  for (const wait of waits) {
    const { stage } = wait
    if (stage.kind !== 'coming') continue
    const other = dependenciesIn(stage.why).find(({ name }) => failed.has(name))
    if (other) wait.giveUp(`waiting for service ${other.name} ${other.what}, which failed`)
  }
}

/** The progress of one service. */
class ServiceWait {
  readonly id: string
  readonly name: string
  readonly #watch: ServiceWatch
  #count = ''
  stage: Stage = { kind: 'coming', why: '' }
  line = 'waiting'

  constructor({ id, name, before }: Deployed, hasDeadline: boolean) {
    this.id = id
    this.name = name
    this.#watch = new ServiceWatch({ isNew: before === undefined, before, hasDeadline })
  }

  get isOpen(): boolean {
    return this.stage.kind === 'coming' || this.stage.kind === 'verifying'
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
    this.line = this.#text(service, look)
  }

  #text(service: ServiceJson, { stage, isRollingBack }: Look): string {
    switch (stage.kind) {
      case 'failed':
        return stage.reason
      case 'coming':
        return `${this.#count}${stage.why ? ` - ${stage.why}` : ''}`
      case 'verifying':
        if (stage.leftMs > 0) return `${this.#count}, verifying that tasks are stable`
        return `${this.#count}, ${isRollingBack ? 'rolling back' : 'updating'}`
      case 'converged':
        return `${this.#count}, ${service.JobStatus ? 'job complete' : 'converged'}`
    }
  }
}
