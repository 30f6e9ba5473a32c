// Where `swarm import` finds the data of each slot, and how it brings the slot back there in the next cluster.

import t from 'tap'
import type { NodeJson, TaskJson } from '../../src/api/responses/docker-json.ts'
import type { MountSpec, ServiceSpec, TaskState } from '../../src/api/spec.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { type DataTarget, planData } from '../../src/cli/commands/swarm/import/data-plan.ts'
import { findPlaces, type PlaceSources } from '../../src/cli/commands/swarm/import/find-places.ts'
import type { SwarmFile } from '../../src/cli/commands/swarm/import/swarm-file.ts'

const DATA: MountSpec = { Type: 'volume', Source: 'data', Target: '/data' }
const PER_SLOT: MountSpec = { ...DATA, Source: 'data-{{.Task.Slot}}' }

function spec(Replicas = 1, mount = DATA, Constraints: readonly string[] = []): ServiceSpec {
  return {
    Mode: { Replicated: { Replicas } },
    TaskTemplate: { ContainerSpec: { Mounts: [mount] }, Placement: { Constraints } },
  }
}

const node = (ID: string, Hostname = ID, State: 'ready' | 'down' = 'ready'): NodeJson => ({
  ID,
  Spec: {},
  Description: { Hostname },
  Status: { State },
})

function task(Slot: number, NodeID: string, State: TaskState = 'running', minute = 30): TaskJson {
  const hasContainer = State !== 'rejected' && State !== 'pending'
  return {
    ID: `${Slot}-${minute}`,
    ServiceID: 'id',
    CreatedAt: `2026-01-01T00:${minute}:00.5Z`,
    Slot,
    NodeID,
    DesiredState: ['running', 'pending', 'ready'].includes(State) ? 'running' : 'shutdown',
    Status: { State, ContainerStatus: { ContainerID: hasContainer ? 'c' : '' } },
  }
}

function record(Node: string, Slots: readonly string[], over: Partial<VolumeJson> = {}): VolumeJson {
  return { Name: 'data', NodeID: Node, Node, Slots, State: 'idle', ...over } as VolumeJson
}

function found(service: ServiceSpec, tasks: readonly TaskJson[], over: Partial<PlaceSources> = {}) {
  const { places, notes } = findPlaces({
    services: [{ ID: 'id', Spec: { ...service, Name: 'db' } }],
    tasks,
    nodes: [node('n1'), node('n2'), node('n3')],
    records: undefined,
    ownVolumes: new Set(),
    ...over,
  })
  return { places: Object.fromEntries(places.get('db') ?? []), notes: notes.join('\n') }
}

t.test('the place of a slot is the node of the last task that has started', async (t) => {
  const history = [task(1, 'n1', 'shutdown', 10), task(1, 'n2', 'failed', 20), task(1, 'n3', 'rejected', 25)]
  for (const next of [[], [task(1, 'n3', 'ready')], [task(1, '', 'pending')]])
    t.strictSame(found(spec(), [...next, ...history]).places, { 1: 'n2' })
  t.match(found(spec(), history).notes, /^node n2 has data of db\n.*it last ran on n2, and before on n1\./)
})

t.test('slots are numbered anew, unless the names of their volumes contain the number', async (t) => {
  const tasks = [task(7, 'n3'), task(2, 'n2', 'shutdown'), task(3, 'n1')]
  t.strictSame(found(spec(2), tasks).places, { 1: 'n1', 2: 'n3' }, 'without the slot that was scaled away')
  t.strictSame(found(spec(2, PER_SLOT), tasks).places, { 3: 'n1', 7: 'n3' })
})

t.test('a service without replicas has the place that its history tells, with a doubt', async (t) => {
  const { places, notes } = found(spec(0), [task(2, 'n2', 'shutdown')])
  t.strictSame(places, { 1: 'n2' })
  t.match(notes, 'service db: scaling to 0 has deleted its last task, and an earlier one ran on n2')
  const unknown = found(spec(0), [])
  t.strictSame(unknown.places, {})
  t.match(unknown.notes, 'service db: no task tells which node has its data')
  const alone = { nodes: [node('n1')] }
  t.strictSame(found(spec(0), [], { ...alone, ownVolumes: new Set(['data']) }).places, { 1: 'n1' })
  t.strictSame(found(spec(0), [], alone).places, {}, 'the only node has no such volume')
})

t.test('a node that is gone or shares its name is no place, and an older task does not stand in', async (t) => {
  t.strictSame(found(spec(), [task(1, 'gone', 'orphaned'), task(1, 'n1', 'shutdown', 10)]).places, {})
  t.strictSame(found(spec(), [task(1, 'a')], { nodes: [node('a', 'n1'), node('b', 'n1')] }).places, {})
  const rejoined = [node('a', 'n1', 'down'), node('b', 'n1')]
  t.strictSame(found(spec(), [task(1, 'a')], { nodes: rejoined }).places, { 1: 'n1' })
})

t.test('services whose data is on no single node have no place', async (t) => {
  const nfs = { ...DATA, VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } }
  const socket: MountSpec = { Type: 'bind', Source: '/var/run/docker.sock', Target: '/s' }
  for (const service of [spec(1, nfs), spec(1, socket), { ...spec(), Mode: { Global: {} } }])
    t.strictSame(found(service, [task(1, 'n1')]), { places: {}, notes: '' })
})

t.test('the records of swarmd count before tasks, and a volume of the same name elsewhere does not', async (t) => {
  const records = [record('n1', [], { State: 'unused' }), record('n3', ['db.1']), record('n2', ['db2.1'])]
  t.strictSame(found(spec(0), [task(1, 'n1', 'shutdown')], { records }), {
    places: { 1: 'n3' },
    notes: 'node n3 has data of db',
  })
  const lost = found(spec(), [task(1, 'n1', 'shutdown')], { records: [record('n1', ['db.1'], { State: 'missing' })] })
  t.strictSame(lost.places, {})
  t.match(lost.notes, 'the volume data was removed from node n1')
  const down = [record('n1', ['db.1'], { State: 'unreachable' })]
  t.match(found(spec(), [], { records: down }).notes, 'on node n1, which is down')
  t.match(found(spec(2, PER_SLOT), [task(1, 'n1'), task(2, 'n2')], { records: [] }).notes, 'to one node')
})

t.test('no place is given for a volume that moves or has diverged', async (t) => {
  t.throws(() => found(spec(), [], { records: [record('n1', ['db.1'], { DivergedFrom: ['n2/data'] })] }), {
    message: /^the volume n1\/data has diverged from n2\/data/,
  })
  const Move = { NodeID: 'n2', Node: 'n2', Phase: 'copying', Cause: 'drain' }
  t.throws(() => found(spec(), [task(1, 'n1')], { records: [record('n1', ['db.1'], { Move })] }), {
    message: /^the volume n1\/data is moving to node n2/,
  })
})

type Given = Readonly<Record<string, readonly [ServiceSpec, Readonly<Record<number, string>>?]>>

function planned(given: Given, over: Partial<DataTarget> = {}) {
  const entries = Object.entries(given)
  const file: SwarmFile = {
    ...{ swarm: {}, networks: new Map(), secrets: new Map(), configs: new Map(), sealed: '' },
    nodes: new Map([['n1', { Role: 'manager', Labels: { a: 'b' } }]]),
    services: new Map(entries.map(([name, [service]]) => [name, service])),
    places: new Map(
      entries.flatMap(([name, [, slots]]) =>
        slots ? [[name, new Map(Object.entries(slots).map(([slot, host]) => [Number(slot), host]))]] : [],
      ),
    ),
  }
  const plan = planData(file, {
    records: [],
    services: new Map(),
    hosts: new Set(['n1', 'n3']),
    clusterLabels: {},
    own: { host: 'n3', volumes: new Set() },
    ...over,
  })
  return {
    ...plan,
    claims: plan.claims.map(
      ({ Name, Node, Slots }) => `${Node}/${Name} ${Slots.map(({ Service, Slot }) => `${Service}.${Slot}`).join()}`,
    ),
    placement: (name: string) => plan.file.services.get(name)?.TaskTemplate?.Placement,
  }
}

const DOCKER = { records: undefined }
const READER = spec(1, { ...DATA, ReadOnly: true })

t.test('swarmd is told the volume of each slot, and readers belong to the writer', async (t) => {
  const plan = planned({
    db: [spec(), { 1: 'n2' }],
    reader: [READER, { 1: 'n1' }],
    parts: [spec(2, PER_SLOT), { 1: 'n1', 2: 'n3' }],
  })
  t.strictSame(plan.claims, ['n2/data db.1,reader.1', 'n1/data-1 parts.1', 'n3/data-2 parts.2'])
  t.strictSame(plan.warnings, [])
  t.strictSame(plan.placement('db'), { Constraints: [] })
  const many = Object.fromEntries(Array.from({ length: 1_001 }, (_, at) => [at + 1, 'n1']))
  t.equal(planned({ db: [spec(1_001), many] }).claims[1], 'n1/data db.1001', 'a request takes 1,000 slots')
})

t.test('services wait for nodes that have yet to join, and so do those that depend on them', async (t) => {
  const after = (name: string): ServiceSpec => ({ Labels: { 'io.swarmctl.depends-on': `${name}:started` } })
  const { waiting } = planned({
    web: [after('api')],
    api: [after('db')],
    db: [spec(), { 1: 'n2' }],
    here: [spec(1, PER_SLOT), { 1: 'n1' }],
  })
  t.strictSame(Object.fromEntries(waiting), {
    db: 'its data on n2, not in this cluster yet',
    api: 'the service db',
    web: 'the service api',
  })
})

t.test('a slot that has its volume on another node of the cluster is refused, or named if it exists', async (t) => {
  const given: Given = { db: [spec(), { 1: 'n2' }] }
  const records = [record('n3', ['db.1'])]
  const text = 'db.1 has the volume n3/data in this cluster, and the file says n2'
  t.throws(() => planned(given, { records }), { message: new RegExp(text) })
  const again = planned(given, { records, services: new Map([['db', spec()]]) })
  t.strictSame([again.claims, again.warnings, [...again.waiting]], [[], [`${text}. It stays where it is`], []])
})

t.test('each service that may start without its data is named', async (t) => {
  const bind = spec(1, { Type: 'bind', Source: '/srv/db', Target: '/data' })
  const warnings = (given: Given, over: Partial<DataTarget> = {}) => planned(given, over).warnings.join('\n')
  t.match(warnings({ b: [spec()], a: [spec()] }), 'does not say which node has the data of a, b,')
  t.equal(warnings({ db: [spec(1, DATA, ['node.hostname==n1'])] }), '', 'its constraint says it')
  t.match(warnings({ db: [spec(2, PER_SLOT), { 1: 'n1', 3: 'n2' }] }), /no known data for slot 2.*db\.3 on n2/)
  t.equal(warnings({ db: [bind, { 1: 'n1' }] }), '', 'swarmd waits for the folder')
  t.match(warnings({ db: [bind, { 1: 'n1' }] }, { records: undefined }), /^db may start on another node/)
  t.match(warnings({ job: [{ ...spec(), Mode: { ReplicatedJob: {} } }] }), /^job may start on another node/)
  const anywhere = { clusterLabels: { 'io.swarmctl.volumes': 'anywhere' } }
  t.match(warnings({ db: [spec(), { 1: 'n1' }] }, anywhere), /^db may start on another node/)
  t.match(warnings({ agent: [{ ...spec(1, PER_SLOT), Mode: { Global: {} } }] }), /^agent will start on empty volumes/)
  const staying = planned({ db: [{ ...bind, Labels: { 'io.swarmctl.binds': 'stay' } }, { 1: 'n1' }] })
  t.strictSame([staying.claims, staying.warnings], [['n1//srv/db db.1'], []])
})

t.test('in Docker’s Swarm a constraint keeps a service at its data, with its readers and jobs', async (t) => {
  const plan = planned(
    {
      db: [spec(1, DATA, ['node.role == manager']), { 1: 'n2' }],
      reader: [READER],
      job: [{ ...spec(), Mode: { ReplicatedJob: {} } }],
    },
    DOCKER,
  )
  t.strictSame(plan.placement('db'), { Constraints: ['node.role == manager', 'node.hostname == n2'] })
  for (const name of ['reader', 'job']) t.strictSame(plan.placement(name), { Constraints: ['node.hostname == n2'] })
  t.match(plan.notes[0], 'db: pinned to its data on n2 by the constraint "node.hostname == n2"')
  t.strictSame([plan.claims, plan.warnings], [[], []])
})

t.test('replicas with volumes on several nodes are kept on these nodes, one on each', async (t) => {
  const plan = planned({ db: [spec(2), { 1: 'n1', 2: 'n2' }] }, DOCKER)
  t.strictSame(plan.placement('db'), { Constraints: ['node.labels.io.swarmctl.data.db == true'], MaxReplicas: 1 })
  t.strictSame(Object.fromEntries(plan.file.nodes), {
    n1: { Role: 'manager', Labels: { a: 'b', 'io.swarmctl.data.db': 'true' } },
    n2: { Labels: { 'io.swarmctl.data.db': 'true' } },
  })
})

t.test('what no constraint can keep at its data is refused by name', async (t) => {
  const refuses = (given: Given, message: RegExp) => t.throws(() => planned(given, DOCKER), { message })
  refuses({ db: [spec(2, PER_SLOT), { 1: 'n1', 2: 'n2' }] }, /db: each replica has its own volume \(db\.1 on n1, db/)
  refuses({ db: [spec(1, DATA, ['node.hostname == n1']), { 1: 'n2' }] }, /db: its data is on n2, and its constraint/)
  refuses({ db: [spec(), { 1: 'n3' }] }, /db: its volume data is not on node n3/)
  const together = planned({ db: [spec(2, PER_SLOT), { 1: 'n1', 2: 'n1' }] }, DOCKER)
  t.strictSame(together.placement('db'), { Constraints: ['node.hostname == n1'] })
})

t.test('a repeated import keeps its pins, and adds none to a service that exists', async (t) => {
  const given: Given = { db: [spec(), { 1: 'n2' }] }
  const pinned = planned(given, DOCKER).file.services
  for (const records of [undefined, []]) {
    t.strictSame(planned(given, { records, services: pinned }).file.services, pinned)
    t.strictSame(planned(given, { records, services: new Map([['db', spec()]]) }).placement('db'), { Constraints: [] })
  }
})
