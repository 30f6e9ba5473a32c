// The interface for sending a request to a channel's receiver. The daemon uses HTTP; the simulator has its own receiver.

export interface ChannelRequest {
  readonly method: 'GET' | 'POST'
  /** the receiver's URL without its credentials, which are in the headers */
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

export type SendResult =
  | { readonly kind: 'delivered' }
  /** `error` is stored, logged and shown, so it must not contain the address. `retryAfterMs` is 0 unless the receiver has named a time. */
  | { readonly kind: 'failed'; readonly error: string; readonly retryAfterMs: number }

/** Sends the request. The promise never rejects, and resolves within a time limit or when the signal aborts. */
export type Sender = (request: ChannelRequest, signal: AbortSignal) => Promise<SendResult>
