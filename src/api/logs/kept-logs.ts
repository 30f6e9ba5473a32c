// The logs that nodes keep of ended tasks: whose they are, and how the leader asks for them.

import { sees } from '../rbac/rights.ts'

/** What a kept log says about its task, which the store may have forgotten. */
export interface LogOrigin {
  readonly taskId: string
  readonly serviceId: string
  readonly serviceName: string
  /** 0 for a global service */
  readonly slot: number
  /** undefined: none, or not known. Only callers with all stacks see such a log. */
  readonly stack?: string | undefined
  readonly jobIteration?: number | undefined
  /** undefined if they are not known */
  readonly secretIds?: readonly string[] | undefined
}

export type LogSubject =
  /** a stored service; with `name`, also its predecessors of that name in `stack` */
  | { readonly kind: 'service'; readonly id: string; readonly name?: string; readonly stack?: string | undefined }
  | { readonly kind: 'run'; readonly serviceId: string; readonly jobIteration: number }
  /** `text`: a name, or a whole id */
  | { readonly kind: 'removed-service'; readonly text: string }
  /** `text`: 12 characters of an id or more, `service.slot`, or `service.slot.` and the beginning of an id */
  | { readonly kind: 'task'; readonly text: string }

export interface KeptQuery {
  readonly subject: LogSubject
  /** the caller's; undefined: all */
  readonly stacks?: readonly string[] | undefined
  /** ids of the tasks that the leader reads one by one */
  readonly except: readonly string[]
}

/**
 * The frames of a `kept-logs` stream beside its lines, in their order. Each contains JSON. The lines are sorted by time, and have details
 * if the request asks for them.
 */
export const KEPT_STREAM = {
  /** the LogOrigins of all selected logs */
  origins: 4,
  /** with `tail`, the times of the lines that follow, in microseconds; otherwise empty */
  times: 5,
  /** the index of the origin of the next lines */
  turn: 6,
} as const

/** The answer of DELETE /swarmd/services/{id}/logs. */
export interface DeletedLogsJson {
  /** the number of tasks */
  readonly Deleted: number
  /** for each node that has not confirmed the deletion, its name and the reason */
  readonly Missing: readonly string[]
}

export const KEPT_LIMITS = {
  /** Of one task: its last lines, and their size when compressed. */
  lines: 250_000,
  sizeBytes: 10 * 1024 * 1024,
  /** On one node. */
  logs: 10_000,
  /** A node holds the time of each line of a `tail`. A larger `tail` gets all lines. */
  tailLines: 100_000,
  /** The services whose deletion of logs a node remembers. */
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
  { taskId, serviceId, serviceName, slot, stack, jobIteration }: LogOrigin,
  subject: LogSubject,
): boolean {
  switch (subject.kind) {
    case 'service':
      return serviceId === subject.id || (serviceName === subject.name && stack === subject.stack)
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
