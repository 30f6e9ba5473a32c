// API 1.52 and later, which Docker Engine 29 has: what swarmd passes on, what it adds, and what it sends to older nodes.

import { connect } from 'node:net'
import { PassThrough } from 'node:stream'
import t from 'tap'
import { run } from '../../src/cli/run.ts'
import { ask, open } from '../support/api-client.ts'
import { NODE_ID } from '../support/api-cluster.ts'
import { aNode, aTask, statusOf } from '../support/objects.ts'
import { serveApi, serveSwarm } from '../support/served-api.ts'

const CLUSTER = { 'X-Swarmd-View': 'cluster' }

/** A manager with API 1.55, and a node whose swarmd ends at 1.51. */
async function mixedCluster(test: Parameters<typeof serveApi>[0]) {
  const here = await serveSwarm(test, { apiVersion: '1.55' })
  const { engine: older } = await serveApi(test, { apiVersion: '1.51' })
  here.cluster.apply([{ kind: 'create', object: aNode('older', { description: { Hostname: 'older' } }) }])
  here.cluster.dialed = async (nodeId) => connect({ path: nodeId === NODE_ID ? here.socket : older.path })
  return { here, older, seen: (path: string) => ask(here.socket, 'GET', path, { headers: CLUSTER }) }
}

t.test('clients and the engine agree on a version, even on one that is newer than swarmd', async (t) => {
  for (const version of ['1.55', '1.60']) {
    const { socket, engine } = await serveSwarm(t, { apiVersion: version })
    t.equal((await ask(socket, 'GET', '/_ping')).headers['api-version'], version)
    t.match((await ask(socket, 'GET', '/version')).json, { ApiVersion: version })
    t.equal((await ask(socket, 'GET', `/v${version}/services`)).status, 200)
    for (const prefix of [`/v${version}`, '']) {
      for (const path of ['/images/json?identity=1', '/containers/json']) {
        await ask(socket, 'GET', `${prefix}${path}`)
        t.equal(engine.seen.at(-1), `GET /v${version}${path}`, `${prefix}${path}`)
      }
    }
    t.match(await ask(socket, 'GET', '/v1.61/images/json'), {
      status: 400,
      message: `client version 1.61 is too new. Maximum supported API version is ${version}`,
    })
  }
})

t.test('swarmctl sets the swap of a service', async (t) => {
  const { socket, folder } = await serveSwarm(t, { apiVersion: '1.55' })
  const streams = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough() }
  const flags = '--limit-memory 20m --memory-swap 1m --memory-swappiness 28'
  const words = `service create -d --no-resolve-image --name web ${flags} nginx`.split(' ')
  const code = await run(words, { HOME: folder, DOCKER_HOST: `unix://${socket}` }, streams)
  t.equal(code, 0, String(streams.stderr.read()))
  const Resources = { Limits: { MemoryBytes: 20 << 20 }, SwapBytes: 1 << 20, MemorySwappiness: 28 }
  t.match((await ask(socket, 'GET', '/v1.52/services/web')).json, { Spec: { TaskTemplate: { Resources } } })
})

t.test('a network counts its addresses', async (t) => {
  const { socket, cluster } = await serveSwarm(t, { apiVersion: '1.55' })
  const Config = [
    { Subnet: '192.168.0.0/24', IPRange: '192.168.0.0/25', AuxiliaryAddresses: { router: '192.168.0.200' } },
    { Subnet: 'fd00:8::/64' },
  ]
  const body = { Name: 'front', Driver: 'overlay', EnableIPv6: true, IPAM: { Config } }
  const { Id: networkId } = (await ask(socket, 'POST', '/networks/create', { body })).json as { Id: string }
  const task = (id: string, state: 'running' | 'failed', address: string) => {
    const attachments = [{ networkId, addresses: [address], aliases: [] }]
    return { kind: 'create', object: aTask(id, 'web', { status: statusOf(state), attachments }) } as const
  }
  cluster.apply([task('t1', 'running', '192.168.0.3/24'), task('t2', 'failed', '192.168.0.4/24')])
  const statusAt = async (version: string) =>
    ((await ask(socket, 'GET', `/v${version}/networks/front`)).json as { Status?: unknown }).Status
  t.strictSame(await statusAt('1.52'), {
    IPAM: {
      Subnets: {
        '192.168.0.0/24': { IPsInUse: 5, DynamicIPsAvailable: 125 },
        'fd00:8::/64': { IPsInUse: 2, DynamicIPsAvailable: Number.MAX_SAFE_INTEGER },
      },
    },
  })
  t.equal(await statusAt('1.51'), undefined)
})

t.test('events come in the media type that the client likes best', async (t) => {
  const { socket } = await serveSwarm(t, { apiVersion: '1.55' })
  const cases = [
    ['1.51', '', 'application/json', '{'],
    ['1.55', '*/*', 'application/jsonl', '{'],
    ['1.55', 'application/x-ndjson, application/jsonl', 'application/jsonl', '{'],
    ['1.55', 'application/jsonl;q=0, application/x-ndjson', 'application/x-ndjson', '{'],
    ['1.55', 'application/jsonl; q=0.5, application/json-seq', 'application/json-seq', '\x1e'],
  ] as const
  for (const [version, accept, type, first] of cases) {
    const { headers, text } = await ask(socket, 'GET', `/v${version}/events?until=1`, { headers: { accept } })
    t.same([headers['content-type'], text[0]], [type, first], accept)
  }
  const live = await open(socket, '/v1.55/events', { accept: 'application/json-seq' })
  await ask(socket, 'POST', '/networks/create', { body: { Name: 'n', Driver: 'overlay' } })
  await live.until(/"network"/)
  await live.until(/"container"/)
  t.same(live.text().match(/^./gm), ['\x1e', '\x1e'], 'the engine’s and the cluster’s')
  live.close()
})

t.test('the cluster’s view asks each node in the newest version that it has', async (t) => {
  const { here, older, seen } = await mixedCluster(t)
  t.equal(((await seen('/v1.55/containers/json')).json as unknown[]).length, 2)
  t.equal(here.engine.seen.at(-1), 'GET /v1.55/containers/json')
  t.equal(older.seen.at(-1), 'GET /v1.51/containers/json')
  await seen('/v1.55/containers/older%2Fdb/top')
  t.equal(older.seen.at(-1), 'GET /v1.51/containers/db/top')
  here.engine.answers.set('/images/app/json', { Id: 'a' })
  await seen('/v1.55/images/app/attestations')
  t.equal(here.engine.seen.at(-1), 'GET /v1.55/images/app/attestations')
})

t.test('the disk usage of the cluster has sums, also over older nodes', async (t) => {
  const { here, older, seen } = await mixedCluster(t)
  const lists = {
    LayersSize: 100,
    Images: [
      { Containers: 1, Size: 60, SharedSize: 10 },
      { Containers: 0, Size: 50, SharedSize: 10 },
    ],
    Containers: [{ State: 'running', SizeRw: 3 }, { State: 'exited', SizeRw: 4 }, { State: 'created' }],
    Volumes: [{ Name: 'v', UsageData: { RefCount: 0, Size: -1 } }],
    BuildCache: [{ Shared: true, Size: 9 }, { Size: 7 }],
  }
  for (const engine of [here.engine, older]) engine.answers.set('/system/df', lists)
  t.strictSame((await seen('/v1.55/system/df')).json, {
    ImageUsage: { ActiveCount: 2, TotalCount: 4, Reclaimable: 80, TotalSize: 200 },
    ContainerUsage: { ActiveCount: 2, TotalCount: 6, Reclaimable: 8, TotalSize: 14 },
    VolumeUsage: { ActiveCount: 0, TotalCount: 2, Reclaimable: 0, TotalSize: 0 },
    BuildCacheUsage: { ActiveCount: 0, TotalCount: 4, Reclaimable: 14, TotalSize: 14 },
  })
  t.equal(here.engine.seen.at(-1), 'GET /v1.51/system/df')
  t.match((await seen('/v1.55/system/df?verbose=1')).json, {
    VolumeUsage: { Items: [{ Name: /^v$/ }, { Name: 'older/v' }] },
  })
  t.match((await seen('/v1.52/system/df')).json, { LayersSize: 200, ImageUsage: { TotalSize: 200 } })
})
