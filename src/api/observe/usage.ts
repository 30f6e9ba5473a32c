// The answer of `GET /swarmd/stats`. Parameters: `by` (a UsageGroup), the filters `service` (may be repeated), `stack` and `node`, and
// `since` (a duration of up to 24h), which adds `Series` to each row.

export const USAGE_GROUPS = ['service', 'stack', 'task', 'node'] as const
export type UsageGroup = (typeof USAGE_GROUPS)[number]

export interface UsageValues {
  /** 1 is one busy core */
  readonly Cores: number
  /** without the page cache that the kernel can drop, as in `docker stats` */
  readonly MemoryBytes: number
  readonly ReceivedBytesPerSecond: number
  readonly SentBytesPerSecond: number
}

export const USAGE_FIELDS = ['Cores', 'MemoryBytes', 'ReceivedBytesPerSecond', 'SentBytesPerSecond'] as const

export function usageValues(read: (field: keyof UsageValues) => number): UsageValues {
  return {
    Cores: read('Cores'),
    MemoryBytes: read('MemoryBytes'),
    ReceivedBytesPerSecond: read('ReceivedBytesPerSecond'),
    SentBytesPerSecond: read('SentBytesPerSecond'),
  }
}

/**
 * The mean of each step; null where no node has a sample. `PeakMemoryBytes` adds up the highest sample of each service on each node, which
 * need not have been at the same moment of the step.
 */
export type UsageColumns = { readonly [K in keyof UsageValues | 'PeakMemoryBytes']: readonly (number | null)[] }

/** Step `i` begins at `StartMs + i * StepMs`. The last one is unfinished. */
export interface UsageSeries extends UsageColumns {
  readonly StartMs: number
  readonly StepMs: number
  /** averaged over the time that has samples */
  readonly Mean: UsageValues
  /** the most that a single task has used, which is what a limit applies to */
  readonly TaskPeakMemoryBytes: number
}

/** Sums over the running tasks. A limit is 0 if one of them has none. The limits of a node are its capacity. */
export interface UsageBounds {
  readonly Cores: number
  readonly MemoryBytes: number
}

export interface UsageRowJson extends UsageValues {
  /** for a stack, its name; empty for the services without a stack */
  readonly ID: string
  readonly Name: string
  readonly Tasks: number
  readonly Limits: UsageBounds
  readonly Reservations: UsageBounds
  /** for a service or a task: the limits of one task */
  readonly TaskLimits?: UsageBounds
  /** for a task: the name of its node */
  readonly Node?: string
  /** true for a removed service, of which only the history is left */
  readonly Removed?: boolean
  readonly Series?: UsageSeries
}

/** A file system with the data of the Docker Engine or of swarmd. */
export interface DiskJson {
  readonly Path: string
  readonly FreeBytes: number
  readonly SizeBytes: number
}

export interface MachineJson {
  /** as the scheduler counts it: includes tasks that are starting or restarting, and tasks that the caller may not see */
  readonly Reserved: UsageBounds
  /** the services that the caller sees, the largest first */
  readonly ReservedBy: readonly (UsageBounds & { readonly Name: string })[]
  /** empty if the node does not report its disks */
  readonly Disks: readonly DiskJson[]
}

export interface UsageJson {
  /** only with `by=node` and the filter `node` */
  readonly Machine?: MachineJson
  readonly Rows: readonly UsageRowJson[]
  /** the nodes whose tasks are missing from `Rows` */
  readonly Missing: readonly { readonly Node: string; readonly Reason: string }[]
}
