// The answer of `GET /swarmd/stats`. Parameters: `by` (a UsageGroup), the filters `service` (may be repeated), `stack` and `node`, and
// `since` (a duration of up to 24h), which adds `Series` to each row.

export const USAGE_GROUPS = ['service', 'stack', 'task', 'node'] as const
export type UsageGroup = (typeof USAGE_GROUPS)[number]

export interface UsageValues {
  /** CPU use, where 1 means one fully busy core */
  readonly Cores: number
  /** memory use without the page cache that the kernel can drop, as in `docker stats` */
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
 * For each value, its mean in each time step; null where no node has a sample. `PeakMemoryBytes` is not a mean, but the sum of the highest
 * samples of each service on each node. These samples may be from different moments of the step.
 */
export type UsageColumns = { readonly [K in keyof UsageValues | 'PeakMemoryBytes']: readonly (number | null)[] }

/** Step `i` begins at `StartMs + i * StepMs`. The last one is unfinished. */
export interface UsageSeries extends UsageColumns {
  readonly StartMs: number
  readonly StepMs: number
  /** each value's mean over the time that has samples */
  readonly Mean: UsageValues
  /** the most memory that any single task has used; a memory limit applies per task, so this is the value to compare with it */
  readonly TaskPeakMemoryBytes: number
}

/** Limits or reservations, summed over the running tasks. A limit is 0 if any of the tasks has none. A node's limits are its capacity. */
export interface UsageBounds {
  readonly Cores: number
  readonly MemoryBytes: number
}

export interface UsageRowJson extends UsageValues {
  /** the id of the service, task or node, or the name of the stack; empty in the row for the services without a stack */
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
  /** The node's reserved resources as the scheduler counts them, including tasks that are starting or that the caller may not see. */
  readonly Reserved: UsageBounds
  /** the reservations of each service that the caller may see, the largest first */
  readonly ReservedBy: readonly (UsageBounds & { readonly Name: string })[]
  /** the node's disks; empty if the node does not report them */
  readonly Disks: readonly DiskJson[]
}

export interface UsageJson {
  /** the node's reservations and disks; only with `by=node` and the filter `node` */
  readonly Machine?: MachineJson
  readonly Rows: readonly UsageRowJson[]
  /** the nodes whose tasks are missing from `Rows` */
  readonly Missing: readonly { readonly Node: string; readonly Reason: string }[]
}
