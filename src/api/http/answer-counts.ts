// Counts of a service's responses and errors. A proxy's node sends them to the leader on a node stream, one JSON line per second.

export interface AnswerQuery {
  readonly service: string
  /** wall time; earlier requests do not count */
  readonly sinceMs: number
  /** wall time; earlier requests count as `EARLIER`, because their tasks may be gone and their addresses given to others */
  readonly beganMs: number
}

export interface Answers {
  readonly requests: number
  /** requests that got a 5xx status */
  readonly errors: number
}

/** The requests since the last line, by `addressKey` of their task, or `EARLIER`. */
export type AnswerCounts = Readonly<Record<string, Answers>>

export const EARLIER = 'earlier'
export const NO_ANSWERS: Answers = { requests: 0, errors: 0 }

export function sumOf(a: Answers, b: Answers): Answers {
  return { requests: a.requests + b.requests, errors: a.errors + b.errors }
}

/** The last three bytes, which a task's ingress address and its `backendAddress` share. A port or prefix length is ignored. */
export function addressKey(address: string): string | undefined {
  return /^\d{1,3}\.(\d{1,3}\.\d{1,3}\.\d{1,3})\b/.exec(address)?.[1]
}
