// What a worker knows about a task's failure beyond Docker's text. In the API it is the task's field `Status.Cause`.

import { formatDuration } from '../../lib/go-text/fmt.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { VOLUME } from '../settings/volumes.ts'

export interface TaskCause {
  /** set if the kernel's OOM killer has killed a process of the task; `LimitBytes` is 0 if the task has no limit */
  readonly OutOfMemory?: {
    readonly LimitBytes: number
    /** set if the task has a limit, but the node had no memory left before the task reached it */
    readonly BelowLimit?: true
  }
  /** the last failed health check; also set while the task is still starting */
  readonly HealthCheck?: FailedCheck
  /** set if the node ended the task, for example by a reboot or an engine restart; this does not count as a service failure */
  readonly EndedByNode?: true
  readonly OtherServer?: OtherServer
}

/** A container that runs a database server on the directory of a task which is one too. */
export interface OtherServer {
  /** the container's name */
  readonly Container: string
  /** set if the container is no server and no task, but writes to this volume, which allows one writer */
  readonly Volume?: string
  /** set if the task waits for that container's end; otherwise both run */
  readonly IsAwaited?: true
}

export interface FailedCheck {
  /** -1 if the check has timed out or could not start */
  readonly ExitCode: number
  /** the check's output, with the task's secrets redacted; empty for callers who may not read logs */
  readonly Output: string
  /** the check's timeout; only set if the check has timed out */
  readonly TimeoutMs?: number
  /** set if the task is stopped as unhealthy before any check has passed */
  readonly NeverPassed?: true
  /** set in place of a withheld output which shows that the image lacks the check's program */
  readonly LacksCommand?: true
}

/** Whether a line may quote what the container has printed. Only callers with the right `logs` may read that. */
export type Quoting = 'with-output' | 'without-output'

const SHELL_NOT_FOUND = 127
/** The words of shells and of runc. The exit code alone does not tell, because most checks end with `|| exit 1`. */
const NOT_FOUND = /sh: .*: (?:command )?not found$|executable file not found|exec: ".*no such file or directory/m
const KILLED = '137'
// biome-ignore lint/suspicious/noControlCharactersInRegex: the escape begins a colour
const COLOUR = /\x1b\[[\d;]*m/g

/** The cause in one line that is safe for terminals, such as "out of memory (limit 64MiB)"; empty if there is none. */
export function causeLine(cause: TaskCause | undefined, quoting: Quoting): string {
  const { OutOfMemory: memory, HealthCheck: check, OtherServer: other } = cause ?? {}
  const parts = [memory && memoryText(memory), check && checkText(check, quoting), other && otherServerText(other)]
  return parts.filter((part) => part !== undefined).join('; ')
}

/** Docker's error for a task whose program has exited with this code. */
export function exitText(exitCode: number): string {
  return `task: non-zero exit (${exitCode})`
}

/** The cause followed by Docker's error: "out of memory (limit 64MiB); task: non-zero exit (137)". Either part may be empty. */
export function withCause(error: string, cause: TaskCause | undefined, quoting: Quoting): string {
  const exitCode = /non-zero exit \((\d+)\)/.exec(error)?.[1]
  // The engine does not report when the OOM kill happened, so the kill of a child process may be old and unrelated to this exit.
  const hasSurvived = cause?.OutOfMemory && !cause.HealthCheck && exitCode !== undefined && exitCode !== KILLED
  return [causeLine(cause, quoting) + (hasSurvived ? ' in a child process, earlier' : ''), error]
    .filter((part) => part !== '')
    .join('; ')
}

/** Whether the OOM kill happened because the node ran out of memory, and not because of the task's own limit. */
export function isKilledByNode(cause: TaskCause | undefined): boolean {
  return cause?.OutOfMemory?.LimitBytes === 0 || cause?.OutOfMemory?.BelowLimit === true
}

export function withoutOutput(cause: TaskCause): TaskCause {
  const check = cause.HealthCheck
  return check
    ? { ...cause, HealthCheck: { ...check, Output: '', ...(lacksCommand(check) && { LacksCommand: true }) } }
    : cause
}

/** Whether the health check can never pass, because the image lacks its program. */
export function lacksCommand(check: FailedCheck | undefined): boolean {
  return (
    check !== undefined && (check.LacksCommand ?? (check.ExitCode === SHELL_NOT_FOUND || NOT_FOUND.test(check.Output)))
  )
}

/** A program's output with colour codes removed and other control characters escaped. */
export function plainOutput(output: string): string {
  return printable(output.replace(COLOUR, ''))
}

export function otherContainerText({ Container, Volume }: OtherServer): string {
  return Volume === undefined
    ? `container ${Container}, a database server on the same data`
    : `container ${Container}, which writes to ${Volume}: the label ${VOLUME.writers.label}=1 allows no second writer`
}

function otherServerText(other: OtherServer): string {
  return `${other.IsAwaited ? 'waits for' : 'runs beside'} ${printable(otherContainerText(other))}`
}

function memoryText({ LimitBytes, BelowLimit }: NonNullable<TaskCause['OutOfMemory']>): string {
  if (BelowLimit) return `out of memory (below its limit of ${bytesSize(LimitBytes)}; the node had none left)`
  return `out of memory (${LimitBytes > 0 ? `limit ${bytesSize(LimitBytes)}` : 'no limit; the node had none left'})`
}

function checkText({ ExitCode, Output, TimeoutMs }: FailedCheck, quoting: Quoting): string {
  const failure = ExitCode < 0 ? 'could not start' : `exited with ${ExitCode}`
  const outcome = TimeoutMs === undefined ? failure : `timed out after ${formatDuration(TimeoutMs * 1e6)}`
  const output = quoting === 'with-output' ? plainOutput(Output.replace(/\s+/g, ' ')).trim() : ''
  return `health check ${outcome}${output === '' ? '' : `: ${output}`}`
}
