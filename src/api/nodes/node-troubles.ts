// What a node reports in its description about failing routes and low memory. The node applies the thresholds, so reports change rarely.

/** A route whose requests keep getting 5xx, or no answer, at the node's proxy. */
export interface FailingRoute {
  /** the URL of the route, as the access log shows it */
  readonly Route: string
  readonly Service: string
  /** status of the last failed request; CLIENT_LEFT if it got no response */
  readonly Status: number
  /** percentage of recent requests that failed; approximate, because the node reports it again only after a large change */
  readonly Percent: number
  /** when the route began to fail (RFC 3339) */
  readonly Since: string
}

export interface MemoryShortage {
  /** when the shortage began (RFC 3339) */
  readonly Since: string
  /** whether the kernel has killed a process; if false, programs only spend their time waiting for memory */
  readonly HasKilled: boolean
}

/** How long a node counts as out of memory after the last OOM kill. */
export const MEMORY_KILL_NOTICE_MS: number = 10 * 60_000

/** A running container of Docker Compose that writes to the data of the service which has replaced it. */
export interface ComposeWriter {
  readonly Container: string
  readonly Service: string
  /** the name of a volume, or a path of the node */
  readonly Data: string
}
