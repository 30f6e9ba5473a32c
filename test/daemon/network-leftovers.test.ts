// The nodes free the names of removed networks when a manager sends them /swarmd/network-parts.
// soak/networks/network-names.test.ts shows it with real engines and Compose.

import { createServer } from 'node:http'
import t, { type Test } from 'tap'
import { NETWORK_ID_KEY, PORTS_NETWORK_ID } from '../../src/overlay/records/driver-options.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ask } from '../support/api-client.ts'
import { listen } from '../support/listen.ts'
import { aNetwork } from '../support/objects.ts'
import { serveApi, serveSwarm } from '../support/served-api.ts'
import { serveRoles } from '../support/served-roles.ts'

const PATH = '/swarmd/network-leftovers?ids='

/** A node whose engine has parts of these networks. It refuses the first removal, as if a container were still leaving. */
async function nodeWith(t: Test, ids: readonly string[]) {
  const parts = new Set(ids)
  let removals = 0
  const engine = createServer(({ method, url = '' }, response) => {
    const send = (status: number, body: unknown): void =>
      void response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
    const last = new URL(url, 'http://engine').pathname.split('/').pop() ?? ''
    if (last === 'networks')
      send(
        200,
        [...parts].map((Id) => ({ Id, Name: Id, Labels: { [NETWORK_ID_KEY]: Id } })),
      )
    else if (method !== 'DELETE') send(200, { ApiVersion: '1.44', MinAPIVersion: '1.24' })
    else if (removals++ === 0) send(403, { message: 'network has active endpoints' })
    else send(parts.delete(last) ? 204 : 404, {})
  })
  const { server } = await serveApi(t, { enginePath: await listen(t, engine) })
  return { parts, dial: async () => server.dial() }
}

t.test('the answer comes when the parts of the removed networks are gone, and no others', async (t) => {
  const { call, cluster } = await serveSwarm(t)
  const { parts, dial } = await nodeWith(t, ['gone', 'live', 'unasked', PORTS_NETWORK_ID])
  cluster.apply([{ kind: 'create', object: aNetwork('live') }])
  cluster.dialed = dial
  t.equal((await call('DELETE', `${PATH}gone,live,liv,${PORTS_NETWORK_ID}`)).status, 204)
  t.strictSame([...parts], ['live', 'unasked', PORTS_NETWORK_ID])
  t.match(await call('DELETE', PATH + 'x,'.repeat(501)), { status: 400, message: 'at most 500 networks' })
})

t.test("a deployer frees names too, but not that of another stack's network", async (t) => {
  const served = await serveRoles(t)
  const { parts, dial } = await nodeWith(t, ['gone', 'idblognetwork'])
  served.cluster.dialed = dial
  await ask(served.socketOf('deployer', 'leader'), 'DELETE', `${PATH}gone,idblognetwork`)
  t.strictSame([...parts], ['idblognetwork'])
})

t.test('a silent node delays the answer by five seconds', async (t) => {
  const clock = new VirtualClock()
  const { call, cluster } = await serveSwarm(t, { clock })
  const asked = new Promise<void>((resolve) => {
    cluster.dialed = () => new Promise(() => resolve())
  })
  const answer = call('DELETE', `${PATH}gone`)
  await asked
  await clock.advance(5_000)
  t.equal((await answer).status, 204)
})
