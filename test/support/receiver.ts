// An HTTP server in place of the receiver of a channel. It records the requests, and answers as the test says.

import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { Test } from 'tap'

export interface Received {
  readonly method: string
  readonly url: string
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

export interface Receiver {
  /** `127.0.0.1:port` */
  readonly host: string
  readonly requests: readonly Received[]
  answer: (response: ServerResponse) => void
}

export async function startReceiver(t: Pick<Test, 'teardown'>): Promise<Receiver> {
  const requests: Received[] = []
  const server = createServer((request, response) => {
    const { method = '', url = '', headers } = request
    void text(request).then((body) => {
      requests.push({ method, url, headers, body })
      receiver.answer(response)
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const receiver: Receiver = {
    host: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    answer: (response) => response.end('ok'),
  }
  return receiver
}
