// Reading and holding the log of a container must neither hang nor disturb the engine.

import { once } from 'node:events'
import { appendFileSync, watch } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { silentLog } from '../../src/lib/log.ts'
import { containerLogs } from '../../src/worker/docker/container-logs.ts'
import { EngineClient } from '../../src/worker/docker/engine-client.ts'
import { LogLinks } from '../../src/worker/docker/log-links.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { VirtualClock } from '../sim/virtual-clock.ts'

const { signal } = new AbortController()

/** @param answer to every request; undefined: the engine hangs */
async function engineOf(t: Test, answer: object | undefined): Promise<EngineClient> {
  const server = createServer((_, response) => {
    if (answer) response.setHeader('Content-Type', 'application/json').end(JSON.stringify(answer))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  return new EngineClient(`tcp://127.0.0.1:${(server.address() as { port: number }).port}`)
}

t.test('the link to a log does not look like a rotation to those who watch the file', async (t) => {
  const dir = t.testdir({ 'json.log': '' })
  const LogPath = join(dir, 'json.log')
  const engine = await engineOf(t, { ApiVersion: '1.41', LogPath, HostConfig: { LogConfig: { Type: 'json-file' } } })
  const links = new LogLinks({ engine, folder: join(dir, 'links'), log: silentLog })
  const events = new Set<string>()
  const watcher = watch(LogPath, (event) => events.add(event))
  t.teardown(() => watcher.close())
  const origin = { taskId: 't', serviceId: 's', serviceName: 'web', slot: 1 }
  await links.hold({ containerId: 'c' } as ObservedContainer, origin, signal)
  appendFileSync(LogPath, 'line')
  await once(watcher, 'change')
  t.same(await links.held(), [origin])
  t.same([...events], ['change'])
})

t.test('a log whose engine hangs ends with an error', async (t) => {
  const clock = new VirtualClock()
  const options = { follow: false, tail: undefined, since: '', until: '', stdout: true, stderr: true }
  const log = containerLogs({ engine: await engineOf(t, undefined), clock }, 'c', options, signal)
  const refused = t.rejects(log[Symbol.asyncIterator]().next(), /does not answer/)
  await clock.advance(10_000)
  await refused
})
