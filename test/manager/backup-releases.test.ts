// Backups beside releases with migrations: neither starves, and a stack's volumes are read between two migrations.

import t, { type Test } from 'tap'
import { REPOSITORY_ID } from '../../src/api/backups/records.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { parseTime, sleep } from '../../src/lib/time/clock.ts'
import { createNetwork } from '../../src/manager/control/networks/networks.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { startBackups } from './support/backup-cluster.ts'
import { database } from './support/database-cluster.ts'
import { after, shopJob, shopService } from './support/released-stack.ts'
import { stepped, stepRuns } from './support/stepped-stack.ts'

const MINUTE_MS = 60_000
const FORMS = {
  pre_start: (version: number) => [
    stepped('web', `ok:${version}`, {}, [{ image: 'exit-8000' }, { image: 'exit-2000' }]),
  ],
  job: (version: number) => [
    shopJob('migrate', `exit-10000:${version}`),
    shopService('web', `ok:${version}`, after('migrate:completed')),
  ],
} satisfies Record<string, (version: number) => readonly ServiceSpec[]>

/** The stack `shop` has the volumes `a`, `m` and `z` on n1, and each takes `readMs` to store. */
async function start(t: Test, readMs: number) {
  const made = await startBackups(t)
  const { shop, cluster, nodes, addVolume } = made
  const add = (Name: string, stack: string, nodeId = 'n1') =>
    addVolume(nodeId, Name, { spec: { Name, Labels: { [STACK_LABEL]: stack } } })
  await shop.deploy([shopService('web', 'ok')])
  for (const name of ['a', 'm', 'z']) await add(name, 'shop')
  nodes.before = (_, { kind }) => (kind === 'store-volumes' ? sleep(cluster.clock, readMs) : undefined)
  const reason = () => shop.history.at(-1)?.steps.find(({ reason }) => reason?.includes('backup'))?.reason
  return { ...made, add, reason }
}

for (const [form, release] of Object.entries(FORMS)) {
  for (const [readMs, reads] of [
    [10_000, 3],
    [50_000, 6],
  ] as const) {
    t.test(`a run with reads of ${readMs} ms succeeds although a ${form} migration lands every minute`, async (t) => {
      const { shop, cluster, nodes, states, run, request } = await start(t, readMs)
      await shop.submit(release(0))
      await cluster.clock.advance(3_000)
      await request()
      for (let version = 1; version <= 40 && !run()?.endedAt; version++) {
        await cluster.clock.advance(version === 1 ? 30_000 : MINUTE_MS)
        await shop.submit(release(version))
      }
      t.match(run(), { cause: 'user', hasFailed: false })
      t.ok(parseTime(run().endedAt) - parseTime(run().startedAt) < reads * readMs + MINUTE_MS)
      t.same([nodes.stores.length, states], [reads, [[]]])
      const times = cluster.store.list('volume').map(({ backup }) => parseTime(backup!.stored!.takenAt))
      t.ok(Math.max(...times) - Math.min(...times) < 2 * readMs + 1_000, 'the volumes are read in one go')
      t.equal((await shop.endOf(shop.history.at(-1)!)).state, 'live')
    })
  }
}

t.test(
  'a release names its wait, which a new leader keeps, and which does not count against its time limit',
  async (t) => {
    const { shop, cluster, nodes, elect, request, ended, reason } = await start(t, 15_000)
    const id = await request()
    await cluster.clock.advance(1_000)
    const { release } = await shop.submit(FORMS.pre_start(1), { TimeoutMs: 30_000, RollbackOnFailure: true })
    await cluster.clock.advance(5_000)
    elect()
    cluster.elect()
    await cluster.clock.advance(35_000)
    t.match(reason(), /^its migration waits for the backup that is under way, until \S+Z at most\. /)
    t.match(reason(), /To end the wait, .*`swarmctl backup off`.* until `swarmctl backup init`/)
    t.same(stepRuns(shop), [])
    t.match(await ended(id), { hasFailed: false })
    await cluster.clock.advance(1_000)
    t.same([stepRuns(shop).length, nodes.stores.length], [1, 4])
    t.equal((await shop.endOf(release)).state, 'live')
  },
)

t.test('a long first read holds a release for a minute, and a stack is read again only after the others', async (t) => {
  const { shop, cluster, nodes, add, request, ended, shown } = await start(t, 0)
  await add('posts', 'wiki', 'n2')
  nodes.before = (nodeId, { kind }) =>
    nodeId === 'n2' && kind === 'store-volumes' ? sleep(cluster.clock, 20 * MINUTE_MS) : undefined
  const id = await request()
  await cluster.clock.advance(1_000)
  await shop.submit(FORMS.pre_start(1))
  await cluster.clock.advance(2 * MINUTE_MS)
  t.equal(shop.history.at(-1)?.state, 'live')
  t.match(shown(), ['n1/a pending the migration web has run since its snapshot, so its stack is read again at the end'])
  t.match(await ended(id), { hasFailed: false })
  t.equal(nodes.stores.length, 7)
})

t.test("a migration outdates the volume of another stack's database, if it may be a client", async (t) => {
  for (const [network, hasOwn, host, reads] of [
    ['back', false, '', 2],
    ['front', false, '', 1],
    ['back', true, 'own', 1],
    ['back', true, 'db', 2],
  ] as const) {
    const { shop, cluster, nodes, addVolume, request, ended } = await startBackups(t)
    for (const Name of ['back', 'front']) await shop.request((context) => createNetwork(context, { Name }))
    const Mounts = [{ Type: 'volume', Source: 'pg', Target: '/var/lib/postgresql/data' }] as const
    const db = database({ stack: 'pg', container: { Mounts } })
    const Networks = [{ Target: cluster.store.byName('network', 'back')!.id }]
    await cluster.create('db', { ...db, TaskTemplate: { ...db.TaskTemplate, Networks } })
    await cluster.clock.advance(10_000)
    await cluster.write([updated(cluster.store.volumesNamed('pg')[0]!, { presence: 'present', stamp: 's' })])
    await addVolume('n3', 'slow')
    nodes.before = (nodeId, { kind }) =>
      nodeId === 'n3' && kind === 'store-volumes' ? sleep(cluster.clock, 5 * MINUTE_MS) : undefined
    const id = await request()
    await cluster.clock.advance(10_000)
    const ContainerSpec = { Env: [`URL=postgres://${host}:5432`] }
    await shop.submit([
      ...(hasOwn ? [shopService('own', 'ok', { TaskTemplate: { ContainerSpec: { Command: ['postgres'] } } })] : []),
      stepped('web', 'ok', { TaskTemplate: { ContainerSpec, Networks: [{ Target: network }] } }, [
        { image: 'exit-500' },
      ]),
    ])
    t.match(await ended(id), { hasFailed: false })
    t.equal(nodes.stores.filter((one) => one.includes('pg')).length, reads, `${network} ${host}`)
  }
})

t.test('no release waits that has no migration, nor a rollback, nor any once backups are off', async (t) => {
  const { shop, cluster, request } = await start(t, 10 * MINUTE_MS)
  await request()
  await cluster.clock.advance(1_000)
  const startMs = cluster.clock.nowMs()
  await shop.deploy([shopService('web', 'ok:2')])
  await shop.rollBack()
  await shop.submit(FORMS.pre_start(3))
  await cluster.clock.advance(1_000)
  await cluster.write([{ kind: 'remove', objectKind: 'repository', id: REPOSITORY_ID }])
  await cluster.clock.advance(1_000)
  t.equal(stepRuns(shop).length, 1)
  t.ok(cluster.clock.nowMs() - startMs < MINUTE_MS - 5_000)
})

t.test('the wait names no command that a recovered cluster refuses', async (t) => {
  const { shop, cluster, request, reason } = await start(t, 10 * MINUTE_MS)
  const repository = cluster.store.get('repository', REPOSITORY_ID)!
  await cluster.write([updateTo({ ...repository, recovery: {} as NonNullable<typeof repository.recovery> })])
  await request()
  await cluster.clock.advance(1_000)
  await shop.submit(FORMS.pre_start(1))
  await cluster.clock.advance(1_000)
  t.match(reason(), /at most$/)
})

t.test('a run waits for all steps of a release that has begun, but not for its new tasks', async (t) => {
  const { shop, cluster, nodes, backUp } = await start(t, 0)
  const watched = { UpdateConfig: { Monitor: 3_600e9 } }
  await shop.submit([stepped('web', 'ok:2', watched, [{ image: 'exit-8000' }, { image: 'exit-8000' }])])
  await cluster.clock.advance(3_000)
  const { hasFailed, startedAt, endedAt } = await backUp()
  t.same([hasFailed, nodes.stores.length, stepRuns(shop).length, shop.history.at(-1)?.state], [false, 3, 2, 'running'])
  const tookMs = parseTime(endedAt) - parseTime(startedAt)
  t.ok(tookMs > 13_000 && tookMs < 20_000, `${tookMs} ms`)
})

t.test(
  'no other volume comes between those of a stack, and a retry reads the whole stack, the failed one first',
  async (t) => {
    const { cluster, nodes, add, run, backUp } = await start(t, 0)
    await add('b', 'wiki')
    nodes.before = (_, command) => {
      if (command.kind === 'store-volumes' && command.volumes[0]?.source.name === 'm' && run().retries === 0)
        throw new CodedError('HOOK_FAILED', 'the hook has failed')
    }
    await backUp()
    await cluster.clock.advance(2 * MINUTE_MS)
    t.match(run(), { cause: 'retry', hasFailed: false })
    t.same(nodes.stores, ['n1 a', 'n1 m', 'n1 z', 'n1 b', 'n1 m', 'n1 a', 'n1 z'])
  },
)
