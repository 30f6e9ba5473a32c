// /swarmd/volumes and `swarmctl volume`, as far as they need no node.

import { PassThrough } from 'node:stream'
import t from 'tap'
import { allObjects } from '../../src/api/kinds/kinds.ts'
import type { Labels } from '../../src/api/spec.ts'
import { run } from '../../src/cli/run.ts'
import type { Scrape } from '../../src/daemon/metrics/metric.ts'
import { VOLUME_METRICS } from '../../src/daemon/metrics/volume-metrics.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { ask } from '../support/api-client.ts'
import { aNode } from '../support/objects.ts'
import { serveSwarm } from '../support/served-api.ts'

const { folder, socket, cluster } = await serveSwarm(t)

async function swarmctl(line: string): Promise<string> {
  const [stdin, stdout] = [new PassThrough().end(), new PassThrough()]
  const code = await run(
    line.split(' '),
    { HOME: folder, DOCKER_HOST: `unix://${socket}` },
    { stdin, stdout, stderr: stdout },
  )
  return `${code} ${stdout.read() ?? ''}`
}

const at = (second: number): string => `2026-01-01T00:00:${second}.000000000Z`
const present = (id: string, Name: string, nodeId: string) =>
  newVolume(id, { spec: { Name, Labels: {} }, nodeId, storage: 'plain', presence: 'present' })
const objects = [
  ...['a', 'b'].map((Hostname) => aNode(Hostname, { description: { Hostname, VolumeProblem: '' } })),
  aNode('bare', { description: { Hostname: 'bare', VolumeProblem: 'rsync is not installed' } }),
  aNode('old'),
  present('v1', 'cache', 'a'),
  present('v2', 'cache', 'b'),
  {
    ...present('v3', 'data', 'a'),
    copies: [{ nodeId: 'b', generation: 1, takenAt: at(50), pauseMs: 250 }],
    recovery: { fromHostname: 'c', takenAt: at(10), lostAt: at(30), at: at(40) },
  },
]
cluster.store.apply(cluster.store.index + 1, 0, [objects.map((object) => ({ kind: 'create', object }))])

t.test('volumes are listed, and found by name or by node and name', async (t) => {
  t.equal(await swarmctl('volume ls --filter node=a --format {{.Name}}:{{.State}}'), '0 cache:unused\ndata:unused\n')
  t.equal(await swarmctl('volume inspect --format {{.ID}} b/cache data'), '0 v2\nv3\n')
  t.match(await swarmctl('volume inspect cache'), '2 nodes have a volume cache: name one, such as a/cache or b/cache')
  t.match(await swarmctl('volume rm nothing'), /^1 .*get nothing: no such volume/)
  t.match(
    await swarmctl('volume check --format {{.Node}}'),
    /^1 a\nb\n[\s\S]*node old cannot copy volumes: it has not reported on its volumes yet/,
  )
})

t.test('a request that cannot succeed is refused with the reason, and changes nothing', async (t) => {
  const stored = () => [...allObjects(cluster.store)].filter(({ kind }) => kind !== 'audit')
  const before = stored()
  t.match(await swarmctl('volume move data bare'), 'node bare cannot take it: rsync is not installed')
  t.match(await swarmctl('volume move data old'), 'it has not reported on its volumes yet')
  t.match(await swarmctl('volume move data'), 'name either the node')
  t.match(await swarmctl('volume move --from-copy a/cache b'), 'node b has no copy of cache')
  t.match(await swarmctl('volume copy data a'), 'it has the volume itself')
  t.match((await ask(socket, 'PUT', '/swarmd/volumes/a%2F..%2Fx/archive')).text, 'is not the name of a volume')
  t.match((await ask(socket, 'PUT', '/swarmd/volumes/data/archive?strip=-1')).text, 'must be from 0 to 99')
  t.strictSame(stored(), before, 'only the audit log has grown')
})

t.test('a move is stored, blocks other changes, and can be stopped', async (t) => {
  t.equal(await swarmctl('volume move --detach data b'), '0 data\n')
  t.match(await swarmctl('volume ls'), /data +a +moving to b/)
  t.match(await swarmctl('volume rm --force data'), 'volume is being moved')
  t.match(await swarmctl('volume copy --detach data'), 'it is moving to node b')
  t.equal(await swarmctl('volume move --stop data'), '0 data\n')
  t.notMatch(await swarmctl('volume ls'), 'has failed')
  t.equal(cluster.store.get('volume', 'v3')?.problem, undefined)
  t.equal(await swarmctl('volume copy --detach data'), '0 data\n')
  t.same(cluster.store.get('volume', 'v3')?.copyRequests, ['b'])
})

t.test('metrics show the age of copies and what a recovery has lost', async (t) => {
  const scrape = { state: cluster.state(), wallMs: Date.parse(at(57)) } as Scrape
  const labels = { volume: 'data', node: 'a' }
  t.same(
    VOLUME_METRICS.slice(0, 3).map(({ read }) => read(scrape)),
    [7, 0.25, 20].map((value) => [{ value, labels }]),
  )
})

t.test('invalid, mistyped and misplaced labels are refused', async (t) => {
  const refusal = async (ofVolume: Labels, more: object = {}): Promise<string> => {
    const Mounts = [{ Type: 'volume', Source: 'd', Target: '/d', VolumeOptions: { Labels: ofVolume } }]
    const body = { Name: 'db', TaskTemplate: { ContainerSpec: { Image: 'x', Mounts } }, ...more }
    return (await ask(socket, 'POST', '/services/create', { body })).text
  }
  const copies = { 'io.swarmctl.copies': '1' }
  t.match(await refusal({ 'io.swarmctl.copies': '9' }), 'must be a number from 0 to 8')
  t.match(await refusal({ 'io.swarmctl.copy-every': '5' }), 'must be a duration from 1s')
  t.match(await refusal({ 'io.swarmctl.Copies': '1' }), 'there is no such label')
  t.match(await refusal({ 'io.swarmctl.writers': '2' }), 'must be 1 or any')
  t.match(await refusal({ 'io.swarmctl.fenced': 'true' }), 'there is no such label')
  t.match(await refusal({}, { Labels: copies }), 'set it on the volume')
  t.match(await refusal({}, { Labels: { 'io.swarmctl.volumes': 'here' } }), 'must be stay or anywhere')
  t.match(await refusal(copies, { Mode: { Global: {} } }), 'needs a replicated service')
  t.equal(cluster.store.count('service'), 0)
})

t.test('the plan of a stack refuses a mistyped label, so that no part of the stack is deployed', async (t) => {
  const Mounts = [
    { Type: 'volume', Source: 'd', Target: '/d', VolumeOptions: { Labels: { 'io.swarmctl.copies': 'one' } } },
  ]
  const Spec = { Name: 'shop_db', TaskTemplate: { ContainerSpec: { Image: 'x', Mounts } } }
  const body = { Networks: [], Secrets: [], Configs: [], Services: [{ Spec, Secrets: [], Configs: [] }] }
  t.match(await ask(socket, 'POST', '/swarmd/stacks/shop/plan', { body }), {
    status: 400,
    text: /service shop_db: .*must be a number/,
  })
})

t.test('a recovery from the last copy of a lost volume cannot be stopped', async (t) => {
  const copies = [{ nodeId: 'b', generation: 1, takenAt: at(50), pauseMs: 0 }]
  const object = { ...present('v4', 'lost', 'a'), presence: 'missing', copies } as const
  cluster.store.apply(cluster.store.index + 1, 0, [[{ kind: 'create', object }]])
  t.match(await swarmctl('volume move --detach --from-copy lost b'), /^0 /)
  t.match(await swarmctl('volume move --stop lost'), /^1 .*its last copy would be lost/)
  t.match(cluster.store.get('volume', 'v4'), { copies, move: { cause: 'recovery' } })
})

t.test('a claim of an import is stored once, and bad ones are refused', async (t) => {
  const claim = (body: object) => ask(socket, 'POST', '/swarmd/volume-claims', { body })
  const body = { Name: 'imported', Node: 'later', Slots: [{ Service: 'db', Slot: 1 }] }
  for (const Node of ['later', 'a']) t.match(await claim({ ...body, Node }), { status: 204 })
  t.equal(await swarmctl('volume ls --filter name=imported --format {{.Node}}:{{.Slots}}'), '0 later:db.1\n')
  for (const wrong of [{ Name: '' }, { Node: 'a/b' }, { Slots: [] }, { Slots: [{ Service: 'db', Slot: 0 }] }])
    t.equal((await claim({ ...body, ...wrong })).status, 400)
})
