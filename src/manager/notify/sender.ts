// The interface for sending a request to a channel's receiver. The daemon uses HTTP; the simulator has its own receiver.

export interface ChannelRequest {
  readonly method: 'GET' | 'POST'
  /** without credentials, which are in the headers */
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

export type SendResult =
  | { readonly kind: 'delivered' }
  /** `error` is stored, logged and shown, so it must not contain the address. `retryAfterMs` is 0 unless the receiver has named a time. */
  | { readonly kind: 'failed'; readonly error: string; readonly retryAfterMs: number }

/** Never rejects, and ends within a time limit or when the signal aborts. */
export type Sender = (request: ChannelRequest, signal: AbortSignal) => Promise<SendResult>
