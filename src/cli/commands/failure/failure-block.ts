// Words a failed deployment for a person: the cause, the program's own words, whether the service still answers, and the next command. Pure.

import { failureHint } from '../../../api/convergence/slot-condition.ts'
import { errorOf } from '../../../api/convergence/slot-state.ts'
import { slotTask } from '../../../api/convergence/slot-task.ts'
import { causeLine, exitText } from '../../../api/observe/task-cause.ts'
import type { TaskJson } from '../../../api/responses/docker-json.ts'
import { portsText } from '../../../api/tasks/listening.ts'
import { countText } from '../../../lib/text/count-text.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { LOG_QUOTE } from '../../output/log-quote.ts'
import { rowsOf, wrapWords } from '../../output/wrap.ts'
import { logExcerpt } from './log-excerpt.ts'
import { onlyFinishes, type ServiceState } from './service-state.ts'

export interface Finding {
  /** whole sentences, which begin with the service's name */
  readonly cause: string
  readonly log: readonly string[]
}

export interface NextStep {
  /** "To return to release 4" */
  readonly purpose: string
  readonly command: string
  /** a sentence that the user must read before running the command */
  readonly warning?: string | undefined
}

export interface Block {
  readonly findings: readonly Finding[]
  /** sentences between the findings and the last line */
  readonly notes: readonly string[]
  readonly states: readonly ServiceState[]
  readonly next: NextStep | undefined
}

/** Logs are shortened so that the block fits a small terminal. Causes never are. */
const ROWS = 14
const LEAST_LOG_ROWS = 3
const KILLED = 137

export function blockLines({ findings, notes, states, next }: Block, columns: number): readonly string[] {
  const wrapped = (text: string): readonly string[] => wrapWords(text, columns)
  const quoted = (lines: readonly string[]): readonly string[] =>
    lines.flatMap((line) => wrapWords(line, columns - LOG_QUOTE.length)).map((line) => LOG_QUOTE + line)
  const end = [...notes.flatMap(wrapped), ...outcomeLines(states, next, columns)]
  const freeRows = ROWS - rowsOf([...findings.flatMap(({ cause }) => wrapped(cause)), ...end], columns)
  const logRows = Math.max(LEAST_LOG_ROWS, freeRows / Math.max(1, findings.filter(({ log }) => log.length > 0).length))
  const fits = (lines: readonly string[]): boolean =>
    lines.length <= logRows && rowsOf(quoted(lines), columns) <= logRows
  return [...findings.flatMap(({ cause, log }) => [...wrapped(cause), ...quoted(logExcerpt(log, fits))]), ...end]
}

/** Whether the services answer, and the next command, which is never broken. */
export function outcomeLines(
  states: readonly ServiceState[],
  next: NextStep | undefined,
  columns = Infinity,
): readonly string[] {
  const text = [...states.map(availabilityText), printable(next?.warning ?? ''), next && `${next.purpose}:`]
    .filter(Boolean)
    .join(' ')
  const lines = text === '' ? [] : wrapWords(text, columns)
  if (!next) return lines
  const last = `${lines.at(-1)} ${next.command}`
  return last.length <= columns ? [...lines.slice(0, -1), last] : [...lines, `  ${next.command}`]
}

/** What is wrong with the task, as sentences about its service; undefined if its status shows nothing. */
export function causeText(name: string, task: TaskJson): string | undefined {
  const what = predicate(task)
  return (
    what &&
    [`${name} ${printable(what).replace(/\.?$/, '.')}`, failureHint(slotTask(task)), constraintsText(task)]
      .filter(Boolean)
      .join(' ')
  )
}

/** The scheduler's error only counts the nodes that fail the constraints. '' unless the task has some, and lacks a node. */
export function constraintsText({ Spec, Status }: TaskJson): string {
  const constraints = Status.Wait?.For === 'node' ? Spec?.Placement?.Constraints : undefined
  return constraints?.length ? `It asks for ${printable(constraints.join(', '))}.` : ''
}

function predicate(task: TaskJson): string | undefined {
  const { State, Err = '', Cause, ClosedPorts, Listening, ContainerStatus: { ExitCode = 0 } = {} } = task.Status
  const cause = causeLine(Cause, 'with-output')
  if (Cause?.OtherServer?.IsAwaited) return cause
  if (Cause?.HealthCheck) return `is not healthy: ${cause}`
  if (Cause?.OutOfMemory && Err.startsWith(exitText(KILLED))) return `ran ${cause}`
  if (State === 'rejected' || State === 'pending') return `cannot start: ${errorOf(task)}`
  if (State === 'complete' && !cause)
    return 'exited with code 0, but should keep running. Its command must stay in the foreground'
  if (State === 'failed' || State === 'complete')
    return !cause && Err === exitText(ExitCode) ? `exited with code ${ExitCode}` : `failed: ${errorOf(task)}`
  return ClosedPorts && `does not listen on ${portsText(ClosedPorts)}${elsewhereText(Listening)}`
}

function elsewhereText({ Ports, OnLoopback }: TaskJson['Status']['Listening'] = { Ports: [] }): string {
  if (Ports.length > 0) return `, only on ${portsText(Ports)}`
  return OnLoopback
    ? ' for others, only on its loopback address (127.0.0.1). Let it listen on 0.0.0.0'
    : ' yet. It may still be starting, or migrating data'
}

function availabilityText(state: ServiceState): string {
  const {
    service: { Spec },
    availability,
  } = state
  switch (availability.kind) {
    case 'up': {
      const { replicas } = availability
      const wanted = Spec.Mode?.Replicated?.Replicas ?? replicas
      return `${Spec.Name} is up, with ${replicas < wanted ? `${replicas} of ${wanted} replicas` : countText(replicas, 'replica')}.`
    }
    case 'restarting':
      return `${Spec.Name} is down after each crash, and has just been restarted.`
    case 'down':
      return onlyFinishes(state) ? '' : `${Spec.Name} is down.`
    case 'no-server':
      return ''
  }
}
