// A job or a reader whose constraints exclude the node with its data gets no empty volume.

import t, { type Test } from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import { EMPTY_FOLDER } from '../../src/api/mounts/bind-sources.ts'
import { createOneOff, oneOffJson } from '../../src/manager/control/services/one-offs.ts'
import { completeMove } from '../../src/manager/volumes/moves/moves.ts'
import { groupOf } from '../../src/manager/volumes/records/volume-users.ts'
import { keep, random, report, waitText } from '../manager/support/volume-cluster.ts'
import { quick, servedProject } from './served-project.ts'

const WAITS = /waiting for the volume shop_data, which is on node n1: the constraint node.id==n2 excludes that node/
const ON_N2 = { placement: { constraints: ['node.id==n2'] } }
const DAILY = { 'io.swarmctl.schedule': '@daily' }

const job = (volume: string, deploy: object = {}): object => ({
  image: 'ok:exit-500',
  volumes: [volume],
  deploy: { mode: 'replicated-job', ...ON_N2, ...deploy },
})

/** `wiki` runs on n1, and has written to its mount. */
async function shop(test: Test, volume = 'data:/data', featureLevel?: number) {
  const project = await servedProject(test, featureLevel)
  const { served, store, compose, run } = project
  const { cluster } = served
  await cluster.addNode('n2')
  const describe = (id: string, more: object) =>
    cluster.changeNode(id, ({ description }) => ({ description: { ...description, VolumeProblem: '', ...more } }))
  const folder = (id: string, contents: string) =>
    describe(id, { BindSources: { '/srv/wiki': 'local' }, BindContents: { '/srv/wiki': contents } })
  await folder('n1', 'pages')
  await folder('n2', EMPTY_FOLDER)
  const deploy = async (services: object, command = 'stack deploy -d --resolve-image never -c FILE shop') => {
    compose({ services: { wiki: quick({ volumes: [volume] }), ...services }, volumes: { data: {} } })
    const said = await run(command)
    await served.pass(20_000)
    return said
  }
  await deploy({})
  if (volume.startsWith('data')) await report(cluster, 'n1', { name: 'shop_data' })
  const idOf = (key: string): string => store.byName('service', `shop_${key}`)?.id ?? ''
  return {
    ...project,
    ...{ cluster, deploy, describe, folder, idOf },
    waiting: (key: string): string | undefined => waitText(cluster, idOf(key)),
    nodes: (key: string): readonly string[] => cluster.tasks(idOf(key)).flatMap(({ nodeId }) => nodeId || []),
    finishMove: async (): Promise<void> => {
      const group = groupOf(store, store.list('volume').find(({ move }) => move)!)
      await cluster.write(
        completeMove(store, group, group[0].move!, new Map(), { nowMs: cluster.clock.wallMs(), random }),
      )
      await keep(cluster)
      await served.pass(30_000)
    },
  }
}

for (const [what, other] of [
  ['a job that reads', job('data:/data:ro')],
  ['a job that may write', job('data:/data')],
  ['a reader', quick({ volumes: ['data:/data:ro'], deploy: ON_N2 })],
] as const) {
  for (const [way, node] of [
    ['volume move', 'n2'],
    ['service update --detach --constraint-rm', 'n1'],
    ['service update --detach --label-add', 'n2'],
  ] as const) {
    t.test(`${what} waits, and goes on after ${way}`, async (t) => {
      const { deploy, waiting, nodes, run, store, served, finishMove } = await shop(t)
      await deploy({ other })
      const text = waiting('other') ?? ''
      t.match(text, WAITS)
      t.same([nodes('other'), store.list('volume').length], [[], 1])
      const command = new RegExp(`\`swarmctl (${way} .*?)\``).exec(text)![1]!.replaceAll("'", '')
      t.equal((await run(way === 'volume move' ? `${command} --detach` : command)).exitCode, 0)
      await served.pass(20_000)
      if (way === 'volume move') {
        t.equal(waiting('other'), 'waiting for the volume shop_data to move to node n2')
        await finishMove()
      }
      t.same(nodes('other'), [node])
    })
  }
}

t.test('a scheduled run fails after a drain has moved the volume, and `status` reports it', async (t) => {
  const { deploy, run, cluster, served, finishMove, idOf } = await shop(t)
  await deploy({ backup: job('data:/data:ro', { labels: DAILY, placement: { constraints: ['node.id==n1'] } }) })
  t.equal((await run('job run shop_backup')).exitCode, 0)
  await cluster.setAvailability('n1', 'drain')
  await keep(cluster)
  await finishMove()
  await cluster.setAvailability('n1', 'active')
  const cause = /waiting for the volume shop_data, which is on node n2: the constraint node.id==n1/
  t.match(await run('job run shop_backup'), { exitCode: 1, said: cause })
  await served.pass(86_400_000)
  t.same(
    cluster.service(idOf('backup')).runs?.history.map(({ outcome }) => outcome),
    ['succeeded', 'failed', 'failed'],
  )
  const { said } = await run('status')
  t.match(said, 'job shop_backup has failed')
  t.match(said, cause)
})

t.test('a reader waits for a writer that is deployed with it, and has no volume yet', async (t) => {
  const { compose, run, served, nodes, waiting } = await shop(t)
  const late = quick({
    volumes: ['new:/new'],
    depends_on: ['slow'],
    deploy: { placement: { constraints: ['node.id==n1'] } },
  })
  const services = { slow: quick(), late, reader: quick({ volumes: ['new:/new:ro'], deploy: ON_N2 }) }
  compose({ services, volumes: { new: {} } })
  await run('stack deploy -d --resolve-image never -c FILE shop')
  await served.pass(60_000)
  t.same([nodes('late'), nodes('reader')], [['n1'], []])
  t.match(waiting('reader'), 'waiting for the volume shop_new')
})

t.test('a job waits for files that no service has written', async (t) => {
  const { deploy, cluster, waiting, run } = await shop(t)
  await report(cluster, 'n1', { name: 'shop_data' }, { name: 'dumps', stamp: 's2' })
  await deploy({})
  await run(
    'service create -d --no-resolve-image --name shop_load --mode replicated-job --constraint node.id==n2 --mount src=dumps,dst=/d,ro ok',
  )
  await deploy({})
  t.match(waiting('load'), 'waiting for the volume dumps, which is on node n1')
})

for (const mount of ['data:/data', 'data:/data:ro']) {
  t.test(`a pre_start step with ${mount} waits, unless its service may run anywhere`, async (t) => {
    const { deploy, store, nodes } = await shop(t)
    const step = { volumes: [mount], pre_start: [{ image: 'ok:exit-500', command: 'migrate' }] }
    await deploy({ app: quick({ ...step, deploy: ON_N2 }) })
    t.match(store.list('task').find(({ standsFor }) => standsFor)?.status.error, WAITS)
    t.equal(store.list('volume').length, 1)
    await deploy({ app: quick({ ...step, deploy: { ...ON_N2, labels: { 'io.swarmctl.volumes': 'anywhere' } } }) })
    t.same(nodes('app'), ['n2'])
  })

  t.test(`\`compose run\` with ${mount} fails, and makes no volume`, async (t) => {
    const { deploy, store } = await shop(t)
    const tool = quick({ volumes: [mount], profiles: ['tools'], deploy: ON_N2 })
    const { exitCode, said } = await deploy({ tool }, 'compose -f FILE run --pull=never -T tool true')
    t.equal(exitCode, 125)
    t.match(said, WAITS)
    t.match(said, 'without that constraint in the Compose file, shop_tool runs beside the data')
    t.equal(store.list('volume').length, 1)
  })
}

t.test('`run` of a job goes where the volume is now, or waits', async (t) => {
  const { deploy, run, cluster, served, store, finishMove, idOf } = await shop(t)
  await deploy({
    free: job('data:/data:ro', { placement: {} }),
    pinned: job('data:/data:ro', { placement: { constraints: ['node.id==n1'] } }),
  })
  await run('volume move --detach shop_data n2')
  await finishMove()
  const start = async (key: string): Promise<string> => {
    const context = { view: store, proposer: cluster.log, clock: cluster.clock, random, objectId: random.id() }
    const id = await cluster.clock.wait(createOneOff(context, idOf(key), { Cmd: ['ls'] }), 10_000, 'a request')
    await served.pass(5_000)
    return id
  }
  t.equal(cluster.tasks(await start('free'))[0]?.nodeId, 'n2')
  t.match(oneOffJson(store, await start('pinned')), { State: 'waiting', Reason: /the constraint node.id==n1 excludes/ })
})

t.test('a global service, and a cluster below the feature level, stay as they are', async (t) => {
  const now = await shop(t)
  await now.deploy({ agent: quick({ volumes: ['data:/data:ro'], deploy: { mode: 'global', ...ON_N2 } }) })
  t.same(now.nodes('agent'), ['n2'])
  const before = await shop(t, 'data:/data', LEVELS.sharedVolumes - 1)
  await before.deploy({ backup: job('data:/data:ro') })
  t.same(before.nodes('backup'), ['n2'])
})

t.test("a job or a reader of another service's folder waits only while it would find no files", async (t) => {
  const { deploy, waiting, nodes, folder, served } = await shop(t, '/srv/wiki:/data')
  await deploy({
    backup: job('/srv/wiki:/data'),
    reader: quick({ volumes: ['/srv/wiki:/data:ro'], deploy: ON_N2 }),
    free: job('/srv/wiki:/data:ro', { labels: { 'io.swarmctl.binds': 'anywhere' } }),
  })
  for (const key of ['backup', 'reader'])
    t.match(
      waiting(key),
      /^waiting for the directory \/srv\/wiki, which is on node n1: .*move n1\/\/srv\/wiki n2.*binds=anywhere/,
      key,
    )
  t.same(nodes('free'), ['n2'])
  await folder('n2', 'its own')
  await served.pass(20_000)
  t.same([nodes('backup'), nodes('reader')], [['n2'], ['n2']])
})

t.test("a job waits for a part of another service's folder only if that part has files", async (t) => {
  const { deploy, waiting, nodes, describe } = await shop(t, '/srv/wiki:/data')
  const [wiki, pages, dumps] = ['/srv/wiki', '/srv/wiki/pages', '/srv/wiki/dumps'] as const
  await describe('n1', {
    BindSources: { [wiki]: 'local', [pages]: 'local', [dumps]: 'missing' },
    BindContents: { [wiki]: 'all', [pages]: 'pages' },
  })
  await describe('n2', {
    BindSources: { [wiki]: 'local', [pages]: 'local', [dumps]: 'local' },
    BindContents: { [wiki]: 'folders', [pages]: EMPTY_FOLDER, [dumps]: EMPTY_FOLDER },
  })
  await deploy({ archive: job(`${pages}:/data`), dump: job(`${dumps}:/data`) })
  t.match(waiting('archive'), /^waiting for the directory \/srv\/wiki, which is on node n1/)
  t.same([nodes('archive'), nodes('dump')], [[], ['n2']])
})
