// One stream of `swarmctl ui`, read as the page reads it.

import { once } from 'node:events'
import { WebSocket } from 'ws'
import { SOCKET, type StreamEnd, type StreamStart } from '../../src/api/page/protocol.ts'

export interface PageStream {
  readonly socket: WebSocket
  /** the exit code is -1 if the socket closed without one */
  readonly ended: Promise<StreamEnd & { readonly output: string }>
  /** empty until the answer begins */
  readonly headers: StreamStart['headers']
  /** @returns all output so far, as soon as it matches */
  until(pattern: RegExp): Promise<string>
}

/** @param request is sent as JSON */
export async function openStream(address: string, request: unknown): Promise<PageStream> {
  const socket = new WebSocket(new URL(SOCKET.path, address), [SOCKET.protocol, address.split('/')[3] ?? ''])
  const headers = {}
  let output = ''
  let end: StreamEnd = { exitCode: -1 }
  socket.on('message', (data: Buffer, isBinary) => {
    const message = isBinary ? undefined : (JSON.parse(data.toString()) as StreamStart | StreamEnd)
    if (!message) output += data.toString()
    else if ('headers' in message) Object.assign(headers, message.headers)
    else end = message
  })
  await once(socket, 'open')
  socket.send(JSON.stringify(request))
  const ended = once(socket, 'close').then(() => ({ ...end, output }))
  const until = async (pattern: RegExp): Promise<string> => {
    while (!pattern.test(output)) {
      if (socket.readyState === WebSocket.CLOSED)
        throw new Error(`ended before ${pattern}: ${JSON.stringify(await ended)}`)
      await Promise.race([once(socket, 'message'), ended])
    }
    return output
  }
  return { socket, ended, headers, until }
}

export async function streamResult(address: string, request: unknown): PageStream['ended'] {
  return await (await openStream(address, request)).ended
}
