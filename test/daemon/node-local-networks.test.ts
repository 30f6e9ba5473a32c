// Networks of scope `swarm` that each node creates for itself, and drivers that the cluster cannot use.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { ask } from '../support/api-client.ts'
import { serveApi } from '../support/served-api.ts'

type Test = Parameters<typeof serveApi>[0]

async function serveSwarm(test: Test) {
  const served = await serveApi(test)
  const { socket, engine } = served
  await ask(socket, 'POST', '/swarm/init', { body: { ListenAddr: '127.0.0.1:2377' } })
  engine.answers.set('/networks/here', { Name: 'here', ConfigOnly: true })
  engine.answers.set('/networks/create', { Id: 'of the engine' })
  const create = (body: object) => ask(socket, 'POST', '/networks/create', { body: { Name: 'lan', ...body } })
  return { ...served, create }
}

async function servePlugin(test: Test, path: string, Scope: string): Promise<void> {
  const plugin = createServer((_, response) => response.end(JSON.stringify({ Scope })))
  await once(plugin.listen(path), 'listening')
  test.teardown(async () => plugin.close().closeAllConnections())
}

const MACVLAN = { Driver: 'macvlan', Scope: 'swarm' }
const FROM = { ...MACVLAN, ConfigFrom: { Network: 'here' } }

t.test('the cluster stores such a network without subnets', async (t) => {
  const { create, socket } = await serveSwarm(t)
  const unset = { IPAM: { Driver: 'default', Options: {}, Config: [] }, Options: {}, Labels: {} }
  t.match(await create({ ...FROM, ...unset }), { status: 201, json: { Warning: /^$/ } })
  const shown = (await ask(socket, 'GET', '/networks/lan')).json as { IPAM: { Config: unknown }; Options: unknown }
  t.match(shown, FROM)
  t.strictSame([shown.IPAM.Config, shown.Options], [[], {}])
  for (const Driver of ['bridge', 'ipvlan']) {
    const { json } = await create({ Name: `own-${Driver}`, Driver, Scope: 'swarm', Options: { parent: 'eth0' } })
    t.match(json, { Warning: /^nodes ignore the subnets and options of this network: .* --config-from$/ })
  }
})

t.test('an invalid one is refused with Docker’s text, and changes nothing', async (t) => {
  const { create, cluster, engine } = await serveSwarm(t)
  const cases: readonly (readonly [object, number, RegExp])[] = [
    [{ ...MACVLAN, ConfigFrom: { Network: 'absent' } }, 404, /^configuration network "absent" does not exist$/],
    [{ ...MACVLAN, ConfigFrom: { Network: 'bridge' } }, 404, /^configuration network "bridge" does not exist$/],
    [{ ...FROM, IPAM: { Config: [{ Subnet: '10.1.0.0/24' }] } }, 403, /^user-specified configurations are not/],
    [{ ...FROM, Labels: { a: 'b' } }, 403, /^user-specified configurations are not/],
    [{ ...FROM, Options: { parent: 'eth0' } }, 403, /^network driver options are not supported/],
    [{ ...MACVLAN, Ingress: true }, 403, /^Ingress network can only be global scope network$/],
    [{ ...MACVLAN, EnableIPv4: false }, 400, /^IPv4 cannot be disabled/],
    [
      { Driver: 'overlay', Attachable: true, EnableIPv4: false },
      400,
      /IPv4 cannot be disabled in a Swarm scoped network/,
    ],
    [{ ...MACVLAN, Name: 'no name' }, 400, /name must be valid/],
    [{ Driver: 'host', Scope: 'swarm' }, 403, /^only one instance of "host" network is allowed$/],
    [{ Driver: 'absent', Scope: 'swarm' }, 404, /^plugin "absent" not found$/],
  ]
  for (const [body, status, message] of cases) t.match(await create(body), { status, message }, JSON.stringify(body))
  t.equal(cluster.store.count('network'), 0)
  t.notMatch(engine.seen.join(), 'POST')
})

t.test('a configuration network belongs to the engine, whatever its driver', async (t) => {
  const { create } = await serveSwarm(t)
  t.match((await create({ Driver: 'overlay', ConfigOnly: true })).json, { Id: 'of the engine' })
})

t.test('a plugin of global scope is refused, and one of local scope is taken', async (t) => {
  const { create, folder, engine, cluster } = await serveSwarm(t)
  await servePlugin(t, join(folder, 'wide.sock'), 'global')
  await servePlugin(t, join(folder, 'near.sock'), 'local')
  for (const Scope of ['', 'swarm']) {
    t.match(await create({ Driver: 'wide', Scope }), {
      status: 400,
      message: /legacy plugin wide of type NetworkDriver is not supported in swarm mode$/,
    })
  }
  t.notMatch(engine.seen.join(), 'POST')
  t.match((await create({ Driver: 'near' })).json, { Id: 'of the engine' })
  t.equal((await create({ Driver: 'near', Scope: 'swarm' })).status, 201)
  t.match(cluster.store.list('network'), [{ spec: { DriverConfiguration: { Name: 'near' } } }])
})
