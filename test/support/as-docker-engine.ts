// Serves a swarmd's API as a Docker Engine would: without the routes below /swarmd/.

import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { Test } from 'tap'

/** @returns the value for DOCKER_HOST */
export async function asDockerEngine(test: Pick<Test, 'teardown'>, socket: string): Promise<string> {
  const engine = createServer((asked, response) => {
    const { method, url: path = '', headers } = asked
    if (path.includes('/swarmd/')) return void response.writeHead(404).end('page not found')
    const passed = request({ socketPath: socket, method, path, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode!, { ...answer.headers, server: 'Docker/28.5.1 (linux)' })),
    )
    asked.pipe(passed)
  })
  await once(engine.listen(`${socket}.engine`), 'listening')
  test.teardown(() => void engine.close().closeAllConnections())
  return `unix://${socket}.engine`
}
