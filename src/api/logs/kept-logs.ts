// Nodes keep the logs of ended tasks. This file defines which task a kept log belongs to, and how the leader queries such logs.

import { sees } from '../rbac/rights.ts'

/** The task that a kept log belongs to. The store may already have deleted that task. */
export interface LogOrigin {
  readonly taskId: string
  readonly serviceId: string
  readonly serviceName: string
  /** the slot's number; 0 for a global service */
  readonly slot: number
  /**
   * The task's stack; undefined if it has none or the stack is unknown. Without a stack, only callers with access to all stacks see the
   * log.
   */
  readonly stack?: string | undefined
  readonly jobIteration?: number | undefined
  /** by `logVersionOf`; undefined if the log was stored before 0.10.0, or the node no longer knew the task */
  readonly logVersion?: number | undefined
  /** ids of the task's secrets, whose values can then be masked in the log; undefined if they are not known */
  readonly secretIds?: readonly string[] | undefined
}

/** The logs of one slot. */
export interface LogPart {
  readonly slot: number
  /** by `logVersionOf`; undefined: all */
  readonly versions?: readonly number[] | undefined
}

/** The logs of an existing service; with `name`, also those of removed services that had this name in `stack`. */
export interface ServiceSubject {
  readonly kind: 'service'
  readonly id: string
  readonly name?: string
  readonly stack?: string | undefined
  /** Only these. A node below feature level 18 ignores the list. */
  readonly parts?: readonly LogPart[]
}

export type LogSubject =
  | ServiceSubject
  | { readonly kind: 'run'; readonly serviceId: string; readonly jobIteration: number }
  /** the logs of a removed service; `text` is its name or its whole id */
  | { readonly kind: 'removed-service'; readonly text: string }
  /** the logs of a task; `text` is at least 12 characters of its id, `service.slot`, or `service.slot.` followed by the start of its id */
  | { readonly kind: 'task'; readonly text: string }

export interface KeptQuery {
  readonly subject: LogSubject
  /** the stacks that the caller may see; undefined: all */
  readonly stacks?: readonly string[] | undefined
  /** ids of tasks to leave out, because the leader reads their logs separately */
  readonly except: readonly string[]
}

/**
 * Stream numbers of the metadata frames in a `kept-logs` stream, in the order in which they are sent. Each frame contains JSON. The log
 * lines are sorted by time, and have details if the request asks for them.
 */
export const KEPT_STREAM = {
  /** the LogOrigins of all selected logs */
  origins: 4,
  /** with `tail`, the times of the lines that follow, in microseconds; otherwise empty */
  times: 5,
  /** says which log the following lines belong to, as an index into the list of origins */
  turn: 6,
} as const

/** The answer of DELETE /swarmd/services/{id}/logs. */
export interface DeletedLogsJson {
  /** the number of tasks whose logs were deleted */
  readonly Deleted: number
  /** for each node that has not confirmed the deletion, its name and the reason */
  readonly Missing: readonly string[]
}

export const KEPT_LIMITS = {
  /** Per task: how many of its last lines are kept, and their compressed size. */
  lines: 250_000,
  sizeBytes: 10 * 1024 * 1024,
  /** The number of logs that one node keeps. */
  logs: 10_000,
  /** The largest `tail`, because a node holds the timestamp of each such line in memory. A larger `tail` returns all lines. */
  tailLines: 100_000,
  /** The number of services for which a node remembers that their logs were deleted. */
  deletions: 1_000,
} as const

const SHORT_ID_CHARACTERS = 12

export function selectLogs<T extends { readonly origin: LogOrigin }>(
  logs: Iterable<T>,
  { subject, stacks, except }: KeptQuery,
): T[] {
  const excepted = new Set(except)
  return [...logs].filter(
    ({ origin }) =>
      !excepted.has(origin.taskId) && sees({ role: 'viewer', stacks }, origin.stack) && isAbout(origin, subject),
  )
}

function isAbout(
  { taskId, serviceId, serviceName, slot, stack, jobIteration, logVersion = -1 }: LogOrigin,
  subject: LogSubject,
): boolean {
  switch (subject.kind) {
    case 'service': {
      const isOwn = ({ versions, ...part }: LogPart): boolean =>
        part.slot === slot && (versions?.includes(logVersion) ?? true)
      const isOfService = serviceId === subject.id || (serviceName === subject.name && stack === subject.stack)
      return isOfService && (subject.parts?.some(isOwn) ?? true)
    }
    case 'run':
      return serviceId === subject.serviceId && jobIteration === subject.jobIteration
    case 'removed-service':
      return serviceName === subject.text || serviceId === subject.text
    case 'task': {
      const { text } = subject
      const place = `${serviceName}.${slot}`
      if (text.startsWith(`${place}.`)) return taskId.startsWith(text.slice(place.length + 1))
      return text === place || (text.length >= SHORT_ID_CHARACTERS && taskId.startsWith(text))
    }
  }
}
