// The protocol between the web UI's page and the `swarmctl ui` server.
//
// The page's address is `/TOKEN/`, and all its requests are relative to it, such as `api/swarmd/status`. A cookie is unsafe: browsers
// send it to every port of the host. Streams use one WebSocket each, because a browser opens only six HTTP connections to a server.

import type { PageAction } from './actions.ts'

/** Where the page opens its WebSockets. It must request two subprotocols: `protocol`, and the token from the page's address. */
export const SOCKET = { path: '/socket', protocol: 'swarmctl-page' } as const

/** The page's first message on a WebSocket. */
export type PageRequest =
  /** streams the response body of a GET request to the API */
  | { readonly kind: 'get'; readonly path: string }
  /** streams the output of the action's command; the command goes on after the socket has closed, unless it only reads */
  | { readonly kind: 'act'; readonly act: PageAction }
  /** removes an entry of `GET failures` */
  | { readonly kind: 'dismiss'; readonly id: number }
  /** a shell in a task; the page's binary messages are its input */
  | { readonly kind: 'terminal'; readonly taskId: string; readonly size: TerminalSize }

/** In a terminal, the page also sends this as a text message when the size changes. */
export interface TerminalSize {
  readonly columns: number
  readonly rows: number
}

/** The first message of a `get` stream, as text. */
export interface StreamStart {
  /** the response headers that begin with `x-swarmd-` */
  readonly headers: Readonly<Record<string, string>>
}

/** The last message of a stream, as text. The data before it arrives in binary messages. */
export interface StreamEnd {
  /** 0 after a complete answer; otherwise the exit code of the command or shell */
  readonly exitCode: number
  /** why the stream could not start or continue */
  readonly error?: string
}

/** An action that has not succeeded, and whose dialog was closed by then. `GET failures` lists them, the oldest first. */
export interface UnseenFailure {
  readonly id: number
  /** with an empty `file` */
  readonly action: PageAction
  readonly endedAt: string
  /** `swarmctl ui` has interrupted the command, so the result is unknown. */
  readonly isInterrupted: boolean
  /** the end of the command's output, or why it could not start */
  readonly output: string
}

/** The answer of `GET session`. */
export interface PageSession {
  /** the context or address that `swarmctl ui` talks to */
  readonly connection: string
  /** the global flags that a command needs to reach the same cluster as the same user */
  readonly flags: readonly string[]
  readonly version: string
}
