// Pruning, stale locks, reading back, problems and hints, with the leader's real runs on a model of the repository.

import t from 'tap'
import { DRAFT_TIME_MS, draftTag, parseSnapshot, tagsOf } from '../../src/api/backups/snapshot-tags.ts'
import { IDENTITY_FILE } from '../../src/api/backups/state-keys.ts'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { duePart, PARTS } from '../../src/manager/backups/read-back.ts'
import { changeRepository, requireRepository } from '../../src/manager/backups/repository.ts'
import { runsJson } from '../../src/manager/control/backups/runs.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { sealedWith } from '../sim/machine/simulated-repository.ts'
import { BackedUp, DAY_MS, HOUR_MS, MINUTE_MS } from './support/backed-up.ts'
import { problemsOf } from './support/problem-watch.ts'

t.test('a run prunes by the settings of the cluster and of each volume, and leaves foreign snapshots', async (t) => {
  const shop = await BackedUp.start(t)
  const { repository } = shop
  await shop.addVolume('long', { 'io.swarmctl.backup.history': 'days=7' })
  const origin = { clusterId: shop.c.store.cluster()!.id, writer: 'recovered', runId: 'r', number: 1 }
  const foreign = [
    ['nightly'],
    ...[origin, { ...origin, clusterId: 'other' }].map((one) => tagsOf(one, { kind: 'state', uses: [] })),
  ]
  const ids = foreign.map((tags) => repository.add(tags, 1_000))
  t.match(await shop.daily(9), { hasFailed: false, steps: { prune: { message: 'removed 3 old snapshots' } } })
  t.same([shop.count('shop_data'), shop.count('long'), shop.count('state')], [5, 7, 5 + 2])
  t.ok(ids.every((id) => repository.snapshots.has(id)))
  t.notOk(repository.hasUnusedData)
  await shop.c.write([{ kind: 'remove', objectKind: 'volume', id: 'long' }])
  await shop.daily(9)
  t.equal(shop.count('long'), 7, 'the history of a removed volume stays')
})

t.test('a run forgets the drafts of proved snapshots, and prunes no data for that', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.daily()
  const proved = shop.repository.snapshots.get(shop.lastSnapshot('shop_data'))!
  const draft = shop.repository.add([...proved.tags, draftTag(parseSnapshot(proved)!.timeMs)], DRAFT_TIME_MS)
  t.match(await shop.daily(), { hasFailed: false })
  t.same([shop.repository.snapshots.has(draft), shop.count('shop_data')], [false, 2])
  t.notOk(shop.sent.some(({ kind }) => kind === 'prune-repository'))
})

t.test('a failing volume is a problem, and keeps its snapshots, while the others are pruned', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.addVolume('blog_data', { [STACK_LABEL]: 'blog' })
  await shop.daily(5)
  const data = shop.disk.volumes.get('blog_data')!
  shop.disk.volumes.delete('blog_data')
  await shop.label({ 'io.swarmctl.backups.history': 'days=1' })
  await shop.daily(2)
  t.same([shop.count('blog_data'), shop.count('shop_data') < 5], [5, true])
  t.same(shop.problems(), ['warning backup: the backup of volume blog_data has failed'])
  t.match(problemsOf(shop.c), [{ Stack: 'blog', Cause: /^the last snapshot is from .*was removed from this node/ }])
  const seenBy = (stack: string) =>
    shop.status(scopedView(shop.c.store, { role: 'deployer', stacks: [stack] })).Problems
  t.same([seenBy('blog').length, seenBy('shop').length], [1, 0])
  shop.disk.volumes.set('blog_data', data)
  await shop.daily()
  t.same(shop.problems(), [])
})

t.test('a store that is down is one problem, for admins, which lasts while a retry runs', async (t) => {
  const shop = await BackedUp.start(t)
  shop.repository.fault = 'down'
  await shop.daily()
  const lists = new Set<string>()
  shop.before = () => lists.add(shop.problems().join())
  await shop.c.clock.advance(10 * MINUTE_MS)
  t.same([...lists], ['warning backup: the last backup has failed'])
  t.same(shop.status(scopedView(shop.c.store, { role: 'viewer' })).Problems, [])
  shop.repository.fault = undefined
  await shop.c.clock.advance(20 * MINUTE_MS)
  t.same(shop.problems(), [])
})

t.test('a backup is overdue 12 hours after the due time that it has missed', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.daily()
  t.same(shop.problems(100 * DAY_MS), [], 'not without a schedule')
  await shop.label({ 'io.swarmctl.backups.schedule': '@every 1h' })
  await shop.daily()
  t.same(shop.problems(11 * HOUR_MS), [])
  t.same(shop.problems(14 * HOUR_MS).toSorted(), [
    'critical backup: the backup of the cluster is overdue',
    'critical backup: the backup of volume shop_data is overdue',
  ])
})

t.test('an append-only store causes no failure, and gets one attempt to delete in a run', async (t) => {
  const shop = await BackedUp.start(t)
  shop.repository.isAppendOnly = true
  await shop.daily(8)
  shop.sent.length = 0
  t.match(await shop.daily(), { hasFailed: false, steps: { prune: { message: /the store refuses deletions/ } } })
  t.same(
    shop.sent.flatMap((one) => (one.kind === 'forget-snapshots' ? one.ids.length : [])),
    [1],
  )
  t.same([shop.count('shop_data'), shop.problems()], [9, []])
})

t.test("a live lock is never broken, and another machine's stale one goes after half an hour", async (t) => {
  const shop = await BackedUp.start(t)
  const { repository, c } = shop
  await shop.daily(5)
  let id = repository.lock('laptop', false)
  for (let round = 0; round < 3; round++) {
    t.match(await shop.daily(), { hasFailed: false, steps: { prune: { message: /another restic has locked/ } } })
    t.ok(repository.locks.delete(id))
    id = repository.lock('laptop', false)
    await c.clock.advance(HOUR_MS)
  }
  await shop.daily()
  await c.clock.advance(25 * MINUTE_MS)
  await shop.daily()
  t.ok(repository.locks.has(id), 'although the wall clock has jumped')
  await c.clock.advance(6 * MINUTE_MS)
  await shop.daily()
  t.same([repository.locks.size, shop.count('state')], [0, 5])
})

t.test("the exclusive lock of a node's killed restic goes at once", async (t) => {
  const shop = await BackedUp.start(t)
  shop.repository.locks.get(shop.repository.lock('n1', true))!.isAlive = false
  t.match(await shop.daily(), { hasFailed: false })
})

t.test('a restore that begins stops the pruning, and a later run completes it', async (t) => {
  const shop = await BackedUp.start(t)
  const { repository } = shop
  await shop.daily(5)
  const [snapshotId = ''] = repository.snapshots.keys()
  const restore = { id: 'r', snapshotId, takenAt: '', requestedAt: '', toNodeId: '' }
  shop.before = async ({ kind }) => {
    repository.fault = kind === 'forget-snapshots' ? 'slow' : undefined
    if (kind === 'forget-snapshots') await shop.changeVolume('shop_data', { restore })
  }
  t.match(await shop.daily(), { hasFailed: false, steps: { prune: { message: /a restore is reading/ } } })
  await shop.daily(2)
  t.ok(repository.snapshots.has(snapshotId))
  shop.before = () => (repository.fault = undefined)
  await shop.changeVolume('shop_data', { restore: undefined })
  await shop.daily()
  t.same([shop.count('state'), repository.hasUnusedData], [5, false])
})

t.test('each day reads the next part, also after a wrong clock', async (t) => {
  const at = '2026-01-01T00:00:00Z'
  const partAfter = (part: number, hours: number) => duePart({ part, at }, Date.parse(at) + hours * HOUR_MS)
  t.same([partAfter(1, 19), partAfter(1, 23), partAfter(PARTS, 24), partAfter(4, -10_000)], [undefined, 2, 1, 5])
})

t.test('damage is a critical problem and stops the pruning, until its part can be read', async (t) => {
  const shop = await BackedUp.start(t)
  shop.repository.damagedPart = 3
  await shop.daily(2)
  t.same(shop.problems(), [])
  t.match(await shop.daily(5), { hasFailed: true, steps: { prune: { message: /damaged/ } } })
  t.same(shop.problems(), ['critical backup: a part of the backups cannot be read'])
  t.ok(shop.count('shop_data') >= 7)
  shop.repository.damagedPart = undefined
  t.match(await shop.daily(), { hasFailed: false, steps: { check: { message: /part 3 of/ } } })
  t.same(shop.problems(), [])
})

const DAMAGE = 'critical backup: a part of the backups cannot be read'

t.test('after damage that a restore has met, runs store but fail and do not prune, until a repair', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.daily(5)
  await shop.meetDamage(shop.lastSnapshot('shop_data'))
  t.match(await shop.daily(3), {
    hasFailed: true,
    steps: { prune: { message: /damaged/ }, check: { hasFailed: true } },
  })
  t.same([shop.problems(), shop.count('shop_data')], [[DAMAGE], 8])
  t.match(await shop.repair(), {
    hasFailed: false,
    steps: { check: { message: 'the repository is whole' }, prune: { message: /^removed/ } },
  })
  t.same([shop.problems(), [...shop.repository.damaged]], [[], []])
  t.match(await shop.daily(), { hasFailed: false, steps: { prune: { message: /^removed/ } } })
})

t.test('a repair names the snapshots that it cannot mend, and removes them only on request', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.daily()
  const id = shop.lastSnapshot('state')
  await shop.meetDamage(id)
  t.match(await shop.repair(), { hasFailed: true, steps: { check: { message: `${id.slice(0, 8)} (state)` } } })
  t.match(await shop.daily(), { hasFailed: true })
  t.same([shop.problems(), shop.repository.snapshots.has(id)], [[DAMAGE], true])
  t.match(await shop.repair(true), { hasFailed: false })
  t.same([shop.problems(), shop.repository.snapshots.has(id)], [[], false])
})

t.test("a repair removes an unreadable snapshot on request, but never another program's", async (t) => {
  const shop = await BackedUp.start(t)
  const { repository } = shop
  await shop.daily()
  const id = shop.lastSnapshot('state')
  await shop.daily()
  repository.rot(id)
  t.match(await shop.daily(), { steps: { state: { hasFailed: false }, check: { hasFailed: true } } })
  t.match(await shop.repair(), { steps: { check: { message: /--forget" removes the unreadable ones/ } } })
  t.same([shop.problems(), [...repository.unreadable]], [[DAMAGE], [id]])
  const foreign = repository.add([], 0)
  repository.damage(foreign)
  t.match(await shop.repair(true), {
    steps: { check: { message: `1 snapshot could not be stored again: ${foreign.slice(0, 8)}` } },
  })
  t.same([[...repository.unreadable], repository.snapshots.has(foreign)], [[], true])
  repository.forget([foreign])
  t.match(await shop.repair(true), { hasFailed: false })
  t.same(shop.problems(), [])
})

t.test('a run fails for a missing pack, also when no part of the data is due', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.daily()
  const { readBack } = requireRepository(shop.c.store)
  t.match(await shop.runNow(), { hasFailed: false })
  t.same(requireRepository(shop.c.store).readBack, readBack, 'the next part is not put off')
  shop.repository.lacksPack = true
  t.match(await shop.runNow(), { hasFailed: true, steps: { check: { message: 'a pack is missing' } } })
  t.same(shop.problems(), [DAMAGE])
  t.match(await shop.repair(), { hasFailed: false })
  t.same(shop.problems(), [])
})

t.test('a read that began before the end of a repair does not raise the damage again', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.daily()
  await shop.meetDamage(shop.lastSnapshot('shop_data'))
  const records = [requireRepository(shop.c.store)]
  shop.before = ({ kind }) => kind === 'store-volumes' && records.push(requireRepository(shop.c.store))
  await shop.repair()
  for (const before of records) await shop.reportDamage(before)
  t.same([records.length, shop.problems()], [2, []])
  await shop.reportDamage(requireRepository(shop.c.store))
  t.same(shop.problems(), [DAMAGE])
})

t.test('a repair names the restore that keeps it from removing a snapshot', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.addVolume('probe')
  await shop.daily()
  const snapshotId = shop.lastSnapshot('state')
  await shop.meetDamage(snapshotId)
  await shop.changeVolume('probe', { restore: { id: 'r', snapshotId, takenAt: '', requestedAt: '', toNodeId: '' } })
  const { message } = (await shop.repair(true)).steps.check!
  t.match(message, '"swarmctl backup restore --stop probe"')
  t.notMatch(message, /--forget|--partial/)
  await shop.changeVolume('probe', { restore: undefined })
  t.match(await shop.repair(true), { hasFailed: false })
})

t.test('the run that finds damage removes no snapshot', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.daily(5)
  shop.repository.lacksPack = true
  t.match(await shop.daily(), { hasFailed: true, steps: { prune: { message: /damaged/ } } })
  t.equal(shop.count('shop_data'), 6)
})

t.test('a state that cannot be read back fails its run, and counts as damage', async (t) => {
  const shop = await BackedUp.start(t)
  shop.before = (command) => command.kind === 'fetch-file' && shop.repository.damage(command.snapshotId)
  t.match(await shop.daily(), { steps: { state: { hasFailed: true } } })
  shop.before = () => undefined
  t.match(await shop.daily(), { hasFailed: true })
  t.same(shop.problems(), [DAMAGE])
})

t.test('a run fails when restic has replaced the key of the password, and not for another key', async (t) => {
  const shop = await BackedUp.start(t)
  const { repository } = shop
  await shop.daily()
  repository.keys.delete(repository.addKey('of a colleague'))
  t.match(await shop.daily(), { hasFailed: false })
  repository.keys.delete(repository.keyIdFor('first')!)
  repository.addKey('second')
  t.match(await shop.daily(), { steps: { state: { hasFailed: true, message: 'swarmctl backup password' } } })
  await shop.changePassword('first', 'second')
  t.same([shop.run?.hasFailed, shop.problems()], [false, []])
})

t.test('a change of the password names the keys of other passwords', async (t) => {
  const shop = await BackedUp.start(t)
  const { repository } = shop
  await shop.changePassword('first', 'second')
  t.same(shop.otherKeyIds, [])
  repository.keys.delete(repository.keyIdFor('second')!)
  const id = repository.addKey('from restic')
  await shop.changePassword('second', 'third')
  t.same(shop.otherKeyIds, [id])
})

t.test('a password that was changed under 0.4.0 is noticed by the first run', async (t) => {
  const shop = await BackedUp.start(t)
  shop.repository.keys.delete(shop.repository.keyIdFor('first')!)
  shop.repository.addKey('second')
  t.match(await shop.daily(), { steps: { state: { hasFailed: true } } })
  t.match(await shop.daily(), { steps: { state: { hasFailed: true } } })
})

t.test('wherever a change of the password fails, the old key stays until a state has the new password', async (t) => {
  for (let failing = 0, hasFailed = true; hasFailed; failing++) {
    const shop = await BackedUp.start(t)
    const { repository } = shop
    await shop.daily()
    let left = failing
    shop.before = () => {
      if (left-- === 0) throw new CodedError('RESTIC_FAILED', 'killed')
    }
    await shop.changePassword('first', 'second').catch(() => {})
    hasFailed = left < 0
    const sealed = Buffer.from(repository.content(shop.lastSnapshot('state')).files![IDENTITY_FILE]!).toString()
    t.ok(
      repository.keyIdFor(sealed === sealedWith('second') ? 'second' : 'first'),
      `command ${failing}: a password recovers`,
    )
    shop.before = () => undefined
    await shop.changePassword('first', 'second')
    t.same([...repository.keys.values()], ['p', 'second'], 'the repeated command ends the change')
  }
})

t.test('a second cluster with the same id is named, and stops the pruning if it passes for this one', async (t) => {
  const shop = await BackedUp.start(t)
  const { id: clusterId } = shop.c.store.cluster()!
  const write = (writer: string): void => {
    const origin = { clusterId, writer, runId: 'theirs', number: shop.run!.number + 1 }
    shop.repository.add(tagsOf(origin, { kind: 'state', uses: [] }), shop.c.clock.wallMs() + shop.aheadMs + 1_000)
  }
  await shop.daily(6)
  t.same(shop.problems(), [])
  write(clusterId)
  const named = { message: /WARNING: a second cluster/ }
  t.match(await shop.daily(), { hasFailed: false, steps: { state: named, prune: { message: /second cluster/ } } })
  t.same(shop.problems(), ['warning backup: a second cluster writes backups under the id of this one'])
  t.notMatch(await shop.daily(), { steps: { state: named } })
  write('recovered')
  t.match(await shop.daily(), { steps: { state: named, prune: { message: /^removed/ } } })
  t.same(shop.problems(7 * DAY_MS), [])
})

t.test('the first run of a restored cluster names what was written since the restore, and not before it', async (t) => {
  for (const isLater of [false, true]) {
    const shop = await BackedUp.start(t)
    const { c, repository } = shop
    await shop.daily()
    const { id } = c.store.cluster()!
    await c.write([updateTo({ ...c.store.cluster()!, history: { id: 'restored', nodeIds: [] } })])
    await c.clock.advance(MINUTE_MS)
    const tags = tagsOf({ clusterId: id, writer: id, runId: 'theirs', number: 2 }, { kind: 'state', uses: [] })
    repository.add(tags, c.clock.wallMs() + shop.aheadMs - (isLater ? 0 : HOUR_MS))
    await shop.daily()
    t.equal(shop.problems().length, Number(isLater))
  }
})

t.test('volumes without a backup get a hint, and are no problem', async (t) => {
  const shop = await BackedUp.start(t, false)
  const hints = (...given: Parameters<BackedUp['status']>) => shop.status(...given).Hints?.map(({ Summary }) => Summary)
  await shop.addVolume('cache', { 'io.swarmctl.backup': 'false' })
  await shop.addVolume('nfs', {}, 'shared')
  await shop.addVolume('blog_data', { [STACK_LABEL]: 'blog' })
  t.same([hints(), shop.problems()], [['2 volumes have no backup: blog_data, shop_data'], []])
  t.same(hints(shop.c.store, ['blog']), ['1 volume has no backup: blog_data'])
  t.same(hints(scopedView(shop.c.store, { role: 'deployer', stacks: ['shop'] })), ['1 volume has no backup: shop_data'])
  await shop.init(t)
  const uncovered = '1 volume has storage that backups cannot include: nfs'
  t.same(hints(), ['2 volumes have no backup yet: blog_data, shop_data', uncovered])
  await shop.daily()
  t.same(hints(), [uncovered])
})

const LOST = 'critical backup: the repository has lost snapshots'

t.test('the loss of the last snapshots is a problem for a week, and `status` no longer names them', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.daily(2)
  shop.lose()
  const data = shop.disk.volumes.get('shop_data')!
  shop.disk.volumes.delete('shop_data')
  t.match(await shop.daily(), { number: 3 })
  const loss = "the repository no longer has the last snapshot of the cluster's state, shop_data"
  t.equal(runsJson(shop.c.store).Run?.Loss, loss)
  t.match(shop.status().Problems, [{ Cause: loss }, { Cause: /^the repository no longer has the last snapshot; / }])
  shop.disk.volumes.set('shop_data', data)
  t.match(await shop.daily(), { hasFailed: false })
  t.same([shop.problems(), shop.problems(7 * DAY_MS), runsJson(shop.c.store).Run?.Loss], [[LOST], [], undefined])
})

t.test('one volume’s lost snapshot is noticed, unless the volume has opted out', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.addVolume('cache')
  await shop.daily()
  await shop.changeVolume('cache', { spec: { Name: 'cache', Labels: { 'io.swarmctl.backup': 'false' } } })
  shop.lose('cache')
  await shop.daily()
  t.same([shop.problems(), shop.c.store.get('volume', 'cache')?.backup?.stored], [[], undefined])
  shop.lose('shop_data')
  await shop.daily()
  t.same(shop.problems(), [LOST])
})

t.test(
  'a cluster that is restored to an earlier state takes no pruned snapshot for lost, but a lost one',
  async (t) => {
    const shop = await BackedUp.start(t)
    const { store, log, clock } = shop.c
    await shop.daily()
    const [{ backup }, { stateRun }] = [store.get('volume', 'shop_data')!, requireRepository(store)]
    await shop.daily(8)
    t.notOk(shop.repository.snapshots.has(backup!.stored!.snapshotId))
    const restoreAndRun = async (): Promise<void> => {
      await shop.changeVolume('shop_data', { backup })
      await clock.wait(
        changeRepository({ view: store, proposer: log }, () => ({ stateRun })),
        MINUTE_MS,
        'the change',
      )
      await shop.daily()
    }
    await restoreAndRun()
    t.same(shop.problems(), [])
    shop.lose('shop_data')
    await restoreAndRun()
    t.same(shop.problems(), [LOST])
  },
)

t.test('a volume that is empty, or has become so, gets a hint', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.addVolume('unused')
  shop.disk.volumes.get('unused')!.writes.length = 0
  await shop.daily()
  const { writes } = shop.disk.volumes.get('shop_data')!
  const removed = writes.splice(0)
  await shop.daily(2)
  const unused = '1 volume has no data in the last backup: unused'
  t.same(shop.hints(), ['1 volume has become empty since an earlier backup: shop_data', unused])
  t.match(runsJson(shop.c.store).Run?.Volumes, [{ Snapshot: { IsEmptied: true } }, { Snapshot: { SizeBytes: 0 } }])
  writes.push(...removed)
  await shop.daily()
  t.same([shop.hints(), shop.problems()], [[unused], []])
})

t.test('a run and the hints name all that a service writes outside the stored volumes', async (t) => {
  const shop = await BackedUp.start(t)
  const { c } = shop
  const ofType = (type: string) => ({ DriverConfig: { Name: 'local', Options: { type, device: ':/x' } } })
  const optedOut = { Labels: { 'io.swarmctl.backup': 'false' } }
  const Mounts: readonly MountSpec[] = [
    { Type: 'bind', Source: '/srv/uploads', Target: '/var/log/uploads' },
    { Type: 'bind', Source: '/srv/{{.Node.Hostname}}', Target: '/b' },
    { Type: 'bind', Source: '/etc/shop', Target: '/c', ReadOnly: true },
    { Type: 'bind', Source: '/var/run/docker.sock', Target: '/d' },
    { Type: 'volume', Source: 'nfs', Target: '/e', VolumeOptions: ofType('nfs') },
    { Type: 'volume', Source: 'nfs_cache', Target: '/f', VolumeOptions: { ...ofType('nfs'), ...optedOut } },
    { Type: 'volume', Source: 'memory', Target: '/g', VolumeOptions: ofType('tmpfs') },
    { Type: 'volume', Target: '/cache', VolumeOptions: optedOut },
  ]
  const spec = (more: readonly MountSpec[]): ServiceSpec => ({
    Name: 'db',
    Labels: { [STACK_LABEL]: 'shop' },
    Mode: { Replicated: { Replicas: 1 } },
    TaskTemplate: { ContainerSpec: { Image: 'ok', Mounts: [...Mounts, ...more] } },
  })
  await c.create('db', spec([]))
  await c.untilRunning('db', 1)
  const taskId = c.running('db')[0]!.id
  shop.restic.anonymous = ['/data', '/cache'].map((path) => ({ taskId, path }))
  await shop.daily()
  t.same(
    runsJson(c.store).Run?.Volumes.flatMap(({ Name, State }) => (State === 'skipped' ? Name : [])),
    ['/srv/uploads', '/srv/{{.Node.Hostname}}', 'db:/data', 'nfs'],
  )
  const hints = [
    '1 anonymous volume has data that is in no backup: db:/data',
    '1 volume has storage that backups cannot include: nfs',
    '2 bind mounts have no backup: /srv/uploads, /srv/{{.Node.Hostname}}',
  ]
  const seenBy = (stack: string) => shop.hints(scopedView(c.store, { role: 'deployer', stacks: [stack] }))
  t.same([shop.hints(), seenBy('shop'), seenBy('blog')], [hints, hints, []])
  shop.before = ({ kind }) => kind === 'list-anonymous-volumes' && Promise.reject(new Error('no answer'))
  await shop.daily()
  t.same(shop.hints(), hints)
  await c.write([updateTo({ ...c.store.get('service', 'db')!, spec: spec([{ Type: 'tmpfs', Target: '/data/' }]) })])
  t.same(shop.hints(), hints.slice(1))
})
