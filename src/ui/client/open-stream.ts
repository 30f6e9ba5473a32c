// Opens a stream of `swarmctl ui`: a followed request, an action or a terminal.

import {
  type PageRequest,
  SOCKET,
  type StreamEnd,
  type StreamStart,
  type TerminalSize,
} from '../../api/page/protocol.ts'
import { ENDED } from './use-json.ts'

export interface StreamOptions {
  readonly onStart?: (start: StreamStart) => void
  /** an unused one from `openSocket` */
  readonly socket?: WebSocket | undefined
}

export interface Stream {
  /** Resolves when the stream has ended, or as soon as the signal aborts. It never rejects. */
  readonly ended: Promise<StreamEnd>
  /** sends input or a new size to a terminal; does nothing while the stream is not open */
  send(message: Uint8Array<ArrayBuffer> | TerminalSize): void
}

export function openSocket(): WebSocket {
  const token = location.pathname.split('/')[1] ?? ''
  return new WebSocket(`ws://${location.host}${SOCKET.path}`, [SOCKET.protocol, token])
}

/** The request of an action is sent even if the signal aborts before the socket is open. */
export function openStream(
  request: PageRequest,
  onData: (data: Uint8Array) => void,
  signal: AbortSignal,
  { onStart, socket = openSocket() }: StreamOptions = {},
): Stream {
  socket.binaryType = 'arraybuffer'
  let end: StreamEnd = { exitCode: 1, error: ENDED }
  socket.onopen = () => {
    socket.send(JSON.stringify(request))
    if (signal.aborted) socket.close()
  }
  if (socket.readyState === WebSocket.OPEN) socket.send(JSON.stringify(request))
  socket.onmessage = ({ data }: MessageEvent<string | ArrayBuffer>) => {
    if (signal.aborted) return
    if (typeof data !== 'string') return onData(new Uint8Array(data))
    const message = JSON.parse(data) as StreamStart | StreamEnd
    if ('headers' in message) onStart?.(message)
    else end = message
  }
  const ended = new Promise<StreamEnd>((resolve) => {
    // Does not wait for the `close` event, which needs an answer from the other side, and that side may be frozen.
    const finish = (): void => {
      signal.removeEventListener('abort', finish)
      if (request.kind !== 'act' || socket.readyState !== WebSocket.CONNECTING) socket.close()
      resolve(end)
    }
    socket.onclose = finish
    signal.addEventListener('abort', finish)
  })
  return {
    ended,
    send(message) {
      if (socket.readyState !== WebSocket.OPEN) return
      socket.send(message instanceof Uint8Array ? message : JSON.stringify(message))
    },
  }
}

/** A receiver of chunks that gives whole lines to `onLines`. */
export function byLines(onLines: (lines: readonly string[]) => void): (data: Uint8Array) => void {
  const decoder = new TextDecoder()
  let rest = ''
  return (data) => {
    const lines = (rest + decoder.decode(data, { stream: true })).split('\n')
    rest = lines.pop() ?? ''
    if (lines.length > 0) onLines(lines)
  }
}
