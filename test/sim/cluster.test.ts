// The whole cluster in the simulator: fixed seeds. `make soak` adds new seeds, which are printed, and one seed twice.

import t from 'tap'
import { SystemRandom } from '../../src/lib/random.ts'
import { Store } from '../../src/manager/store/store.ts'
import { aNode, aService, aTask, statusOf } from '../support/objects.ts'
import { quickOrFull, soakTest, variants } from '../support/soak.ts'
import { ClusterCheckers } from './cluster/cluster-checkers.ts'
import {
  type ClusterProfile,
  drawBackupProfile,
  drawDataProfile,
  drawRbacProfile,
  drawReleaseProfile,
} from './cluster/cluster-profile.ts'
import { type ClusterSimulationResult, simulateCluster } from './cluster-simulation.ts'
import { ClusterViolation } from './world/cluster-violation.ts'

/** Shorter than the runs of `make sim`, with all other values from the seed. */
const SHORT: Partial<ClusterProfile> = { managers: 3, workers: 3, calmMs: 8_000, stormMs: 20_000, maxServices: 4 }

const FIXED_SEEDS = variants([4, 119, 134])
const NEW_SEEDS = 2
const DATA_SEEDS = [2, 3, ...quickOrFull([], [4, 27, 57, 1024, 1110, 10262, 21256, 30524, 30808, 34565, 41404])]
const BACKUP_SEEDS = quickOrFull([46], [2, 3, 4, 5, 10, 12, 22, 46])
const RBAC_SEEDS = quickOrFull([1], [1, 2, 3, 4, 5, 6, 7, 8])
const RELEASE_SEEDS = Array.from({ length: quickOrFull(1, 30) }, (_, at) => at + 4)

function report(result: ClusterSimulationResult): string {
  const { failure, lastEvents } = result
  return failure ? [failure.message, ...lastEvents].join('\n') : 'converged'
}

t.test('clusters with fixed seeds keep all guarantees and converge', async (t) => {
  const seen = new Set<string>()
  for (const seed of FIXED_SEEDS) {
    const result = await simulateCluster({ seed, profile: SHORT })
    t.equal(report(result), 'converged', `seed ${seed}, ${result.entries} entries`)
    for (const mark of Object.keys(result.marks)) seen.add(mark)
  }
  const resumes = ['a session resumes whole', 'a session resumes in part']
  for (const mark of [
    ...resumes,
    'a starting task is looked up',
    'a plain container is renamed',
    'a leader gets a new address',
  ])
    t.ok(seen.has(mark), `the seeds have reached: ${mark}`)
})

t.test('a cluster whose clocks were wrong converges, and names a wrong clock', async (t) => {
  for (const seed of variants([1, 2, 3])) {
    const result = await simulateCluster({ seed, profile: { ...SHORT, setsClocks: true, volumeOperationShare: 0 } })
    t.equal(report(result), 'converged', `seed ${seed}`)
    t.ok(result.marks['a wrong clock is named'])
  }
})

soakTest('clusters with new seeds keep all guarantees and converge', async (t) => {
  const random = new SystemRandom()
  for (let run = 0; run < NEW_SEEDS; run++) {
    const seed = random.below(1_000_000)
    const result = await simulateCluster({ seed, profile: SHORT })
    t.equal(report(result), 'converged', `seed ${seed} (SHORT in test/sim/cluster.test.ts)`)
  }
})

t.test('the five rules of data hold under an operator who restores, scales, renames and prunes', async (t) => {
  const seen = new Set<string>()
  for (const seed of DATA_SEEDS) {
    const result = await simulateCluster({ seed, drawProfile: drawDataProfile })
    t.equal(report(result), 'converged', `data:${seed}`)
    for (const mark of Object.keys(result.marks)) seen.add(mark)
  }
  const common = ['move', 'recovery', 'restore', 'rename: done', 'volume prune: done', 'links: data passes']
  for (const mark of [...common, ...quickOrFull([], ['cluster upgrade: done', 'cluster upgrade --finish: done'])])
    t.ok(seen.has(mark), `the seeds have reached: ${mark}`)
})

t.test('backups bring data back and prune no more than they may, through all faults', async (t) => {
  const seen = new Set<string>()
  for (const seed of BACKUP_SEEDS) {
    const result = await simulateCluster({ seed, drawProfile: drawBackupProfile })
    t.equal(report(result), 'converged', `backups:${seed}`)
    for (const mark of Object.keys(result.marks)) seen.add(mark)
  }
  const rare = quickOrFull(
    [],
    ['a snapshot expires', 'a stale lock is removed', 'a snapshot is marked', 'a replaced key is removed'],
  )
  for (const mark of ['a volume is restored', 'a volume is recovered', ...rare])
    t.ok(seen.has(`backups: ${mark}`), `the seeds have reached: ${mark}`)
})

t.test('users stay within their rights and every change has one record, through elections and restores', async (t) => {
  const seen = new Set<string>()
  for (const seed of RBAC_SEEDS) {
    const result = await simulateCluster({ seed, drawProfile: drawRbacProfile })
    t.equal(report(result), 'converged', `rbac:${seed}`)
    for (const mark of Object.keys(result.marks)) seen.add(mark)
  }
  const rare = quickOrFull([], ['rbac: a label becomes a user', 'restore', 'forced cluster'])
  for (const mark of ['rbac: a change by a restricted deployer', 'audit: a record is trimmed', ...rare])
    t.ok(seen.has(mark), `the seeds have reached: ${mark}`)
})

t.test('a stored cause is true, complete and without secrets', async (t) => {
  const seen = new Set<string>()
  for (const seed of quickOrFull([1], [1, 2, 3, 4, 5, 6, 7, 8])) {
    const result = await simulateCluster({
      seed,
      profile: { ...SHORT, workers: 1, stormMs: 8_000, hasCauses: true, badImageRate: 0.6 },
    })
    t.equal(report(result), 'converged', `seed ${seed}`)
    for (const mark of Object.keys(result.marks)) seen.add(mark)
  }
  for (const mark of ['a failed task has a failed check', ...quickOrFull([], ['a task is killed for memory'])])
    t.ok(seen.has(mark), mark)
})

t.test('workers go on with a storage that is lost or older', async (t) => {
  const seen = new Set<string>()
  for (const seed of quickOrFull([1], [1, 2, 3, 4, 5, 6, 7, 8])) {
    const profile = { ...SHORT, workers: 1, stormMs: 20_000, taskHistory: 0, damagesWorkers: true } as const
    const result = await simulateCluster({ seed, profile })
    t.equal(report(result), 'converged', `seed ${seed}`)
    for (const mark of Object.keys(result.marks)) seen.add(mark)
  }
  for (const mark of ["a worker's storage is lost", "a worker's storage is older"]) t.ok(seen.has(mark), mark)
})

t.test('hooks run in their order, through restarts of workers and engines', async (t) => {
  const seen = new Set<string>()
  for (const seed of quickOrFull([4], [1, 2, 3, 4, 5, 6, 7, 8])) {
    const result = await simulateCluster({ seed, profile: { ...SHORT, stormMs: 10_000, hasHooks: true } })
    t.equal(report(result), 'converged', `seed ${seed}`)
    for (const mark of Object.keys(result.marks)) seen.add(mark)
  }
  for (const phase of ['pre_start', 'post_start', ...quickOrFull([], ['pre_stop'])])
    t.ok(seen.has(`hooks: ${phase} 2`), phase)
})

t.test(
  'releases keep their order and tell the truth, through overtakes, rollbacks, elections and restores',
  async (t) => {
    const seen = new Set<string>()
    for (const seed of RELEASE_SEEDS) {
      const result = await simulateCluster({ seed, drawProfile: drawReleaseProfile })
      t.equal(report(result), 'converged', `releases:${seed}`)
      for (const mark of Object.keys(result.marks)) seen.add(mark)
    }
    const rare = quickOrFull(
      [],
      ['take-back live', 'rollback live', 'a deployment is busy', 'a service follows its pre_start'],
    )
    for (const mark of ['deploy live', 'deploy overtaken', ...rare])
      t.ok(seen.has(`releases: ${mark}`), `the seeds have reached: ${mark}`)
  },
)

t.test('a restart of swarmd costs no task, and a shutdown is noticed at once', async (t) => {
  const result = await simulateCluster({
    seed: 2,
    drawProfile: drawDataProfile,
    profile: { rebootsWorker: true, stormMs: 0, rewinds: 0 },
  })
  t.equal(report(result), 'converged')
  t.ok(result.marks['a worker reboots without other faults'])
})

t.test('workers follow a new leader at once, and a leader that hears almost none gives up none', async (t) => {
  const profile = { ...SHORT, workers: 5, lateWorkers: 0, calmMs: 3_000, stormMs: 0, nodeOperationShare: 0 }
  const result = await simulateCluster({ seed: 1, profile: { ...profile, cutsCables: true, losesMajority: false } })
  t.equal(report(result), 'converged')
  for (const mark of [
    'workers are cut off one after another',
    'a spared node is drained',
    'a worker reaches only one manager',
    'the leader is cut off without other faults',
    'a standby connection becomes a session',
    'most nodes are cut off without other faults',
  ])
    t.ok(result.marks[mark], mark)
})

soakTest('a node that was removed during a rotation of the root leaves, and the cluster converges', async (t) => {
  const result = await simulateCluster({ seed: 104, profile: { ...SHORT, workers: 5, stormMs: 25_000 } })
  t.equal(report(result), 'converged')
  t.ok(result.marks['a removed node has missed a rotation'])
})

soakTest('a seed repeats its run exactly', async (t) => {
  const profile = { ...SHORT, stormMs: 10_000, volumeOperationShare: 0.4 }
  const first = await simulateCluster({ seed: 7, profile })
  const second = await simulateCluster({ seed: 7, profile })
  t.equal(second.digest, first.digest)
  t.equal(second.virtualMs, first.virtualMs)
  t.not((await simulateCluster({ seed: 8, profile })).digest, first.digest)
})

t.test('the checkers detect the errors that they are for', async (t) => {
  const broken = (property: string, action: (checkers: ClusterCheckers, store: Store) => void) => {
    const checkers = new ClusterCheckers()
    const store = new Store()
    const watch = (name: string, watched: Store) =>
      watched.subscribe((events) => checkers.observe(name, watched, events, () => {}))
    watch('m1', store)
    try {
      action(checkers, store)
      t.fail(`nothing was seen: ${property}`)
    } catch (error) {
      t.ok(error instanceof ClusterViolation && error.property === property, property)
    }
  }
  const task = aTask('t1', 's1', { nodeId: 'n1', status: statusOf('running') })
  const create = (store: Store, index: number, ...objects: readonly Parameters<Store['restore']>[1][]) =>
    objects.forEach((some, at) => {
      store.restore(index + at, some)
    })
  broken('managers are equal at an equal index', (checkers, store) => {
    create(store, 1, [task])
    const other = new Store()
    other.subscribe((events) => checkers.observe('m2', other, events, () => {}))
    create(other, 1, [{ ...task, slot: 2 }])
  })
  const version = (meta: number) => ({ version: meta, createdAt: '', updatedAt: '' })
  broken('task states only rise', (_checkers, store) => {
    create(store, 1, [{ ...task, meta: version(1) }], [{ ...task, meta: version(2), status: statusOf('starting') }])
  })
  broken('no task moves', (_checkers, store) => {
    create(store, 1, [{ ...task, meta: version(1) }])
    create(store, 2, [{ ...task, meta: version(2), nodeId: 'n2' }])
  })
  broken('unique names, ports and numbers', (_checkers, store) => {
    create(store, 1, [aService('a', { spec: { Name: 'web' } }), aService('b', { spec: { Name: 'web' } })])
  })
  const move = (id: string, predecessorId: string, slot: number, nodeId: string) =>
    aTask(id, 's1', { slot, nodeId, origin: { kind: 'move', predecessorId, rebalanceId: 'r' } })
  const rebalanced = aService('s1', {
    rebalance: {
      id: 'r',
      state: 'running',
      cause: '',
      startedAt: '',
      steppedAt: '',
      endedAt: '',
      waitsSince: '',
      atOnce: 1,
      onto: [],
      volumes: false,
      planned: 2,
      begun: 2,
      message: '',
    },
  })
  const second = aTask('t2', 's1', { slot: 2, nodeId: 'n1', status: statusOf('running') })
  broken('rebalancing', (_checkers, store) => {
    create(store, 1, [rebalanced, task, move('m1', 't1', 1, 'n1')])
  })
  broken('rebalancing', (_checkers, store) => {
    create(store, 1, [rebalanced, task, second, move('m1', 't1', 1, 'n2'), move('m2', 't2', 2, 'n2')])
  })
  const dependent = aService('web', { spec: { Name: 'web', Labels: { 'io.swarmctl.depends-on': 'db:healthy' } } })
  const first = aTask('t1', 'web', { meta: version(1), slot: 1, status: statusOf('pending') })
  broken('depends_on', (_checkers, store) => {
    create(
      store,
      1,
      [dependent, aService('db', { spec: { Name: 'db' } }), first, aTask('t2', 'db', { status: statusOf('starting') })],
      [{ ...first, meta: version(2), nodeId: 'n1', status: statusOf('assigned') }],
    )
  })
  const image = (Image: string) => ({ ContainerSpec: { Image } })
  const updating = aService('s1', {
    meta: version(1),
    spec: { Name: 'web', TaskTemplate: image('b') },
    updateStatus: { State: 'updating' },
  })
  broken('what is completed is so', (_checkers, store) => {
    const others = [
      aNode('n1'),
      aTask('t1', 's1', { slot: 1, nodeId: 'n1', spec: image('a'), status: statusOf('running') }),
    ]
    const completed = { ...updating, meta: version(2), updateStatus: { State: 'completed' as const } }
    create(store, 1, [...others, updating], [...others, completed])
  })
  broken('no flapping', (_checkers, store) => {
    const failed = ['a', 'b', 'c'].map((id) =>
      aTask(id, 's1', { slot: 1, status: statusOf('failed'), desiredState: 'shutdown', origin: { kind: 'replica' } }),
    )
    create(store, 1, failed, [aTask('d', 's1', { slot: 1, status: statusOf('new'), origin: { kind: 'replica' } })])
  })
  broken('acknowledged writes are kept', (checkers, store) => {
    create(store, 1, [task])
    checkers.acknowledged(2, store)
  })
})
