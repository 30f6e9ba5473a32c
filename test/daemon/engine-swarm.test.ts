// An engine with a Swarm mode of its own beside swarmd. The engine here answers as dockerd does.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { ApiServer } from '../../src/daemon/api/api-server.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { ask } from '../support/api-client.ts'
import { ApiCluster } from '../support/api-cluster.ts'

const folder = mkdtempSync(join(tmpdir(), 'engine-swarm-'))
const address = { kind: 'unix', path: join(folder, 'engine.sock') } as const
const clock = new SystemClock()
/** The answer of dockerd 28 to `docker volume create --type block` outside of a Swarm. */
const ADVICE =
  'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.'

let state = 'inactive'
const engine = createServer((request, response) => {
  const url = request.url ?? ''
  if (url.includes('/volumes/create')) {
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
