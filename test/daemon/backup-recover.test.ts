// Which states and images of a repository `backup recover` accepts. test/soak/backups/recovery.test.ts reads them with restic.

import t from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { newAgeKey } from '../../src/lib/crypto/age-file.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { lastStates, type StateSnapshot } from '../../src/manager/backups/last-states.ts'
import { requireRepository } from '../../src/manager/backups/repository.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { aService } from '../support/objects.ts'
import {
  PASSWORD,
  recoveredAs,
  recoveringNode,
  sealedState,
  snapshot,
  WORKERS_IMAGE,
} from './support/recovering-node.ts'

t.setTimeout(300_000)

const nowMs = Date.now()
const first = await sealedState(1)
const second = await sealedState(2, { images: [WORKERS_IMAGE] })
const STATES = new Map([
  [snapshot('1', 1, nowMs), first],
  [snapshot('2', 2, nowMs + 2), second],
  [snapshot('3', 2, nowMs + 1, 'twin'), await sealedState(2, recoveredAs('twin'))],
  // The others are what a worker can write: a state for another key, and real ones with other tags.
  [snapshot('a', 5, nowMs + 3), await sealedState(5, {}, (await newAgeKey()).recipient)],
  [snapshot('b', 4, nowMs + 4), first],
  [snapshot('c', 1, nowMs + 5, 'unknown'), first],
  [snapshot('d', 2, nowMs + 86_400_000), second],
])

t.test('the user chooses among the clusters that have really written', async (t) => {
  const { cluster, recover } = await recoveringNode(t, STATES)
  const { code, output } = await recover('--at now')
  t.equal(code, 1)
  t.same(output.match(/(?<=--cluster )\w+/g), ['cluster', 'twin'])
  t.same(output.match(/(?<=skipped the state of \S+ \(snapshot )\w/g)?.sort(), ['a', 'b', 'c', 'd'])
  t.equal(cluster.restored, undefined)
})

t.test('a damaged index ends the recovery at once, and all advice works without a cluster', async (t) => {
  for (const complaint of [
    'Fatal: load <index/07426a1495>: invalid data returned',
    'LoadRaw(<index/07426a1495>): invalid data returned',
  ]) {
    const { recover } = await recoveringNode(t, STATES, { complaint })
    const { code, output } = await recover('--at now')
    t.match({ code, output }, { code: 1, output: /<index\/07426a1495>.*restic repair index.*restic rebuild-index/ })
    t.notMatch(output, /skipped|backup repair|password/)
  }
  const { recover } = await recoveringNode(t, STATES, { complaint: 'Fatal: id 07426a14 not found in repository' })
  const { output } = await recover('--at now')
  t.match(output, /skipped the state.*no usable state.*restic repair index/s)
  t.notMatch(output, /backup repair|password/)
})

t.test('a rehearsal adds no key, and a time or id without a state is refused', async (t) => {
  const { cluster, recover } = await recoveringNode(t, STATES)
  t.match(await recover('--at 11111111 --rehearsal'), { code: 1, output: 'a rehearsal adds none' })
  t.match(await recover('--at 99999999'), { code: 1, output: 'no state has this id' })
  t.match(await recover('--at 2020-01-01'), { code: 1, output: 'no state of that time' })
  t.match(await recover(`--cluster twin --at ${formatTime(nowMs)}`), {
    code: 1,
    output: /after its recovery: .* give --cluster cluster/,
  })
  t.match(await recover('--cluster none'), { code: 1, output: 'no state of that cluster' })
  t.equal(cluster.restored, undefined)
})

t.test("the newest real state is recovered, but a worker's image only on request and if it matches", async (t) => {
  const { cluster, recover } = await recoveringNode(t, STATES)
  const addresses = '--advertise-addr 10.0.0.9 --listen-addr 10.0.0.9:7 --data-path-addr 10.1.0.9'
  const { code, output } = await recover(`--cluster cluster --availability pause ${addresses}`)
  t.equal(code, 1)
  t.match(output, /swarm join --token .*app:1: only a worker had it/s)
  t.match(cluster.restored, { availability: 'pause', advertiseAddress: '10.0.0.9', backup: { index: 2 } })
  t.match(cluster.restored, { listenAddress: '10.0.0.9:7', dataPathAddress: '10.1.0.9' })
  t.match(requireRepository(cluster.store).access, {
    address: '/new/place',
    password: /^[0-9a-f]{64}$/,
    keyId: 'added',
  })
  t.notMatch(JSON.stringify(cluster.restored), PASSWORD)
  await cluster.leave()
  t.match(await recover('--at 22222222 --trust-workers'), { code: 1, output: 'app:1: its snapshot has another image' })
})

t.test('the recovered cluster remembers the damage that its recovery has met', async (t) => {
  const { cluster, recover } = await recoveringNode(t, STATES, { damagedId: '2'.repeat(64) })
  t.match(await recover('--cluster cluster'), { code: 0, output: 'run `swarmctl backup repair`' })
  t.match(requireRepository(cluster.store).damage, { message: 'a bad pack' })
})

t.test('a recovery warns of an unreadable snapshot, and remembers it as damage', async (t) => {
  const { cluster, recover } = await recoveringNode(t, new Map([...STATES].slice(0, 1)), {
    unreadableId: 'e'.repeat(64),
  })
  t.match(await recover('--cluster cluster'), { code: 0, output: 'skipped 1 unreadable snapshot (eeeeeeee)' })
  t.match(requireRepository(cluster.store).damage, { message: 'has 1 unreadable snapshot (eeeeeeee)' })
})

t.test('the report waits until the node has told its host name', async (t) => {
  const { cluster, recover } = await recoveringNode(t, STATES)
  const restore = cluster.restore.bind(cluster)
  cluster.restore = async (request) => {
    const nodeId = await restore(request)
    const describe = (description: { readonly Hostname?: string }) =>
      cluster.apply([updateTo({ ...cluster.store.get('node', nodeId)!, description })])
    for (const name of ['here', 'elsewhere']) {
      const service = aService(name)
      const TaskTemplate = { Placement: { Constraints: [`node.hostname==${name}`] } }
      cluster.apply([{ kind: 'create', object: { ...service, spec: { ...service.spec, TaskTemplate } } }])
    }
    describe({})
    setImmediate(() => describe({ Hostname: 'here' }))
    return nodeId
  }
  t.same((await recover('--at 11111111')).output.match(/\w+(?= needs a node)/g), ['elsewhere'])
})

t.test('a recovery first says that its run had failed, and that a stack was read at different times', async (t) => {
  const volume = (Name: string, stack: string, takenAt: string, runId = 'run1'): Volume => {
    const stored = { runId, snapshotId: Name, takenAt, index: 1, sizeBytes: 1, addedBytes: 1, pauseMs: 0 }
    const failure = runId === 'run1' ? undefined : { runId: 'run1', message: 'no room', at: takenAt }
    const spec = { Name, Labels: { [STACK_LABEL]: stack } }
    const backup = { repositoryId: 'repository', stored, failure }
    return newVolume(Name, { spec, nodeId: 'n1', storage: 'plain', presence: 'present', backup })
  }
  const state = await sealedState(1, {}, undefined, [
    volume('orders', 'shop', '2026-03-02T00:00:00Z'),
    volume('files', 'shop', '2026-03-01T00:00:00Z', 'run0'),
    volume('posts', 'blog', '2026-03-02T00:00:05Z'),
    volume('photos', 'blog', '2026-03-02T00:00:08Z'),
  ])
  const { recover } = await recoveringNode(t, new Map([[snapshot('1', 1, nowMs), state]]))
  const [before, report] = (await recover('--at now')).output.split('The cluster is recovered')
  t.match(before, /^WARNING: The run that stored this state had failed for n1\/files/m)
  t.match(
    before,
    /^WARNING: The volumes of shop .* 24 hours apart.*files at 2026-03-01T00:00:00Z; n1\/orders at 2026-03-02/m,
  )
  t.match(before, /^The volumes of blog were read 3 seconds apart\.$/m)
  t.match(report, /Check these:.*had failed for n1\/files.*The volumes of shop/s)
})

t.test('a recovered cluster replaces its original, unless that has gone on', async (t) => {
  const ids = (...all: StateSnapshot[]): string =>
    lastStates(all)
      .map(({ id }) => id[0])
      .join('')
  const [before, recovered] = [snapshot('1', 1, 10), snapshot('2', 2, 20, 'new')]
  t.equal(ids(before, recovered), '2')
  t.equal(ids(before, recovered, snapshot('3', 2, 30)), '32')
  t.equal(ids(before, { ...recovered, clusterId: 'another' }), '21')
  t.equal(ids(snapshot('1', 1, 99), snapshot('2', 2, 11)), '2', 'the number of the run counts, not the clock')
})
