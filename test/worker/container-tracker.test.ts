// What the tracker makes of an engine's events. The engine is scripted, because a real one behaves so only now and then, under load.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { TASK_ID_LABEL } from '../../src/worker/docker/container-body.ts'
import { ContainerTracker } from '../../src/worker/docker/container-tracker.ts'
import { EngineClient } from '../../src/worker/docker/engine-client.ts'
import { EngineExits } from '../../src/worker/docker/engine-exits.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'

const Labels = { [TASK_ID_LABEL]: 'task' }
const KILLED = {
  Id: 'killed',
  State: { Status: 'exited', Pid: 0, ExitCode: 137, Error: '', OOMKilled: false },
  Config: { Labels, Tty: false },
  HostConfig: { Memory: 2 ** 23 },
  NetworkSettings: {},
}

t.test('a kill for memory that the engine tells only in an event is the cause', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'swc-tracker-'))
  t.teardown(() => rmSync(directory, { recursive: true }))
  const socket = join(directory, 'engine.sock')
  const events = ['oom', 'die'].map((Action) => ({ Action, Actor: { ID: KILLED.Id, Attributes: Labels } }))
  const server = createServer(({ url = '' }, response) => {
    response.setHeader('Api-Version', '1.41')
    if (url.includes('/events')) response.write(events.map((event) => `${JSON.stringify(event)}\n`).join(''))
    else if (/\/(containers\/json|networks)/.test(url)) response.end('[]')
    else response.end(JSON.stringify(url.includes('/containers/killed/') ? KILLED : { ApiVersion: '1.41' }))
  })
  await once(server.listen(socket), 'listening')
  const clock = new SystemClock()
  const engine = new EngineClient(socket)
  const tracker = new ContainerTracker({
    engine,
    exits: new EngineExits(socket, clock, async () => []),
    nodeId: 'node',
    clock,
  })
  const stop = new AbortController()
  const changes: ObservedContainer[] = []
  const onChange = (container: ObservedContainer): void => {
    if (changes.push(container) === events.length) stop.abort()
  }
  const onLost = (error: unknown): void => {
    t.error(error)
    stop.abort()
  }
  await tracker.watch({ onChange, onLost, onList: () => {}, onGone: () => {} }, stop.signal)
  server.closeAllConnections()
  server.close()
  t.match(changes.at(-1), { state: 'exited', exitCode: 137, outOfMemory: { LimitBytes: 2 ** 23 } })
})
