// What swarmctl does with a daemon that lacks what it relies on: a swarmd or a cluster from before 0.9.0, or a Docker Engine.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import { asDockerEngine } from '../support/as-docker-engine.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import { swarmctl } from './compose-run.ts'

const FILE = 'services: {web: {image: x}}'
const DEPLOY = 'stack deploy -d --resolve-image=never -c - shop'
const ANSWERS: Readonly<Record<string, object>> = {
  '/info': { Swarm: { ControlAvailable: true } },
  '/services/web': { ID: 'web', Spec: { Name: 'web', Mode: { Replicated: {} }, TaskTemplate: { ContainerSpec: {} } } },
  '/swarmd/stacks/shop/plan': { FeatureLevel: OLDEST_LEVEL - 1 },
}

/** A daemon that calls itself swarmd `version`, and has no objects. */
async function daemonOf(t: Test, version: string) {
  const HOME = mkdtempSync(join(tmpdir(), 'oldest-'))
  t.teardown(() => rmSync(HOME, { recursive: true }))
  const socket = join(HOME, 's')
  const requests: string[] = []
  const daemon = createServer(({ method, url = '' }, response) => {
    const path = url.replace(/^\/v[\d.]+|\?.*/g, '')
    requests.push(`${method} ${path}`)
    response.writeHead(200, { Server: `swarmd/${version} (linux)`, 'Api-Version': '1.51' })
    response.end(JSON.stringify(ANSWERS[path] ?? []))
  })
  await once(daemon.listen(socket), 'listening')
  t.teardown(() => void daemon.close().closeAllConnections())
  const run = (line: string, more = {}) =>
    swarmctl(line.split(' '), { HOME, DOCKER_HOST: `unix://${socket}`, ...more }, FILE)
  return { requests, run }
}

t.test('a swarmd before 0.9.0 is asked only for its version and its nodes', async (t) => {
  const { requests, run } = await daemonOf(t, '0.8.0+ce13072a')
  const stderr = /is swarmd 0\.8\.0, and this swarmctl needs 0\.9\.0 or later.*cluster upgrade/s
  for (const line of ['status', 'service ls', 'service rm web', '--as ci service ls', 'volume rm data', DEPLOY])
    for (const more of [{}, { DOCKER_API_VERSION: '1.41' }])
      t.match(await run(line, more), { exitCode: 1, stderr }, line)
  for (const line of ['version', 'node ls']) t.match(await run(line), { exitCode: 0 }, line)
  t.same(new Set(requests), new Set(['GET /_ping', 'GET /info', 'GET /version', 'GET /nodes']))
})

t.test('later versions are served, and their check costs no request', async (t) => {
  for (const version of ['0.9.0+c6368a69', '0.10.0', '1.2.0']) {
    const { requests, run } = await daemonOf(t, version)
    t.match(await run('secret ls'), { exitCode: 0 }, version)
    t.same(requests, ['GET /_ping', 'GET /secrets'])
  }
})

t.test('nothing is deployed to a cluster whose upgrade to 0.9.0 is not finished', async (t) => {
  const { requests, run } = await daemonOf(t, '0.9.0+c6368a69')
  t.match(await run(DEPLOY), { exitCode: 1, stderr: /upgrade to 0\.9\.0 is not finished.*--finish/s })
  t.equal(requests.at(-1), 'POST /swarmd/stacks/shop/plan')
})

t.test('--grep is refused unless the answer confirms the search, whatever the daemon calls itself', async (t) => {
  const { run } = await daemonOf(t, '0.10.0')
  t.match(await run('service logs --raw --grep x web'), { exitCode: 1, stdout: /^$/, stderr: /does not know --grep/ })
})

t.test('a command that needs swarmd says so on a Docker Engine', async (t) => {
  const served = await ServedCluster.start(t)
  const environment = { DOCKER_HOST: await asDockerEngine(t, served.socket) }
  const lines = ['user ls', 'notify ls', 'backup ls', 'stats', 'stack history shop', 'port-forward web 80']
  for (const line of [...lines, 'cluster upgrade'])
    t.match(
      await served.swarmctl(line.split(' '), { environment }),
      { exitCode: 1, stderr: /is a Docker Engine/ },
      line,
    )
  const ran = await served.swarmctl([...DEPLOY.split(' '), '--message=x'], { stdin: FILE, environment })
  t.match(ran, { exitCode: 1, stderr: '--message needs a cluster of swarmd. Nothing was changed.' })
})
