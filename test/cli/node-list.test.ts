// `swarmctl node ls` in a cluster with different versions of swarmd, and with a disk that is nearly full.

import t from 'tap'
import { ask } from '../support/api-client.ts'
import { aNode } from '../support/objects.ts'
import { serveApi } from '../support/served-api.ts'
import { swarmctl } from './compose-run.ts'

t.test('node ls shows the version of swarmd if a node reports one', async (t) => {
  const { folder, socket, cluster } = await serveApi(t)
  const list = async (...flags: readonly string[]) => {
    const environment = { HOME: folder, DOCKER_HOST: `unix://${socket}` }
    return (await swarmctl(['node', 'ls', ...flags], environment)).stdout
  }
  await ask(socket, 'POST', '/swarm/init', { body: { ListenAddr: '127.0.0.1:2377' } })
  t.match(await list(), /MANAGER STATUS +ENGINE VERSION\n.* 20\.10\.24\n$/, 'as docker prints it')
  const Engine = { EngineVersion: '28.2.2' }
  cluster.apply([
    { kind: 'create', object: aNode('w1', { description: { Hostname: 'w1', Engine, SwarmdVersion: '0.9.0' } }) },
    { kind: 'create', object: aNode('w2', { description: { Hostname: 'w2', Engine } }) },
  ])
  t.match(await list(), /ENGINE VERSION +SWARMD VERSION\n.* 20\.10\.24 *\n.* 28\.2\.2 +0\.9\.0\n.* 28\.2\.2 *\n$/)
  t.notMatch(await list('--format', 'json'), 'SwarmdVersion', 'as docker prints it')
  t.match(await list('-q'), /^\S+\nw1\nw2\n$/)
  t.equal(await list('--format', '{{.Hostname}} {{.SwarmdVersion}}'), 'manager-1 \nw1 0.9.0\nw2 \n')
})

t.test('node ls shows disk pressure in a last column, and keeps the status; info warns', async (t) => {
  const { folder, socket, cluster } = await serveApi(t)
  const run = (...args: readonly string[]) => swarmctl(args, { HOME: folder, DOCKER_HOST: `unix://${socket}` })
  const list = async (...flags: readonly string[]) => (await run('node', 'ls', ...flags)).stdout
  await ask(socket, 'POST', '/swarm/init', { body: { ListenAddr: '127.0.0.1:2377' } })
  const DiskPressure = [{ Path: '/data', FreeBytes: 2 ** 30, SizeBytes: 50 * 2 ** 30 }]
  const gone = aNode('w2', { description: { Hostname: 'w2', DiskPressure } })
  cluster.apply([{ kind: 'create', object: { ...gone, status: { ...gone.status, state: 'down' } } }])
  t.notMatch(await list(), 'DISK PRESSURE', 'the last report of a node that is down does not count')
  cluster.apply([{ kind: 'create', object: aNode('w1', { description: { Hostname: 'w1', DiskPressure } }) }])
  t.match(await list(), /ENGINE VERSION +DISK PRESSURE\n.*\nw1 .* Ready .* 1 GiB \(2 %\) left on \/data\n/)
  t.equal(await list('--format', '{{.Status}}|{{.DiskPressure}}'), 'Ready|\nReady|1 GiB (2 %) left on /data\nDown|\n')
  t.notMatch(await list('--format', 'json'), 'DiskPressure', 'as docker prints it')
  const warning = (who: string) =>
    `WARNING: ${who} takes no new replicas because of disk pressure: 1 GiB (2 %) left on /data\n`
  t.match((await run('info')).stderr, warning('node w1'))
  cluster.pressure = DiskPressure
  cluster.current = { kind: 'worker', nodeId: 'w1', nodeAddress: '127.0.0.1', managers: [] }
  t.match((await run('info')).stderr, warning('this node'))
})
