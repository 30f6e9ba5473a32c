// An engine with a Swarm mode of its own beside swarmd. The engine here answers as dockerd does.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { ApiServer } from '../../src/daemon/api/api-server.ts'
import { Engine } from '../../src/daemon/engine/engine.ts'
import { EngineSwarmWatch } from '../../src/daemon/engine-swarm-watch.ts'
import { type Log, silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ask } from '../support/api-client.ts'
import { ApiCluster } from '../support/api-cluster.ts'

const folder = mkdtempSync(join(tmpdir(), 'engine-swarm-'))
const address = { kind: 'unix', path: join(folder, 'engine.sock') } as const
const clock = new SystemClock()
/** The answer of dockerd 28 to `docker volume create --type block` outside of a Swarm. */
const ADVICE =
  'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.'

let state = 'inactive'
let streams = 0
const listeners = new Set<ServerResponse>()
const engine = createServer((request, response) => {
  const url = request.url ?? ''
  if (url.includes('/events')) {
    response.writeHead(200).flushHeaders()
    streams++
    listeners.add(response)
    response.on('close', () => listeners.delete(response))
  } else if (url.includes('/volumes/create')) {
    response.writeHead(503, { 'content-type': 'application/json' }).end(`${JSON.stringify({ message: ADVICE })}\n`)
  } else response.end(JSON.stringify({ ApiVersion: '1.41', Swarm: { LocalNodeState: state } }))
})
engine.listen(address.path)
await once(engine, 'listening')
t.teardown(() => {
  engine.closeAllConnections()
  engine.close()
  rmSync(folder, { recursive: true })
})

t.test('an engine that enters a Swarm of its own is logged once, and again when it has left', async (t) => {
  const told: string[] = []
  let heard = () => {}
  const tell = (_fields: object, message: string) => {
    told.push(message)
    heard()
  }
  const log: Log = { ...silentLog, error: tell, info: tell }
  const end = new AbortController()
  const watcher = new EngineSwarmWatch({ engine: new Engine(address, clock), isMember: () => true, clock, log })
  watcher.observe({}) // an event makes it ask nevertheless
  const watch = watcher.run(end.signal)
  const changed = async (next: string) => {
    while (listeners.size === 0) await new Promise((resolve) => setTimeout(resolve, 5))
    state = next
    const answer = new Promise<void>((resolve) => {
      heard = resolve
    })
    for (const listener of listeners) listener.write('{}\n')
    await answer
  }
  await changed('active')
  await changed('inactive')
  end.abort()
  await watch
  t.match(told, [/^the Docker Engine has a swarm of its own/, /^the Docker Engine has left/])
  t.equal(told.length, 2)
  t.equal(streams, 1, 'one stream of events serves all rounds')
})

t.test('the engine is asked only when nobody else brings its answers', async (t) => {
  const clock = new VirtualClock()
  const told: string[] = []
  const log: Log = { ...silentLog, error: (_fields, message) => told.push(message) }
  const asked = new Engine(address, clock)
  const questions = t.captureFn(() => Promise.resolve({}))
  const docker = asked.docker.bind(asked)
  asked.docker = (...args) => Object.assign(docker(...args), { info: questions })
  const watcher = new EngineSwarmWatch({ engine: asked, isMember: () => true, clock, log })
  const end = new AbortController()
  watcher.observe({ Swarm: { LocalNodeState: 'inactive' } })
  const watch = watcher.run(end.signal)
  for (let round = 0; round < 5; round++) {
    await clock.advance(10_500)
    watcher.observe({ Swarm: { LocalNodeState: 'active' } })
  }
  t.same(questions.calls, [])
  t.same(told, ['the Docker Engine has a swarm of its own: swarmd will not start again beside it'])
  await clock.advance(30_000)
  t.not(questions.calls.length, 0)
  end.abort()
  await watch
})

t.test('the events are followed again after the engine has ended their stream', async (t) => {
  const clock = new VirtualClock()
  const end = new AbortController()
  const options = { engine: new Engine(address, clock), isMember: () => false, clock, log: silentLog }
  const watch = new EngineSwarmWatch(options).run(end.signal)
  for (const how of ['end', 'destroy', 'end'] as const) {
    const before = streams
    while (streams === before) await clock.advance(10_000)
    t.equal(streams, before + 1)
    for (const listener of listeners) listener[how]()
  }
  end.abort()
  await watch
})

t.test('/info contains a warning, and clients do not see the engine’s advice to create a Swarm', async (t) => {
  const cluster = await ApiCluster.inSwarm()
  const { random } = cluster
  const server = new ApiServer({ cluster, engine: address, clock, random, log: silentLog, version: '1' })
  const socket = join(folder, 'swarmd.sock')
  await server.listen({ kind: 'unix', path: socket })
  t.teardown(() => server.close())
  state = 'active'
  const { json } = await ask(socket, 'GET', '/info')
  t.match(json, { Warnings: [/part of a swarm of its own \(active\).*deletes its services/] })
  const { status, message } = await ask(socket, 'POST', '/volumes/create', { body: { ClusterVolumeSpec: {} } })
  t.equal(status, 503)
  t.match(message, /^The Docker Engine can do this only in its own Swarm mode/)
  t.notMatch(message, /docker swarm/)
})
