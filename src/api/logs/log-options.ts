// Which lines of a log a reader asks for.

export interface LogOptions {
  readonly follow: boolean
  /** number of last lines; undefined: all */
  readonly tail: number | undefined
  /** `since` and `until` are Unix times as text, such as `1700000000.123`; '' means no limit */
  readonly since: string
  readonly until: string
  readonly stdout: boolean
  readonly stderr: boolean
  /**
   * Whether each line contains the log driver's details, as for `docker logs --details`. The stream then begins with
   * DETAILS_FRAME.
   */
  readonly details?: boolean
  /** Only lines that match are sent, and `tail` counts these. */
  readonly grep?: Grep
}

export interface Grep {
  /** a regular expression in RE2's syntax */
  readonly pattern: string
  readonly ignoreCase: boolean
}
