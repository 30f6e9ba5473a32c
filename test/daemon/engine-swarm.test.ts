// An engine with a Swarm mode of its own beside swarmd. The engine here answers as dockerd does.

import { createServer } from 'node:http'
import t from 'tap'
import { ask } from '../support/api-client.ts'
import { ApiCluster } from '../support/api-cluster.ts'
import { listen } from '../support/listen.ts'
import { serveApi } from '../support/served-api.ts'

/** The answer of dockerd 28 to `docker volume create --type block` outside of a Swarm. */
const ADVICE =
  'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.'

const engine = createServer((request, response) => {
  const url = request.url ?? ''
  if (url.includes('/volumes/create')) {
    response.writeHead(503, { 'content-type': 'application/json' }).end(`${JSON.stringify({ message: ADVICE })}\n`)
  } else response.end(JSON.stringify({ ApiVersion: '1.41', Swarm: { LocalNodeState: 'active' } }))
})

t.test('/info contains a warning, and clients do not see the engine’s advice to create a Swarm', async (t) => {
  const cluster = await ApiCluster.inSwarm()
  const { socket } = await serveApi(t, { cluster, enginePath: await listen(t, engine) })
  const { json } = await ask(socket, 'GET', '/info')
  t.match(json, { Warnings: [/part of a swarm of its own \(active\).*deletes its services/] })
  const { status, message } = await ask(socket, 'POST', '/volumes/create', { body: { ClusterVolumeSpec: {} } })
  t.equal(status, 503)
  t.match(message, /^The Docker Engine can do this only in its own Swarm mode/)
  t.notMatch(message, /docker swarm/)
})
