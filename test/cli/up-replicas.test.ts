// Under `up`, the replicas of a service share its volume, and so run on one node.

import t, { type Test } from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { removed } from '../../src/manager/volumes/claims/binding.ts'
import { completeMove } from '../../src/manager/volumes/moves/moves.ts'
import { groupOf } from '../../src/manager/volumes/records/volume-users.ts'
import { keep, random, report } from '../manager/support/volume-cluster.ts'
import { quick, servedProject } from './served-project.ts'

const SHARES = /the replicas of shop_web share the volume shop_uploads.*one node.*\{\{\.Task\.Slot\}\}.*shared storage/
const SPLIT =
  /the replicas of shop_web do not share the volume shop_uploads: its data is split between n1\/shop_uploads/
const HOST_PORT = { ports: [{ target: 80, published: 8080, mode: 'host' }] }
const GIB = 2 ** 30

type Keys = NonNullable<Parameters<typeof quick>[0]>

/** n3 has twice the memory of the others. */
async function shop(test: Test, featureLevel?: number) {
  const project = await servedProject(test, featureLevel)
  const { served, store, compose } = project
  const { cluster } = served
  for (const id of ['n2', 'n3']) await cluster.addNode(id)
  for (const { id } of store.list('node')) {
    const Resources = { NanoCPUs: 4e9, MemoryBytes: (id === 'n3' ? 8 : 4) * GIB }
    await cluster.changeNode(id, ({ description }) => ({
      description: { ...description, Resources, VolumeProblem: '' },
    }))
  }
  const running = (key = 'web') => cluster.running(store.byName('service', `shop_${key}`)?.id ?? '')
  return {
    ...project,
    cluster,
    running,
    file: (replicas: number, { deploy, ...keys }: Keys = {}, uploads: object = {}, others: object = {}): void =>
      compose({
        services: {
          web: quick({ volumes: ['uploads:/uploads'], ...keys, deploy: { replicas, ...deploy } }),
          ...others,
        },
        volumes: { uploads },
      }),
    places: async (key = 'web'): Promise<string> => {
      await served.pass(90_000)
      return running(key)
        .map(({ nodeId }) => nodeId)
        .sort()
        .join(' ')
    },
    survey: (nodeId: string) => report(cluster, nodeId, { name: 'shop_uploads', stamp: nodeId }),
  }
}

t.test('replicas share one volume, also after each way to scale, and the plan says so', async (t) => {
  const { file, up, upAsCi, run, places, store } = await shop(t)
  file(2)
  t.match((await up('--dry-run')).said, SHARES)
  t.match(await up(), { exitCode: 0, said: SHARES })
  t.equal(await places(), 'n1 n1')
  await run('service scale shop_web=3')
  t.equal(await places(), 'n1 n1 n1')
  await run('compose -f FILE up -d --pull=never --scale web=4')
  t.equal(await places(), 'n1 n1 n1 n1')
  await run('service rebalance shop_web')
  t.equal(await places(), 'n1 n1 n1 n1')
  t.notMatch((await run('status')).said, 'shop_web')
  await run('down -f FILE')
  file(5)
  t.match(await upAsCi(), { exitCode: 0, said: SHARES })
  t.equal(await places(), 'n1 n1 n1 n1 n1')
  t.equal(store.list('volume').length, 1)
})

t.test('a second replica is announced, and not warned of as a second writer', async (t) => {
  const { file, up, run } = await shop(t)
  file(1)
  t.notMatch((await up()).said, SHARES)
  const { said } = await run('service scale shop_web=2')
  t.match(said, SHARES)
  t.notMatch(said, 'writers')
})

t.test('the replicas follow their volume in a drain, wait for a lost node, and start afresh together', async (t) => {
  const { file, up, run, places, survey, cluster, store, served } = await shop(t)
  file(3)
  await up()
  await survey('n1')
  await cluster.setAvailability('n1', 'drain')
  await keep(cluster)
  const group = groupOf(store, store.list('volume')[0]!)
  await cluster.write(completeMove(store, group, group[0].move!, new Map(), { nowMs: cluster.clock.wallMs(), random }))
  await cluster.setAvailability('n1', 'active')
  for (const _ of [1, 2, 3]) {
    await keep(cluster)
    await served.pass(10_000)
  }
  t.equal(await places(), 'n2 n2 n2')
  await cluster.takeDown('n2')
  await run('service scale -d shop_web=4')
  t.equal(await places(), '')
  await cluster.write([removed(store.list('volume')[0]!)])
  t.match(await places(), /^(n[13]) \1 \1 \1$/)
})

for (const mount of ['uploads:/uploads', 'uploads:/uploads:ro']) {
  t.test(`all replicas with ${mount} go to the files that Compose has left`, async (t) => {
    const { file, up, places, survey } = await shop(t)
    await survey('n2')
    file(3, { volumes: [mount] })
    await up()
    t.equal(await places(), 'n2 n2 n2')
  })
}

t.test('a renamed service brings its further replicas to the old volume', async (t) => {
  const { file, compose, up, places, survey } = await shop(t)
  file(1)
  await up()
  await survey('n1')
  compose({
    services: { app: quick({ volumes: ['uploads:/uploads'], deploy: { replicas: 3 } }) },
    volumes: { uploads: {} },
  })
  await up('--prune')
  t.equal(await places('app'), 'n1 n1 n1')
})

t.test('a start-first service with a container_name shares its volume too', async (t) => {
  const { file, up, run, places } = await shop(t)
  file(1, { container_name: 'web', deploy: { update_config: { order: 'start-first', monitor: '1ms' } } })
  await up()
  await run('service scale shop_web=2')
  t.equal(await places(), 'n1 n1')
})

t.test('the first replica chooses a node with room for all', async (t) => {
  const { file, up, places } = await shop(t)
  file(2, { deploy: { resources: { reservations: { memory: '3G' } } } })
  await up('-d')
  t.equal(await places(), 'n3 n3')
})

t.test('the owner of a pod keeps its replicas together for a joiner that shares a volume', async (t) => {
  const { file, up, places } = await shop(t)
  file(3, { network_mode: 'service:vpn' }, {}, { vpn: quick({ deploy: { replicas: 3 } }) })
  t.equal((await up('-d')).exitCode, 0)
  t.same([await places(), await places('vpn')], ['n1 n1 n1', 'n1 n1 n1'])
})

for (const [what, keys, uploads] of [
  ['a volume for each replica', HOST_PORT, { name: 'uploads-{{.Task.Slot}}' }],
  ['shared storage', HOST_PORT, { driver_opts: { type: 'nfs', o: 'addr=127.0.0.1', device: ':/uploads' } }],
  ['volumes=anywhere', { ...HOST_PORT, deploy: { labels: { 'io.swarmctl.volumes': 'anywhere' } } }, {}],
  ['empty-replicas=allow', { command: 'postgres', deploy: { labels: { 'io.swarmctl.empty-replicas': 'allow' } } }, {}],
  ['a volume that nobody writes to', { ...HOST_PORT, volumes: ['uploads:/uploads:ro'] }, {}],
] as const) {
  t.test(`replicas spread with ${what}`, async (t) => {
    const { file, up, places } = await shop(t)
    file(3, keys, uploads)
    t.notMatch((await up()).said, 'share the volume')
    t.equal(await places(), 'n1 n2 n3')
  })
}

t.test('`stack deploy` spreads them, whichever label of `up` the file has', async (t) => {
  const { file, run, places } = await shop(t)
  file(3, { deploy: { labels: { 'io.swarmctl.volumes': 'stay', 'io.swarmctl.first-start': '10m' } } })
  t.notMatch((await run('stack deploy --resolve-image never -c FILE shop')).said, SHARES)
  t.equal(await places(), 'n1 n2 n3')
  t.notMatch((await run('status')).said, SPLIT)
})

for (const [cause, keys] of [
  ['only one of them can publish port 8080 in host mode', HOST_PORT],
  ['max_replicas_per_node is 2', { deploy: { placement: { max_replicas_per_node: 2 } } }],
  ['no node has the resources', { deploy: { resources: { reservations: { memory: '3G' } } } }],
  ['the label io.swarmctl.writers=1 allows one writer', { deploy: { labels: { 'io.swarmctl.writers': '1' } } }],
  [
    'only one database server runs on a directory',
    { command: 'postgres', volumes: ['uploads:/var/lib/postgresql/data'] },
  ],
] as const) {
  t.test(`nothing changes if ${cause}`, async (t) => {
    const { file, up, run, store, places } = await shop(t)
    file(3, keys)
    t.match(await up(), { exitCode: 1, said: cause })
    t.same([store.list('service'), store.list('release'), store.list('volume')], [[], [], []])
    file(1, keys)
    t.equal((await up()).exitCode, 0)
    for (const line of ['service scale shop_web=3', 'compose -f FILE up -d --pull=never --scale web=3'])
      t.match(await run(line), { exitCode: 1, said: cause }, line)
    t.equal(await places(), 'n1')
  })
}

t.test('readers with a host-mode port are refused too, if a service of the file writes their volume', async (t) => {
  const { file, up } = await shop(t)
  file(2, { ...HOST_PORT, volumes: ['uploads:/uploads:ro'] }, {}, { app: quick({ volumes: ['uploads:/uploads'] }) })
  t.match(await up(), { exitCode: 1, said: 'in host mode' })
})

t.test('replicas with data of their own keep it without a restart, and `status` names the split', async (t) => {
  const { file, up, run, places, running, survey, cluster, store } = await shop(t, LEVELS.sharedVolumes - 1)
  file(2, HOST_PORT)
  await up()
  t.equal(await places(), 'n1 n2')
  for (const id of ['n1', 'n2']) await survey(id)
  const ids = () => running().map(({ id }) => id)
  const before = ids()
  await cluster.write([updateTo({ ...store.cluster()!, featureLevel: LEVELS.sharedVolumes })])
  t.equal((await up()).exitCode, 0)
  t.same([await places(), ids()], ['n1 n2', before])
  const { said } = await run('status')
  t.match(said, SPLIT)
  t.match(said, 'swarmctl volume rm --force n2/shop_uploads')
  t.match((await run('--as ci status')).said, SPLIT)
  file(2, { environment: { VERSION: '2' } })
  t.equal((await up()).exitCode, 0)
  t.equal(await places(), 'n1 n2')
  await run('service scale shop_web=3')
  t.equal(await places(), 'n1 n1 n2', 'a new replica gets the oldest data')
  await run('service scale shop_web=1')
  await cluster.write([removed(store.volumeAt('n2', 'shop_uploads')!)])
  await run('service scale shop_web=3')
  t.equal(await places(), 'n1 n1 n1')
  t.notMatch((await run('status')).said, SPLIT)
})

t.test('a new volume does not tear a replica from the data that it has of its own', async (t) => {
  const { file, compose, up, run, places } = await shop(t)
  file(2)
  await run('stack deploy --resolve-image never -c FILE shop')
  const web = quick({ volumes: ['uploads:/uploads', 'cache:/cache'], deploy: { replicas: 2 } })
  compose({ services: { web }, volumes: { uploads: {}, cache: {} } })
  await up('-d')
  t.equal(await places(), 'n1 n2')
})
