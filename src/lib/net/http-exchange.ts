// Sends an HTTP request and waits for the response. The caller opens the request, because it knows the transport: socket, TLS or tunnel.

import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http'

export interface HttpAnswer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

/**
 * Sends the request, and resolves when the response headers arrive. The caller must read or destroy the response's body.
 * @throws Node's errors
 */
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

/**
 * Reads the whole body. If it has more than `maxBytes`, destroys the message and returns undefined.
 * @throws Node's errors
 */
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
