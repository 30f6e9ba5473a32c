// What a node reports in its description about failing routes and its memory. The node decides, so a report changes rarely.

/** A route whose requests keep getting 5xx, or no answer, at the node's proxy. */
export interface FailingRoute {
  /** as in the access log */
  readonly Route: string
  readonly Service: string
  /** of the last such answer; CLIENT_LEFT if there is none */
  readonly Status: number
  /** of the recent requests; approximate, because the node reports it again only after a large change */
  readonly Percent: number
  /** RFC 3339 */
  readonly Since: string
}

export interface MemoryShortage {
  /** RFC 3339 */
  readonly Since: string
  /** false: nothing was killed yet, but programs spend their time waiting for memory */
  readonly HasKilled: boolean
}

/** How long a node counts as out of memory after the kernel's last kill. */
export const MEMORY_KILL_NOTICE_MS: number = 10 * 60_000
