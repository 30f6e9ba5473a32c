// How a request reaches the receiver of a channel. The daemon speaks HTTP; the simulator has a receiver of its own.

export interface ChannelRequest {
  readonly method: 'GET' | 'POST'
  /** without credentials, which are in the headers */
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

export type SendResult =
  | { readonly kind: 'delivered' }
  /** `error` is stored, logged and shown, so it has no part of the address. `retryAfterMs` is 0 unless the receiver has named a time. */
  | { readonly kind: 'failed'; readonly error: string; readonly retryAfterMs: number }

/** Never rejects, and ends within a time limit or when the signal aborts. */
export type Sender = (request: ChannelRequest, signal: AbortSignal) => Promise<SendResult>
