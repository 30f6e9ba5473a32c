// A copy's schedules, backups, entries in `status`, promotion and removal.

import t, { type Test } from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import type { CopyFill, DataPair } from '../../src/api/rbac/stack-copy.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import type { FoundVolume, Inventory, VolumeCommand } from '../../src/api/volumes/commands.ts'
import { COPIES_LABEL, KEPT_LABEL } from '../../src/api/volumes/labels.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { jobJson } from '../../src/manager/control/services/job-json.ts'
import { resumeJob, runJob } from '../../src/manager/control/services/jobs.ts'
import { promoteCopy } from '../../src/manager/control/stacks/change-copy.ts'
import { removeCopy } from '../../src/manager/control/stacks/remove-copy.ts'
import type { MaintenanceContext } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { backupHints } from '../../src/manager/problems/backups.ts'
import { copyHints, copyProblems } from '../../src/manager/problems/copies.ts'
import { authorizeChange } from '../../src/manager/rbac/authorize-change.ts'
import { storingCopy } from '../../src/manager/store/stack-record.ts'
import type { Transaction } from '../../src/manager/store/types.ts'
import { copyOf } from '../../src/manager/tasks/stack-copies.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { aCopy } from '../support/a-copy.ts'
import { mounting, startBackups } from './support/backup-cluster.ts'
import { CALLER, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'
import { inventory } from './support/volume-cluster.ts'

const HOUR_MS = 3_600_000
const OWN = { [STACK_LABEL]: 'shop' }

/** Makes "shop" a copy of "live". */
function mark({ cluster }: ReleasedStack, fill: Partial<CopyFill> = {}, AllowsOutside = true): Promise<number> {
  return cluster.write(storingCopy(cluster.store, 'shop', { ...aCopy(fill, 'live'), AllowsOutside }, 'mark', 0))
}

const promote = (shop: ReleasedStack): Promise<void> => shop.request((context) => promoteCopy(context, 'shop'))

t.test("a copy's schedule runs only by hand, and after the promotion from its next due time", async (t) => {
  const shop = await ReleasedStack.start(t)
  await mark(shop)
  await shop.deploy([shopJob('shop_mail', 'done', { Labels: { 'io.swarmctl.schedule': '*/10 * * * *' } })])
  const job = () => jobJson(shop.cluster.store, shop.service('shop_mail'), shop.cluster.clock.wallMs())
  await shop.pass(HOUR_MS / 2)
  t.same([job().Runs, job().Next, job().CopyOf], [[], undefined, 'live'])
  await t.rejects(
    shop.request((context) => resumeJob(context, 'shop_mail')),
    /stack promote shop/,
  )
  await shop.request((context) => runJob(context, 'shop_mail', 'ann'))
  await shop.pass(60_000)
  await promote(shop)
  await shop.pass(10_000)
  t.same(
    job().Runs.map(({ By }) => By),
    ['ann'],
  )
  await shop.pass(HOUR_MS / 6)
  t.same(
    job().Runs.map(({ By }) => By),
    ['schedule', 'ann'],
  )
})

t.test("backups leave out a copy's volumes and folders without an alarm, until it is promoted", async (t) => {
  const { shop, cluster, nodes, backUp, addVolume, shown } = await startBackups(t)
  await mark(shop)
  const Labels = { 'io.swarmctl.backups.binds': 'true' }
  const folder = mounting({ Type: 'bind', Source: '/srv/uploads', Target: '/d' })
  await shop.deploy([shopService('shop_web', 'ok', { ...folder, Labels })])
  await addVolume('n1', 'shop_data', { spec: { Name: 'shop_data', Labels: OWN } })
  await backUp()
  t.same([nodes.stores, shown(), backupHints(cluster.store, undefined)], [[], [], []])
  await promote(shop)
  await backUp()
  t.match(nodes.stores.join(), /(?=.*shop_data)(?=.*\/srv\/uploads)/)
})

t.test('a promotion is backed up at once, without a second read of other stacks', async (t) => {
  const { shop, cluster, nodes, backUp, addVolume, run } = await startBackups(t, '@yearly')
  await mark(shop)
  await shop.deploy([shopService('shop_web', 'ok')])
  await addVolume('n1', 'shop_data', { spec: { Name: 'shop_data', Labels: OWN } })
  await addVolume('n1', 'other')
  await backUp()
  await promote(shop)
  await cluster.clock.advance(120_000)
  t.match(nodes.stores, [/other/, /shop_data/])
  const { id } = run()
  await cluster.clock.advance(120_000)
  t.match([nodes.stores.length, run()], [2, { id, cause: 'promotion', hasFailed: false }])
})

t.test(
  'status has a hint for a copy, and a problem only if it lacks its data, which also bars the promotion',
  async (t) => {
    const shop = await ReleasedStack.start(t)
    const { store } = shop.cluster
    await t.rejects(promote(shop), /shop is no copy/)
    await mark(shop, { State: 'running' })
    await t.rejects(promote(shop), /still getting the data of live/)
    t.match(copyHints(store, undefined), [{ Summary: /copy of live, and is not backed up/, Command: /promote shop$/ }])
    t.same([copyProblems(store), copyHints(store, ['other'])], [[], []])
    await mark(shop, { State: 'failed', Error: 'the disk is full' })
    t.match([copyProblems(store).length, copyHints(store, undefined)[1]?.Summary], [0, /former data.*the disk is full/])
    await mark(shop, { State: 'failed', Error: 'the disk is full', HasData: false })
    t.match(copyProblems(store), [{ Cause: 'the disk is full', Advice: /--data-from live/, Command: /--volumes$/ }])
    await t.rejects(promote(shop), /lacks the data of live/)
  },
)

/** A copy without services, which a deployer removes who does not see its source. The nodes have what the records say. */
async function ended(
  t: Test,
  records: readonly (readonly [string, string, Partial<Volume>?])[],
  fill: Partial<CopyFill> = {},
) {
  const shop = await ReleasedStack.start(t)
  const { cluster } = shop
  const { store } = cluster
  await mark(shop, fill, false)
  for (const [nodeId, Name, over] of records) {
    const given = {
      spec: { Name, Labels: OWN },
      nodeId,
      storage: 'plain',
      presence: 'present',
      stamp: Name,
      ...over,
    } as const
    await cluster.write([{ kind: 'create', object: newVolume(`id${store.index}`, given) }])
  }
  const silent = new Set<string>()
  const sent: string[] = []
  /** the nodes that report a replica of each volume, and fail once to delete it */
  const failing = new Set<string>()
  const inventoryOf = (id: string): Inventory => ({
    ...inventory(...store.volumesOfNode(id).map(found)),
    copies: failing.has(id) ? store.list('volume').map((one) => ({ id: one.id, generations: [1], details: [] })) : [],
  })
  const found = ({ spec }: Volume): Partial<FoundVolume> => ({ name: spec.Name, labels: spec.Labels })
  const rights: Rights = { role: 'deployer', stacks: ['shop'] }
  const propose = (transaction: Transaction): Promise<number> => {
    for (const change of transaction) authorizeChange(store, { caller: CALLER, rights }, change)
    return cluster.log.propose(transaction)
  }
  const loops = {
    keeper: { isBusy: () => false },
    surveyor: {
      survey: async (id: string) => (silent.has(id) ? undefined : inventoryOf(id)),
      dropping: (work: () => unknown) => work(),
    },
    commands: {
      call: async (id: string, command: VolumeCommand) => {
        if (failing.delete(id)) throw new CodedError('STREAM_LOST', 'the stream is lost')
        sent.push(`${id} ${command.kind}${command.kind === 'remove' ? ` ${command.name}` : ''}`)
      },
    },
  }
  const remove = () =>
    shop.request((context) => {
      const all = { ...context, ...loops, rights, proposer: { propose }, signal: new AbortController().signal }
      return removeCopy(all as unknown as MaintenanceContext, 'shop', async () => [])
    })
  return { store, silent, failing, sent, remove }
}

const REPLICA = { nodeId: 'n2', generation: 1, takenAt: '', pauseMs: 0 }
const slots = [{ service: 'shop_db', serviceId: 's', slot: 1, stack: 'shop' }]

t.test(
  'the removal stops the fill, deletes volumes, replicas and kept data, and names what is not its own',
  async (t) => {
    const restore = { id: 'fill', forCopy: 'shop', snapshotId: '', takenAt: '', requestedAt: '', toNodeId: 'n1' }
    const { store, sent, remove } = await ended(
      t,
      [
        ['n1', 'shop_data', { copies: [REPLICA], restore }],
        ['n2', 'emptied', { spec: { Name: 'emptied', Labels: { [KEPT_LABEL]: 'shop_data' } } }],
        ['n1', 'live_data', { spec: { Name: 'live_data', Labels: { [STACK_LABEL]: 'live' } } }],
        ['n1', 'outside', { spec: { Name: 'outside', Labels: {} }, slots }],
        ['n1', '/srv/x', { spec: { Name: '/srv/x', Labels: {} }, storage: 'fixed', slots, restore }],
      ],
      { State: 'running', HasData: false },
    )
    const { Failed, Notes } = await remove()
    t.same([Failed, sent], [[], ['n2 remove emptied', 'n1 remove shop_data', 'n2 drop']])
    t.match(Notes.toSorted(), [/^The external volume outside on n1 stays/, /^The folder \/srv\/x on n1 stays/])
    t.same(
      store
        .list('volume')
        .map(({ spec }) => spec.Name)
        .sort(),
      ['live_data', 'outside'],
    )
    t.same(store.list('stack'), [])
  },
)

t.test('a node that does not answer keeps the mark, and the removal ends when it is repeated', async (t) => {
  const { store, silent, remove } = await ended(t, [
    ['n1', 'shop_data', { copies: [REPLICA] }],
    ['n1', 'shop_files'],
  ])
  silent.add('n2')
  t.match(await remove(), {
    Removed: [{ Name: 'shop_files' }],
    Failed: [{ Name: 'shop_data', Reason: /node n2 has data/ }],
  })
  t.match(copyOf(store, 'shop')?.Fill, { State: 'failed', HasData: false })
  silent.clear()
  t.match(await remove(), { Removed: [{ Name: 'shop_data' }] })
  t.equal(copyOf(store, 'shop'), undefined)
})

t.test('the removal waits for a silent node that may have an unfinished replica', async (t) => {
  const spec = { Name: 'shop_data', Labels: { ...OWN, [COPIES_LABEL]: '1' } }
  const { silent, remove } = await ended(t, [['n1', 'shop_data', { spec }]])
  silent.add('n2')
  t.match(await remove(), { Failed: [{ Name: 'shop_data', Reason: /node n2 may have a part of it/ }] })
})

t.test('a volume counts as removed only when its replicas are deleted', async (t) => {
  const { failing, sent, remove } = await ended(t, [['n1', 'shop_data', { copies: [REPLICA] }]])
  failing.add('n2')
  t.same([(await remove()).Failed, sent], [[], ['n1 remove shop_data', 'n2 drop']])
})

t.test('the removal deletes a replica that was set aside after its volume had gone', async (t) => {
  const kept = (name: string) =>
    ['n2', `${name}.lost-copy`, { spec: { Name: `${name}.lost-copy`, Labels: { [KEPT_LABEL]: name } } }] as const
  const Pairs = [{ To: 'shop_data' } as DataPair]
  const { sent, remove } = await ended(t, [kept('shop_data'), kept('live_data')], { Pairs })
  await remove()
  t.same(sent, ['n2 remove shop_data.lost-copy'])
})

t.test("a deployer changes only a copy's mark, and lets its data out only if he sees the source", async (t) => {
  const { store } = await ended(t, [['n1', 'shop_data']])
  const stored = store.byName('stack', 'shop')!
  const copy = stored.copy!
  const may = (stacks: readonly string[], transaction: Transaction, role: Rights['role'] = 'deployer'): boolean => {
    try {
      for (const change of transaction) authorizeChange(store, { caller: CALLER, rights: { role, stacks } }, change)
      return true
    } catch {
      return false
    }
  }
  const marks = [undefined, { ...copy, AllowsOutside: true }, { ...copy, Fill: { ...copy.Fill, ID: 'next' } }]
  const changes = [
    ...marks.map((one) => storingCopy(store, 'shop', one, 'id', 0)),
    storingCopy(store, 'new', copy, 'id', 0),
  ]
  for (const change of changes) {
    const all = ['shop', 'new', 'live']
    t.same(
      [may(all, change), may(['shop', 'new'], change), may(['live'], change), may(all, change, 'operator')],
      [true, false, false, false],
    )
  }
  const object = { ...stored, exceptions: { ...stored.exceptions, folders: ['/srv'] } }
  t.notOk(may(['shop', 'live'], [{ kind: 'update', object, expectedVersion: stored.meta.version }]))
})
