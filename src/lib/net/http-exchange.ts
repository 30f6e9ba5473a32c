// Sends an HTTP request and waits for its answer. The caller opens the request, because it knows the way: a socket, TLS or a tunnel.

import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http'

export interface HttpAnswer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

/** Resolves with the head of the answer; the caller reads or destroys the rest. @throws Node's errors */
export function responseTo(request: ClientRequest, body?: string): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request
      .on('response', resolve)
      .on('error', reject)
      .on('close', () => reject(new Error('closed without an answer')))
      .end(body)
  })
}

/** @throws {Error} if the body has more than `maxBytes`; Node's errors, also if the connection breaks within the body */
export async function readAnswer(response: IncomingMessage, maxBytes: number): Promise<HttpAnswer> {
  const body = await bodyWithin(response, maxBytes)
  if (!body) throw new Error(`the answer is larger than ${maxBytes} bytes`)
  return { status: response.statusCode ?? 0, headers: response.headers, body: body.toString('utf8') }
}

/** undefined if the body has more than `maxBytes`; the message is then destroyed. @throws Node's errors */
export async function bodyWithin(message: IncomingMessage, maxBytes: number): Promise<Buffer | undefined> {
  const chunks: Buffer[] = []
  let sizeBytes = 0
  for await (const chunk of message as AsyncIterable<Buffer>) {
    sizeBytes += chunk.length
    if (sizeBytes > maxBytes) return undefined
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}
