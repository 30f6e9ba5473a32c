// The API version in swarmd's answers comes from an engine that may hang or be replaced.

import { createServer } from 'node:http'
import t from 'tap'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ask } from '../support/api-client.ts'
import { ApiCluster } from '../support/api-cluster.ts'
import { listen } from '../support/listen.ts'
import { serveApi } from '../support/served-api.ts'

t.test('a ping shows a replaced engine, and requests about the cluster do not wait for a silent one', async (t) => {
  let ApiVersion: string | undefined = '1.41'
  const engine = createServer((_, response) => ApiVersion && response.end(JSON.stringify({ ApiVersion })))
  const cluster = await ApiCluster.inSwarm()
  const clock = new VirtualClock()
  const { socket } = await serveApi(t, { cluster, clock, enginePath: await listen(t, engine) })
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
