// What the page and `swarmctl ui` say to each other.
//
// The page's address is `/TOKEN/`, and all its requests are relative to it, such as `api/swarmd/status`. A cookie would not do: browsers
// send it to every port of the host. Streams use one WebSocket each, because a browser opens only six HTTP connections to a server.

import type { PageAction } from './actions.ts'

/** The WebSocket's subprotocols are this one and the token. */
export const SOCKET = { path: '/socket', protocol: 'swarmctl-page' } as const

/** The page's first message on a WebSocket. */
export type PageRequest =
  /** the body of a GET request of the API */
  | { readonly kind: 'get'; readonly path: string }
  /** the output of the action's command; closing the socket ends only the wait, as Ctrl-C would */
  | { readonly kind: 'act'; readonly act: PageAction }
  /** a shell in a task; the page's binary messages are its input */
  | { readonly kind: 'terminal'; readonly taskId: string; readonly size: TerminalSize }

/** also the page's later text messages in a terminal */
export interface TerminalSize {
  readonly columns: number
  readonly rows: number
}

/** The first message of a `get` stream, as text. */
export interface StreamStart {
  /** those of the answer that begin with `x-swarmd-` */
  readonly headers: Readonly<Record<string, string>>
}

/** Data arrives in binary messages. The last message is this text. */
export interface StreamEnd {
  /** 0 after a complete answer; otherwise the exit code of the command or shell */
  readonly exitCode: number
  /** why the stream could not begin or go on */
  readonly error?: string
}

/** The answer of `GET session`. */
export interface PageSession {
  /** the context or address that `swarmctl ui` talks to */
  readonly connection: string
  /** the global flags that a command needs to reach the same cluster as the same user */
  readonly flags: readonly string[]
  readonly version: string
}
