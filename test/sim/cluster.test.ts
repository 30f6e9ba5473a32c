// The whole cluster in the simulator, with fixed seeds. `make soak` runs other ones, which reach rare branches. A seed that has found a fault
// belongs in past-failures.jsonl.

import t from 'tap'
import { Store } from '../../src/manager/store/store.ts'
import { aNode, aService, aTask, statusOf } from '../support/objects.ts'
import { quickOrFull } from '../support/soak.ts'
import { runUntraced } from '../support/untraced.ts'
import { ClusterCheckers } from './cluster/cluster-checkers.ts'
import { type ClusterProfile, drawCopyProfile, drawDataProfile } from './cluster/cluster-profile.ts'
import { simulateCluster } from './cluster-simulation.ts'
import { SIMULATORS, type Simulator, verdictOf } from './simulators.ts'
import { ClusterViolation } from './world/cluster-violation.ts'

/** Nodes stay away for so long that the operator removes some. */
const LONG_OUTAGES: Partial<ClusterProfile> = {
  managers: 3,
  workers: 5,
  calmMs: 4_000,
  stormMs: 40_000,
  maxServices: 1,
  operationEveryMs: 400,
  nodeOperationShare: 0.8,
  powerEveryMs: 5_000,
  downMs: 30_000,
}

const SHORT_COPIES: Partial<ClusterProfile> = { managers: 1, workers: 2, calmMs: 15_000, stormMs: 15_000 }

interface Case {
  readonly simulate: Simulator
  /** All of these run. */
  readonly seeds?: readonly number[]
  /** These run only while a branch is missing, because every change of the product may give a seed another course. */
  readonly furtherSeeds?: readonly number[]
  /** the branches that the runs must reach */
  readonly reaches: readonly string[]
}

/** The scenarios have a file of their own. */
const CLIENT: Partial<ClusterProfile> = { hasClient: true, scenario: { name: undefined } }

/** Shorter than the runs of `make sim`, with all other values from the seed. */
function short(given: Partial<ClusterProfile> = {}): Simulator {
  const profile = { ...CLIENT, managers: 3, workers: 3, calmMs: 8_000, stormMs: 20_000, maxServices: 4, ...given }
  return ({ seed }) => simulateCluster({ seed, profile })
}

function data(profile: Partial<ClusterProfile>): Simulator {
  return ({ seed }) => simulateCluster({ seed, drawProfile: drawDataProfile, profile })
}

function from(first: number): readonly number[] {
  return Array.from({ length: 30 }, (_, at) => first + at)
}

const causes = short({ workers: 1, stormMs: 8_000, hasCauses: true, badImageRate: 0.6 })
const hooks = short({ stormMs: 10_000, hasHooks: true })

const QUICK: Readonly<Record<string, Case>> = {
  'a cluster on public addresses encrypts when its tunnels work, and a restore does not end that': {
    simulate: data({ publicAddresses: 'firewalled', rewinds: 1, calmMs: 4_000, stormMs: 20_000 }),
    furtherSeeds: from(1),
    reaches: [
      'a joining node has waited for encryption',
      'a public cluster begins to encrypt',
      'a restored cluster encrypts again',
    ],
  },
  'a cluster keeps all guarantees and converges': {
    simulate: short(),
    seeds: [4],
    reaches: [
      'a session resumes whole',
      'a session resumes in part',
      'a starting task is looked up',
      'a plain container is renamed',
      'a leader gets a new address',
      'client: an update stops a working task during faults',
    ],
  },
  'the five rules of data hold under an operator who restores, scales, renames and prunes': {
    simulate: data(CLIENT),
    seeds: [3, 6],
    reaches: ['move', 'recovery', 'restore', 'rename: done', 'volume prune: done', 'links: data passes'],
  },
  'backups bring data back and prune no more than they may, through all faults': {
    simulate: SIMULATORS.backups,
    seeds: [46],
    reaches: ['backups: a volume is restored', 'backups: a volume is recovered'],
  },
  'a copy of a stack gets whole data of one moment, only reads its source, and leaves nothing behind': {
    simulate: ({ seed }) => simulateCluster({ seed, drawProfile: drawCopyProfile, profile: SHORT_COPIES }),
    furtherSeeds: from(1),
    reaches: ['copies: a fill reads two nodes', 'copies: data is replaced', 'down --volumes: done'],
  },
  'users stay within their rights and every change has one record, through elections and restores': {
    simulate: SIMULATORS.rbac,
    seeds: [1],
    reaches: ['rbac: a change by a restricted deployer', 'rbac: a volume has an owner', 'audit: a record is trimmed'],
  },
  'a stored cause is true, complete and without secrets': {
    simulate: causes,
    seeds: [1],
    reaches: ['a failed task has a failed check'],
  },
  'workers go on with a storage that is lost or older': {
    simulate: short({ workers: 1, taskHistory: 0, damagesWorkers: true }),
    seeds: [1],
    reaches: ["a worker's storage is lost", "a worker's storage is older"],
  },
  'hooks run in their order, through restarts of workers and engines': {
    simulate: hooks,
    seeds: [4],
    reaches: ['hooks: pre_start 2', 'hooks: post_start 2'],
  },
  'releases keep their order and tell the truth, through overtakes, rollbacks, elections and restores': {
    simulate: SIMULATORS.releases,
    seeds: [31119],
    reaches: ['releases: deploy live', 'releases: deploy overtaken'],
  },
  'a restart of swarmd costs no task, and a shutdown is noticed at once': {
    simulate: data({ rebootsWorker: true, stormMs: 0, rewinds: 0 }),
    seeds: [2],
    reaches: ['a worker reboots without other faults'],
  },
}

const OF_THE_SOAK: Readonly<Record<string, Case>> = {
  'nodes resume their tasks without a majority, and all guarantees hold as in a cut': {
    simulate: SIMULATORS.resume,
    seeds: [1],
    furtherSeeds: from(2),
    reaches: [
      'resume: all plain replicas return without a majority',
      'resume: beside a working cluster',
      'resume: after a restore',
      'resume: the node is removed by force',
      'resume: the label is switched',
    ],
  },
  'a cluster whose clocks were wrong converges, and names a wrong clock': {
    simulate: short({ setsClocks: true, volumeOperationShare: 0 }),
    seeds: [1],
    reaches: ['a wrong clock is named'],
  },
  'workers follow a new leader at once, and a leader that hears almost none gives up none': {
    simulate: short({
      ...{ workers: 5, lateWorkers: 0, calmMs: 3_000, stormMs: 0 },
      ...{ nodeOperationShare: 0, cutsCables: true, losesMajority: false },
    }),
    seeds: [1],
    reaches: [
      'workers are cut off one after another',
      'a spared node is drained',
      'a worker reaches only one manager',
      'the leader is cut off without other faults',
      'a standby connection becomes a session',
      'most nodes are cut off without other faults',
    ],
  },
  'a node that was removed during a rotation of the root leaves, and the cluster converges': {
    simulate: ({ seed }) => simulateCluster({ seed, profile: LONG_OUTAGES }),
    seeds: [17],
    reaches: ['a removed node has missed a rotation'],
  },
  'a worker with a lost storage still knows the present managers': {
    simulate: SIMULATORS.damage,
    seeds: [2005],
    reaches: ["a worker's storage is lost"],
  },
  'the five rules of data hold through upgrades': {
    simulate: SIMULATORS.data,
    seeds: [57],
    furtherSeeds: from(5),
    reaches: ['cluster upgrade: done', 'cluster upgrade --finish: done'],
  },
  'the five rules of data hold while workers are refused for an old swarmd': {
    simulate: SIMULATORS.floor,
    furtherSeeds: from(1),
    reaches: ['floor: a refused node has a writer'],
  },
  'backups expire, and get over locks and replaced keys': {
    simulate: SIMULATORS.backups,
    furtherSeeds: [22, 12, 10, 5, 4, ...from(46)],
    reaches: ['a snapshot expires', 'a stale lock is removed', 'a snapshot is marked', 'a replaced key is removed'].map(
      (branch) => `backups: ${branch}`,
    ),
  },
  'a fill of a copy fails, and another takes its data from a backup': {
    simulate: SIMULATORS.copies,
    furtherSeeds: from(1),
    reaches: ['copies: a fill is failed', 'copies: a volume is filled from a backup', 'stack promote: done'],
  },
  'users stay within their rights through upgrades, restores and forced clusters': {
    simulate: SIMULATORS.rbac,
    furtherSeeds: from(2),
    reaches: ['restore', 'forced cluster'],
  },
  'a kill for memory is a stored cause': {
    simulate: causes,
    furtherSeeds: from(3),
    reaches: ['a task is killed for memory'],
  },
  'a kill after the grace period is told only if it has happened': {
    simulate: short({ workers: 1, hasCauses: true }),
    furtherSeeds: from(1),
    reaches: ['a task is killed after its grace period'],
  },
  'pre_stop runs in its order': { simulate: hooks, furtherSeeds: from(5), reaches: ['hooks: pre_stop 2'] },
  'releases are rolled back, wait for each other and follow their pre_start': {
    simulate: SIMULATORS.releases,
    furtherSeeds: from(4),
    reaches: ['take-back live', 'rollback live', 'a deployment is busy', 'a service follows its pre_start'].map(
      (branch) => `releases: ${branch}`,
    ),
  },
}

runUntraced(t)

for (const [fact, given] of Object.entries(quickOrFull(QUICK, OF_THE_SOAK))) {
  t.test(fact, async (t) => {
    const { simulate, seeds = [], furtherSeeds = [], reaches } = given
    const missing = new Set(reaches)
    const run = async (seed: number): Promise<void> => {
      const outcome = await simulate({ seed })
      t.equal(verdictOf(outcome), 'passed', `seed ${seed}`)
      for (const branch of Object.keys(outcome.marks ?? {})) missing.delete(branch)
    }
    for (const seed of seeds) await run(seed)
    for (const seed of furtherSeeds) if (missing.size > 0) await run(seed)
    t.same([...missing], [], 'the seeds have reached all their branches')
  })
}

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
