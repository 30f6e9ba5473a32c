// Asks the cluster what a failed or troubled deployment has to tell. A terminal gets one block; a pipe keeps the lines that scripts match,
// and gets the block's last line too. A question that fails is left out, so that it never hides the failure itself.

import { hasEnded } from '../../../api/convergence/slot-state.ts'
import { slotTask } from '../../../api/convergence/slot-task.ts'
import { isSuperseded } from '../../../api/convergence/superseded.ts'
import type { ReleaseJson } from '../../../api/releases/json.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { CliError, ignoreCliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { columnsOf } from '../../output/progress-display.ts'
import { type Block, blockLines, causeText, constraintsText, type Finding, outcomeLines } from './failure-block.ts'
import { lastLines, MOST_TASKS, taskLog } from './last-lines.ts'
import { hasFailedToRollBack, nextStep } from './next-step.ts'
import { awaitsOldTask, hasLog, type ServiceState, serviceState } from './service-state.ts'

export interface FailedService {
  readonly name: string
  /** as a pipe shows it; a terminal shows it if no task says more */
  readonly reason: string
  /** the task that the leader blames */
  readonly taskId?: string | undefined
}

export interface ReleaseHistory {
  list(): Promise<readonly ReleaseJson[]>
}

interface Explained extends FailedService {
  readonly state: ServiceState | undefined
  readonly task: TaskJson | undefined
}

/** The ids of this many services fit into the URL of one request. */
const MOST_SERVICES = 100

export function isOnTerminal({ stdout, stderr }: Context): boolean {
  return stdout.isTTY === true && stderr.isTTY === true
}

export class FailureReport {
  readonly #context: Context
  readonly #releases: ReleaseHistory | undefined

  constructor(context: Context, releases?: ReleaseHistory) {
    this.#context = context
    this.#releases = releases
  }

  /**
   * The error of a command that has waited for services.
   * @param said the lines for a pipe
   * @param notes what a terminal shows besides the failed services
   */
  async error(
    said: readonly string[],
    failed: readonly FailedService[],
    notes: readonly string[] = [],
  ): Promise<CliError> {
    if (isOnTerminal(this.#context)) return new CliError(await this.block(await this.findings(failed), notes, failed))
    return new CliError([...said, ...(await this.lastLines(failed, said)), ...(await this.outcome(failed))].join('\n'))
  }

  /** For a pipe: the last lines of the failed tasks, and their causes if `said` lacks them. */
  async lastLines(failed: readonly FailedService[], said: readonly string[]): Promise<readonly string[]> {
    const tasks = (await this.#explain(failed)).flatMap(({ name, taskId: id }) => (id ? [{ id, name }] : []))
    return await lastLines(this.#context, tasks, said.join('\n'))
  }

  /** For a pipe: whether the services answer now, and the next command. */
  async outcome(failed: readonly FailedService[]): Promise<readonly string[]> {
    const states = await this.#currentStates(failed)
    return outcomeLines(states, await this.nextStep(states))
  }

  /** Services that have only waited for another one come first, so that the real cause is the last thing on the screen. */
  async findings(failed: readonly FailedService[]): Promise<readonly Finding[]> {
    const all = (await this.#explain(failed)).toSorted((a, b) => Number(!!a.task) - Number(!!b.task))
    const quoted = all.filter(({ taskId }) => taskId).slice(-MOST_TASKS)
    return await Promise.all(
      all.map(async (one) => ({
        cause: causeOf(one),
        log: one.taskId && quoted.includes(one) ? await taskLog(this.#context, one.taskId) : [],
      })),
    )
  }

  /** The closing block. It reads the services anew, because a rollback may have ended since the findings. */
  async block(
    findings: readonly Finding[],
    notes: readonly string[],
    failed: readonly FailedService[],
  ): Promise<string> {
    const states = await this.#currentStates(failed)
    const block = { findings, notes, states, next: failed.length > 0 ? await this.#advise(states) : undefined }
    return ['', ...blockLines(block, columnsOf(this.#context.stdout))].join('\n')
  }

  async nextStep(states: readonly ServiceState[]): Promise<Block['next']> {
    return states.length > 0 ? await this.#advise(states) : undefined
  }

  async #advise(states: readonly ServiceState[]): Promise<Block['next']> {
    if (states.length > 0 && states.every(awaitsOldTask))
      return { purpose: 'To see what it waits for', command: `${PROGRAM} why ${states[0]!.service.Spec.Name}` }
    const history = this.#releases && ((await this.#releases.list().catch(ignoreCliError)) ?? [])
    const sorted = states.toSorted((a, b) => Number(!!a.troubled) - Number(!!b.troubled))
    return nextStep(
      sorted.map(({ service }) => service),
      history,
    )
  }

  async states(all: readonly ServiceJson[], nodes: readonly NodeJson[]): Promise<readonly ServiceState[]> {
    const services = all.slice(0, MOST_SERVICES)
    if (services.length === 0) return []
    const client = await this.#context.client()
    const filters = { service: Object.fromEntries(services.map(({ ID }) => [ID, true as const])) }
    const tasks = await client.json<TaskJson[]>('GET', '/tasks', { filters }).catch(ignoreCliError)
    if (!tasks) return []
    const byService = groupBy(tasks, ({ ServiceID }) => ServiceID)
    return services.map((one) => serviceState(one, byService.get(one.ID) ?? [], nodes, this.#context.clock.wallMs()))
  }

  async #currentStates(failed: readonly FailedService[]): Promise<readonly ServiceState[]> {
    const client = await this.#context.client()
    const services = await Promise.all(
      failed
        .slice(0, MOST_SERVICES)
        .map(({ name }) =>
          client.json<ServiceJson>('GET', `/services/${encodeURIComponent(name)}`).catch(ignoreCliError),
        ),
    )
    const nodes = await client.json<NodeJson[]>('GET', '/nodes').catch(ignoreCliError)
    return nodes
      ? await this.states(
          services.flatMap((one) => one ?? []),
          nodes,
        )
      : []
  }

  async #explain(failed: readonly FailedService[]): Promise<readonly Explained[]> {
    const states = await this.#currentStates(failed)
    return failed.map((one) => {
      const state = states.find(({ service }) => service.Spec.Name === one.name)
      const blamed = state?.tasks.find(({ ID }) => ID === one.taskId)
      // The task of a `pre_start` step belongs to a job of its own.
      if (!state || (one.taskId && !blamed)) return { ...one, state, task: undefined }
      const task = tellingTask(state, blamed)
      return { ...one, state, task, taskId: task && hasLog(task) ? task.ID : undefined }
    })
  }
}

function tellingTask({ service, tasks, troubled }: ServiceState, blamed: TaskJson | undefined): TaskJson | undefined {
  const { State = 'completed' } = service.UpdateStatus ?? {}
  // After a failed update, other tasks may serve again.
  const ended = State === 'completed' || State === 'updating' ? undefined : tasks.find(hasEnded)
  const all = tasks.map(slotTask)
  return [blamed, troubled, ended].find((task) => task && (task === troubled || !isSuperseded(slotTask(task), all)))
}

function causeOf({ name, reason, state, task }: Explained): string {
  const given = `${name}: ${printable(reason).replace(/\.?$/, '.')}`
  if (!state || !task) return given
  // For these, the reason also says what the cluster does next.
  if (task.Status.State === 'pending' || state.service.UpdateOverdue)
    return `${given} ${constraintsText(task)}`.trimEnd()
  const cause = causeText(name, task)
  if (!cause) return given
  const { State, Message = '' } = state.service.UpdateStatus ?? {}
  if (hasFailedToRollBack(state.service)) return `${cause} The ${printable(Message)}.`
  return State === 'rollback_completed' && task !== state.troubled ? `${cause} Its update was rolled back.` : cause
}
