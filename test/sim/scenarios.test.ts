// One short run for each promise to the clients of a service: a scenario with fixed settings on a small cluster, without faults.

import t from 'tap'
import { quickOrFull } from '../support/soak.ts'
import { runUntraced } from '../support/untraced.ts'
import type { ClusterProfile } from './cluster/cluster-profile.ts'
import { simulateCluster } from './cluster-simulation.ts'
import type { Scenario } from './scenarios/cluster-scenarios.ts'
import { FLOOR_SCENARIOS } from './scenarios/scenario-floor.ts'

const ONLY_THE_SCENARIO: Partial<ClusterProfile> = {
  hasClient: true,
  managers: 1,
  workers: 2,
  lateWorkers: 0,
  calmMs: 0,
  stormMs: 0,
  taskHistory: 5,
  volumeOperationShare: 0,
  rebalanceOnJoin: false,
  stallsLeader: false,
  rebootsWorker: false,
  cutsCables: false,
  losesMajority: false,
}

const DEFAULTS: Omit<Scenario, 'name'> = {
  program: 'good',
  replicas: 3,
  order: 'stop-first',
  parallelism: 1,
  failureAction: 'pause',
  hasHealthCheck: false,
  migration: 'job',
  victim: 'worker',
}

type Cases = Readonly<Record<string, Partial<Scenario>>>

const OF_SERVICES: Cases = {
  'a database waits for its folder through a drain and a silence': { name: 'database in a bind mount' },
  'no further task stops while a new one is down': { name: 'late crash', failureAction: 'rollback' },
  'nor with start-first': { name: 'late crash', order: 'start-first' },
  'a stopped service stays stopped, and a kill cuts its grace period short': { name: 'stop and start' },
  'a restart gives the old tasks its own time to stop, once': { name: 'restart with a time to stop', replicas: 2 },
  'a failed optional dependency holds no task back': { name: 'optional dependency' },
  'a mistyped tag stops no task': { name: 'missing image', replicas: 1 },
  'a paused update keeps the old version through a crash, a reboot and a drain': { name: 'paused update' },
  'no update rolls back to a secret that is gone': { name: 'removed secret', failureAction: 'rollback', replicas: 6 },
  'a task runs on while its successor pulls': { name: 'update and rollback', program: 'big', replicas: 2 },
  'a dead registry stops no task': { name: 'dead registry' },
  'a new task gets traffic when it listens': { name: 'update and rollback', program: 'late', order: 'start-first' },
  'a version that never listens fails its update': { name: 'closed port', hasHealthCheck: true },
  'no task waits for its port while no replica serves': { name: 'restart of all replicas' },
  'clients wait while the only replica is updated, rolled back or drained': { name: 'planned gaps' },
  'nodes end a hold without the leader': { name: 'planned gap without a leader' },
  'a drain moves replicas in turns': { name: 'drain', program: 'late', hasHealthCheck: true },
  'a drain keeps to start-first': { name: 'drain', program: 'late', order: 'start-first' },
  'rebalancing waits for the image': { name: 'rebalancing', program: 'big' },
  'a joiner follows its owner through updates, a crash and a drain': { name: 'pod', replicas: 2, hasHealthCheck: true },
  'a rejected task tries the other nodes': { name: 'rejection' },
  'a task goes only to the node with its bind source': { name: 'bind source on one node' },
  'any writer stays with its folder, and waits for it in a drain': { name: 'data in a bind mount' },
  'a bind mount with the same contents everywhere ties nothing': { name: 'same contents in a bind mount' },
  'a first write to a mounted file follows a drain': { name: 'written file', replicas: 2 },
  'a database has one server through an update, docker start and a rescue': {
    name: 'second database server',
    order: 'start-first',
    replicas: 1,
  },
  'so has any program that gets the database label while it runs': {
    name: 'second database server',
    order: 'start-first',
    replicas: 2,
  },
  'a replica with data keeps its host name, which resolves': { name: 'kept host name' },
  'a project stays on its node when two nodes swap their host names': { name: 'swapped host names' },
  'a port from Compose stays on its node until a label opens it': { name: 'port from Compose', replicas: 2 },
  'a copy is closed through crashes, an election and a drain, until it is opened': { name: 'closed copy', replicas: 2 },
  'a slot keeps its reserved room through a restart': { name: 'crash beside a waiting neighbour' },
  'start-first keeps the spread': { name: 'updates in two zones', order: 'start-first' },
  'tasks without a node leave the addresses to others': { name: 'small network' },
  'a service returns within 30 s after its dependency': { name: 'lost dependency' },
  'a command does not exit with 0 in a crash loop': { name: 'deployment in a crash loop' },
  'a restart ends no problem while nothing serves': { name: 'restart in a crash loop', hasHealthCheck: true },
}

const OF_MACHINES: Cases = {
  'the tasks of a stopped engine lose their traffic, and are replaced': { name: 'stopped engine' },
  'containers with live-restore keep serving': { name: 'stopped engine with live-restore' },
  'so do those of a frozen engine': { name: 'frozen engine' },
  'a writer that cannot be stopped gets no second one': { name: 'drain without an engine' },
  'the clone of the only manager does not start': { name: 'clone', victim: 'leader' },
  'the clone of a worker is refused and named, through elections and restarts': { name: 'clone' },
  'a worker that loses only its way to the leader keeps its tasks': { name: 'lost way to the leader' },
  'no heartbeat waits for a disk': { name: 'slow disks' },
}

const OF_THE_FLOOR: Cases = {
  'a node below the floor keeps its writers through an election, and they run on after its upgrade': {
    name: 'refused node that is upgraded',
  },
  'an old pin and a dead old manager hold a stored cluster at the floor, and no lower': {
    name: 'stored cluster of an old version',
    victim: 'follower',
  },
}

const OF_STACKS: Cases = {
  'an automatic rollback lets a job finish': { name: 'automatic rollback during a migration', order: 'start-first' },
  'a release is not live while a service keeps crashing': { name: 'crashes during a migration' },
  'a drain lets a job finish': { name: 'drain during a migration' },
  'a drain lets a one-shot service finish': { name: 'drain during a migration', migration: 'one-shot' },
  'a job on a lost node gets no second task': { name: 'lost node during a migration', order: 'start-first' },
  'a container name makes no release, and a rollback runs no old one-shot service': {
    name: 'rollback after a migration',
    migration: 'one-shot',
    order: 'start-first',
  },
  'a restored one-shot service runs if it has never completed': {
    name: 'rollback to a failed migration',
    migration: 'one-shot',
  },
  'a job that completes while its engine is away runs once': { name: 'stopped engine during a migration' },
  'a database stops for a one-shot service that may start a server': { name: 'server step', migration: 'one-shot' },
  'and for such a pre_start step': { name: 'server step', migration: 'pre_start' },
  'a backup reads a stack between two migrations': {
    name: 'backup during releases',
    migration: 'pre_start',
    order: 'start-first',
  },
  'a bad release without data ends within seconds, and a slow start is not cut short': {
    name: 'bad release without data',
  },
  'one with data keeps its time, until a user states another': { name: 'bad release with data' },
  'a first deployment waits for a database that passes its check too soon': { name: 'database that listens late' },
  'volumes that a service joins come together, and stay so in a drain': { name: 'joined volumes' },
  'a database moves out, and only a manual rollback returns it to its volume': { name: 'move out and back' },
  'an automatic rollback keeps a hotfix': { name: 'automatic rollback after a hotfix', order: 'start-first' },
}

/** Second variants, and what needs much virtual time. */
const OF_THE_SOAK: Cases = {
  'a first write to a mounted file outlives a crash': { name: 'written file', replicas: 4 },
  'and a start-first update': { name: 'written file', replicas: 1, order: 'start-first' },
  'and the removal of its service': { name: 'written file', replicas: 3 },
  'a version that never listens fails a start-first update': { name: 'closed port', order: 'start-first', replicas: 1 },
  'also as the only replica of a stop-first one, and is rolled back': {
    name: 'closed port',
    replicas: 1,
    failureAction: 'rollback',
  },
  'clients wait for the only replica’s health check': { name: 'planned gaps', hasHealthCheck: true },
  'an outage is critical after a minute, and scales keep the way back': { name: 'scales in an outage' },
  'a program may need five minutes to listen': { name: 'start of five minutes' },
  'the tasks of the only manager lose their traffic with its engine': { name: 'stopped engine', victim: 'leader' },
  'a drain and an update wait for the upgrade of a refused node': { name: 'refused node that is drained and upgraded' },
  'the writers of a refused node get successors once it is removed': {
    name: 'refused node that is removed',
    order: 'start-first',
  },
  'a dead old manager alone holds a stored cluster at the floor': {
    name: 'stored cluster of an old version',
    victim: 'follower',
    replicas: 2,
  },
  'the clone of a manager stays out of the consensus': { name: 'clone', victim: 'follower' },
  'a follower that loses its way to the leader keeps its tasks': { name: 'lost way to the leader', victim: 'follower' },
}

const WITH_FOLLOWERS = ['clone', 'lost way to the leader', ...Object.keys(FLOOR_SCENARIOS)]
const CASES = quickOrFull({ ...OF_SERVICES, ...OF_MACHINES, ...OF_THE_FLOOR, ...OF_STACKS }, OF_THE_SOAK)

runUntraced(t)

for (const [fact, given] of Object.entries(CASES)) {
  t.test(fact, async (t) => {
    const scenario = { ...DEFAULTS, ...given }
    const needsFollowers = WITH_FOLLOWERS.includes(scenario.name ?? '')
    const profile = {
      ...ONLY_THE_SCENARIO,
      scenario,
      ...(fact in OF_STACKS && { releaseEveryMs: 60_000 }),
      ...(scenario.name === 'move out and back' && { movesOut: true as const }),
      ...(needsFollowers && scenario.victim !== 'leader' && { managers: 3, workers: 1 }),
    }
    const { failure, lastEvents, marks } = await simulateCluster({ seed: 1, profile })
    t.equal(failure ? [failure.message, ...lastEvents].join('\n') : 'passed', 'passed')
    if (!failure) t.ok(marks[`scenario: ${scenario.name}`], 'the scenario was played')
  })
}
