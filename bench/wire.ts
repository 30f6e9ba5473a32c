/** What the load generator asks of a protocol, be it HTTP/1 or gRPC. */

export interface Answer {
  readonly status: number
  readonly body: Buffer
}

/** The protocol of one connection. */
export interface Wire {
  send(request: Buffer): void
  /** Returns the answer if this chunk completes it, otherwise undefined. */
  push(chunk: Buffer): Answer | undefined
}
