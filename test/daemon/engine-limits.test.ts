// The API version in swarmd's answers comes from an engine that may hang or be replaced.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { ApiServer } from '../../src/daemon/api/api-server.ts'
import { silentLog } from '../../src/lib/log.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ask } from '../support/api-client.ts'
import { ApiCluster } from '../support/api-cluster.ts'

t.test('a ping shows a replaced engine, and requests about the cluster do not wait for a silent one', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'engine-limits-'))
  const [path, socket] = [join(folder, 'engine.sock'), join(folder, 'swarmd.sock')]
  let ApiVersion: string | undefined = '1.41'
  const engine = createServer((_, response) => ApiVersion && response.end(JSON.stringify({ ApiVersion })))
  await once(engine.listen(path), 'listening')
  const cluster = await ApiCluster.inSwarm()
  const clock = new VirtualClock()
  const server = new ApiServer({
    cluster,
    engine: { kind: 'unix', path },
    clock,
    random: cluster.random,
    log: silentLog,
    version: '1',
  })
  await server.listen({ kind: 'unix', path: socket })
  t.teardown(async () => {
    await server.close()
    engine.close().closeAllConnections()
    rmSync(folder, { recursive: true })
  })
  const versionLater = async (url: string) => {
    await clock.advance(60_000)
    return (await ask(socket, 'GET', url)).headers['api-version']
  }
  t.equal(await versionLater('/services'), '1.41')
  ApiVersion = '1.43'
  t.equal(await versionLater('/_ping'), '1.43')
  ApiVersion = undefined
  t.equal(await versionLater('/services'), '1.43', 'answered while no time passes')
})
