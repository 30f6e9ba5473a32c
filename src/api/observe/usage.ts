// The answer of `GET /swarmd/stats`. Parameters: `by` (a UsageGroup), the filters `service`, `stack` and `node`, and `since` (a duration of
// up to 24h), which adds `Series` to each row.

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

/** Value `i` is the mean of the step that begins at `StartMs + i * StepMs`; null where no node has a sample. */
export type UsageSeries = { readonly [K in keyof UsageValues]: readonly (number | null)[] } & {
  readonly StartMs: number
  readonly StepMs: number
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
  readonly Series?: UsageSeries
}

export interface UsageJson {
  readonly Rows: readonly UsageRowJson[]
  /** the nodes whose tasks the rows lack */
  readonly Missing: readonly { readonly Node: string; readonly Reason: string }[]
}
