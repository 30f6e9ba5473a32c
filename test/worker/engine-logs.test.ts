// Reading and holding the log of a container must neither hang nor disturb the engine.

import { once } from 'node:events'
import { appendFileSync, watch } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import { LogSearch } from '../../src/api/logs/log-search.ts'
import { silentLog } from '../../src/lib/log.ts'
import { containerLogs } from '../../src/worker/docker/container-logs.ts'
import { EngineClient } from '../../src/worker/docker/engine-client.ts'
import { LogLinks } from '../../src/worker/docker/log-links.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { streamSource } from '../../src/worker/streams/stream-server.ts'
import { containerOf } from '../sim/machine/simulated-logs.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const { signal } = new AbortController()
const options = { follow: false, tail: undefined, since: '', until: '', stdout: true, stderr: true }
const never = () => new Promise<never>(() => {})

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
  await links.retain({ containerId: 'c' } as ObservedContainer, origin, signal)
  appendFileSync(LogPath, 'line')
  await once(watcher, 'change')
  t.same(await links.retained(), [origin])
  t.same([...events], ['change'])
})

t.test('a log whose engine hangs ends with an error', async (t) => {
  const clock = new VirtualClock()
  const log = containerLogs({ engine: await engineOf(t, undefined), clock }, 'c', options, signal)
  const refused = t.rejects(log[Symbol.asyncIterator]().next(), /does not answer/)
  await clock.advance(10_000)
  await refused
})

t.test('the time limit covers the opening of a log, but not its reading', async (t) => {
  const clock = new VirtualClock()
  const firstChunk = (logs: EngineClient['logs']) => {
    const docker = () => ({ getContainer: () => ({ inspect: async () => ({ Config: {} }) }) })
    const engine = Object.assign(new EngineClient('unused'), { docker, logs })
    return containerLogs({ engine, clock }, 'c', options, signal)[Symbol.asyncIterator]().next()
  }
  const body = new PassThrough()
  const slow = firstChunk(async () => body)
  const refused = t.rejects(firstChunk(never), /does not answer/)
  await clock.advance(600_000)
  await refused
  body.end('late')
  t.equal(String((await slow).value), 'late')
})

t.test('an access log whose engine hangs ends with an error', async (t) => {
  const clock = new VirtualClock()
  const node = {
    executor: { logs: async function* () {}, accessLogFolder: never },
    tasks: { container: () => containerOf('t', 'running'), isUnseen: () => false, waitForContainer: never },
    search: new LogSearch(clock),
    dataPlane: undefined,
    proxies: undefined,
    clock,
  }
  const query = { host: '', service: '', statuses: [], sinceMs: 0, tail: undefined, follow: false }
  const log = streamSource(node, { kind: 'access-log', taskId: 't', query }, signal)
  const refused = t.rejects(log[Symbol.asyncIterator]().next(), /does not answer/)
  await clock.advance(10_000)
  await refused
})
