// The leader's runs of backups, on the real store and controllers.

import t from 'tap'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { changeRepository, requireRepository } from '../../src/manager/backups/repository.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { mounting, startBackups as start } from './support/backup-cluster.ts'
import { after, shopJob, shopService } from './support/released-stack.ts'
import { finishStep, runningStep, stepped } from './support/stepped-stack.ts'
import { DATA, labelled, record, report } from './support/volume-cluster.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

t.test(
  'a run reads a task’s volumes together, leaves out those that opt out, and names what it cannot cover',
  async (t) => {
    const { shop, cluster, nodes, backUp, addVolume, shown } = await start(t)
    const logs = { ...DATA, Source: 'logs', Target: '/logs' }
    const cache = labelled({ backup: 'false' }, { ...DATA, Source: 'cache', Target: '/cache' })
    await shop.deploy([shopService('db', 'ok', mounting(labelled({ 'copy-hook': 'sync' }), logs, cache))])
    await report(cluster, 'n1', {}, { name: 'logs', stamp: 's2' }, { name: 'cache', stamp: 's3' })
    const upload = { Type: 'bind', Source: '/srv/uploads', Target: '/var/log/uploads' } as const
    const global = {
      ...mounting(upload, { ...upload, Source: '/etc/shop', Target: '/etc/shop', ReadOnly: true }),
      Mode: { Global: {} },
    }
    await cluster.create('web', shopService('web', 'ok', global))
    await cluster.untilRunning('web', 1)
    await addVolume('n2', 'unused')
    await addVolume('n2', 'nfs', { storage: 'shared' })
    await addVolume('n3', '/srv/files', { storage: 'fixed', presence: 'expected' })
    t.match(await backUp(), { hasFailed: false, number: 1 })
    t.same(nodes.stores.toSorted(), ['n1 data,logs', 'n2 unused'])
    t.same(shown(), [
      'n1//srv/uploads skipped it is a bind mount',
      'n1/data stored',
      'n1/logs stored',
      'n2/nfs skipped it is on shared or temporary storage',
      'n2/unused stored',
    ])
    const sent = nodes.sent.flatMap(({ command }) => (command.kind === 'store-volumes' ? command.volumes : []))
    t.match(
      sent.find(({ source }) => source.name === 'data'),
      { hook: 'sync', identity: { stack: 'shop', service: 'db', slot: 1, node: 'n1' } },
    )
    const trim = nodes.sent.find(({ nodeId, command }) => nodeId === 'n1' && command.kind === 'trim-local-copies')
    t.same(trim?.command.kind === 'trim-local-copies' && trim.command.keep.toSorted(), ['data', 'logs'])
    t.match(await backUp(), { number: 2 })
  },
)

t.test('a failure stops no other volume, and only the failed ones are retried, after growing delays', async (t) => {
  const { cluster, nodes, states, run, backUp, addVolume, shown } = await start(t)
  for (const nodeId of ['n1', 'n2', 'n3']) await addVolume(nodeId, 'data')
  await cluster.takeDown('n3')
  nodes.before = (nodeId, { kind }) => {
    if (nodeId === 'n1' && kind === 'store-volumes') throw new CodedError('HOOK_FAILED', 'the hook has failed')
  }
  t.match(await backUp(), { hasFailed: true })
  t.same(shown(), [
    'n1/data failed node n1 could not store it: the hook has failed',
    'n2/data stored',
    'n3/data failed node n3 cannot store it: it is down',
  ])
  t.same([states.length, requireRepository(cluster.store).succeededAt], [1, ''])
  await cluster.clock.advance(4 * MINUTE_MS)
  t.match(run(), { cause: 'retry', retries: 1, hasFailed: true })
  nodes.before = () => undefined
  await cluster.bringBack('n3')
  await cluster.clock.advance(HOUR_MS)
  t.match(run(), { retries: 2, hasFailed: false })
  t.same(nodes.stores.toSorted(), ['n1 data', 'n1 data', 'n1 data', 'n2 data', 'n3 data'])
  t.equal(requireRepository(cluster.store).succeededAt, run().endedAt)
})

t.test('a marked snapshot fails the run and its own volume, which keeps its last snapshot', async (t) => {
  const { shop, cluster, nodes, backUp, shown } = await start(t)
  await shop.deploy([shopService('db', 'ok', mounting(DATA, { ...DATA, Source: 'logs', Target: '/logs' }))])
  await report(cluster, 'n1', {}, { name: 'logs', stamp: 's2' })
  await backUp()
  const { stored } = record(cluster, 'n1').backup!
  const logs = () => cluster.store.volumeAt('n1', 'logs')?.backup
  const ofMoment = logs()?.stored
  nodes.inconsistent.add('data')
  await backUp()
  t.match(await backUp(), { hasFailed: true })
  t.same(shown(), [
    'n1/data failed its snapshot ffffffff is marked as inconsistent, because it was written',
    'n1/logs stored',
  ])
  t.same(record(cluster, 'n1').backup?.stored, stored)
  t.same(logs()?.matching, ofMoment, 'the other one keeps the snapshot that fits it')
  nodes.inconsistent.clear()
  await backUp()
  t.equal(logs()?.matching, undefined)
})

t.test('a store that does not work pauses no container', async (t) => {
  const { nodes, backUp, addVolume } = await start(t)
  await addVolume('n1', 'data')
  nodes.before = () => Promise.reject(new CodedError('REPOSITORY_UNREACHABLE', 'no answer'))
  t.match(await backUp(), { hasFailed: true, error: 'no answer' })
  t.same(nodes.stores, [])
})

t.test('a new leader continues the run, and repeats only what was under way', async (t) => {
  const { cluster, nodes, states, elect, request, ended, addVolume } = await start(t)
  for (const name of ['a', 'b', 'c']) await addVolume('n1', name)
  nodes.before = () => (nodes.stores.length === 2 ? new Promise(() => {}) : undefined)
  const id = await request()
  await cluster.clock.advance(MINUTE_MS)
  t.same(nodes.stores, ['n1 a', 'n1 b'], 'a node stores one volume at a time')
  elect()
  t.match(await ended(id), { hasFailed: false, number: 1 })
  t.same([nodes.stores, states.length], [['n1 a', 'n1 b', 'n1 b', 'n1 c'], 1])
})

t.test('a request during a run gets a run of its own, which later requests share', async (t) => {
  const { cluster, nodes, busy, request, ended, addVolume } = await start(t)
  await addVolume('n1', 'a')
  await addVolume('n1', 'b')
  busy.add('n1-b')
  const first = await request()
  await cluster.clock.advance(MINUTE_MS)
  t.same(nodes.stores, ['n1 a'], 'a copy that is under way goes first')
  const second = await request()
  t.same([second === first, await request()], [false, second])
  busy.clear()
  await ended(second)
  t.same(nodes.stores, ['n1 a', 'n1 b', 'n1 a', 'n1 b'])
})

t.test('a run waits for a move, but not for ever', async (t) => {
  const { cluster, nodes, request, ended, addVolume, shown } = await start(t)
  const move = { id: 'm', toNodeId: 'n2', cause: 'user', phase: 'copying' } as const
  for (const name of ['a', 'b']) await addVolume('n1', name, { move: { ...move, id: name } })
  const id = await request()
  await cluster.clock.advance(MINUTE_MS)
  t.same([nodes.stores, shown()[0]], [[], 'n1/a pending its move to node n2 has not ended'])
  await cluster.write([updated(record(cluster, 'n1', 'a'), { move: undefined, nodeId: 'n2' })])
  await ended(id)
  t.same(shown(), ['n2/a stored', 'n1/b failed its move to node n2 has not ended'])
})

t.test('the schedule makes up missed runs with one, also after a clock was ahead', async (t) => {
  const { shop, cluster, states, run } = await start(t, '@every 1h')
  await cluster.clock.advance(3 * HOUR_MS + MINUTE_MS)
  t.same([states.length, run().cause], [3, 'schedule'])
  for (const [offsetMs, count] of [
    [-48 * HOUR_MS, 4],
    [48 * HOUR_MS, 5],
  ] as const) {
    await shop.request((context) =>
      changeRepository(context, () => ({ servedUntilMs: cluster.clock.wallMs() + offsetMs })),
    )
    await cluster.clock.advance(MINUTE_MS)
    t.equal(states.length, count)
  }
})

t.test('a rehearsal starts no run, and a restored cluster drops the run that has stored its state', async (t) => {
  const { shop, cluster, nodes, states, busy, elect, run, request, addVolume } = await start(t, '@every 1h')
  await addVolume('n1', 'a')
  busy.add('n1-a')
  await request()
  await cluster.clock.advance(1_000)
  const recovery = { at: '', stateTakenAt: '', isRehearsal: true, writer: 'w', ancestors: [], images: [], notices: [] }
  await shop.request((context) => changeRepository(context, () => ({ recovery })))
  await cluster.write([updateTo({ ...cluster.store.cluster()!, history: { id: 'h', nodeIds: [] } })])
  elect()
  busy.clear()
  await cluster.clock.advance(2 * HOUR_MS)
  t.same([run(), nodes.stores, states], [undefined, [], []])
  await t.rejects(request(), /this cluster is a rehearsal/)
})

t.test('a volume is stored again if its stack is migrated before the state is stored', async (t) => {
  const { shop, cluster, nodes, states, hooks, request, ended, backUp, addVolume, shown } = await start(t)
  const db = shopService('db', 'ok', mounting(DATA))
  const release = (version: string) => [
    db,
    shopJob('migrate', `exit-5000:${version}`),
    shopService('web', `ok:${version}`, after('migrate:completed')),
  ]
  await shop.deploy(release('v1'))
  await report(cluster, 'n1', {})
  await addVolume('n2', 'blog', { spec: { Name: 'blog', Labels: { [STACK_LABEL]: 'blog' } } })
  await backUp()
  t.equal(nodes.stores.length, 2, 'an earlier migration does not count')
  let resume = (): void => {}
  hooks.images = () => new Promise<void>((resolve) => (resume = resolve))
  const id = await request()
  await cluster.clock.advance(MINUTE_MS)
  await shop.submit(release('v2'))
  await cluster.clock.advance(2_000)
  resume()
  await cluster.clock.advance(1_000)
  t.same(shown(), ['n2/blog stored', 'n1/data pending the migration migrate has not ended'])
  t.match(await ended(id), { hasFailed: false })
  t.same([nodes.stores.filter((one) => one === 'n2 blog').length, states], [2, [[], []]])
})

t.test('a pre_start step that does not end delays the snapshot, and then fails the run until a retry', async (t) => {
  const { shop, cluster, nodes, states, outcomes, run, backUp, shown } = await start(t)
  await shop.deploy([shopService('db', 'ok:v1', mounting(DATA))])
  await report(cluster, 'n1', {})
  await shop.submit([stepped('db', 'ok:v2', mounting(DATA), [{ 'x-timeout': '2h' }])])
  await runningStep(shop)
  t.match(await backUp(), { hasFailed: true })
  t.same([nodes.stores, shown()], [['n1 data'], ['n1/data failed its snapshot may lack changes of the migration db']])
  await finishStep(shop)
  await cluster.clock.advance(5 * MINUTE_MS)
  t.match(run(), { cause: 'retry', hasFailed: false })
  t.same(states, [['db'], []])
  t.same(outcomes, [[{ stack: 'shop', node: 'n1', name: 'data', migration: 'db' }], []])
})
