// Counts of a service's responses and errors. A proxy's node sends them to the leader on a node stream, one JSON line per second.

export interface AnswerQuery {
  readonly service: string
  /** requests before this wall time are not counted */
  readonly sinceMs: number
  /**
   * The wall time at which the release began. Requests before it are counted under the key `EARLIER` instead of their task's address,
   * because that task may be gone and its address given to another task.
   */
  readonly beganMs: number
}

export interface Answers {
  readonly requests: number
  /** requests that got a 5xx status */
  readonly errors: number
}

/** Counts of the requests since the previous line of the stream. The key is the `addressKey` of the task that answered, or `EARLIER`. */
export type AnswerCounts = Readonly<Record<string, Answers>>

export const EARLIER = 'earlier'
export const NO_ANSWERS: Answers = { requests: 0, errors: 0 }

export function sumOf(a: Answers, b: Answers): Answers {
  return { requests: a.requests + b.requests, errors: a.errors + b.errors }
}

/**
 * Identifies a task by the last three bytes of an IPv4 address. They are the same in the task's ingress address and in its
 * `backendAddress`. A port or prefix length is ignored.
 */
export function addressKey(address: string): string | undefined {
  return /^\d{1,3}\.(\d{1,3}\.\d{1,3}\.\d{1,3})\b/.exec(address)?.[1]
}
