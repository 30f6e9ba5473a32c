// The data plane records that nodes get: which, when, and how end points are withdrawn before their tasks stop.

import t from 'tap'
import { type DataPlaneKey, type DataPlaneRecord, dataPlaneKey } from '../../src/api/networks/data-plane.ts'
import type { Network, Node, Service, Task } from '../../src/api/objects.ts'
import type { PortConfig, TaskState } from '../../src/api/spec.ts'
import { decode, encode } from '../../src/lib/encoding/codec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { networkDetails } from '../../src/manager/control/networks/network-details.ts'
import { listTasks } from '../../src/manager/control/services/tasks.ts'
import { AssignmentSet } from '../../src/manager/dispatcher/assignment-set.ts'
import { encodeAssignments, itemOf } from '../../src/manager/dispatcher/assignments-frame.ts'
import { Attachments } from '../../src/manager/dispatcher/attachments.ts'
import { deriveRecord } from '../../src/manager/dispatcher/data-plane-records.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import type { Change } from '../../src/manager/store/types.ts'
import { DesiredStore } from '../../src/overlay/records/desired-state.ts'
import { aNetwork, aService, aTask, statusOf } from '../support/objects.ts'
import { quickOrFull } from '../support/soak.ts'
import { Dispatched, type FakeWorker, HELLO_ADDRESS, node } from './support/dispatched.ts'
import { SmallCluster } from './support/small-cluster.ts'

const numbered = (number: number, over: Partial<Node> = {}): Node =>
  node(`n${number}`, {
    number,
    status: { state: 'unknown', message: '', address: HELLO_ADDRESS },
    dataPathAddress: `198.51.100.${number % 250}`,
    ...over,
  })

const overlay = (id: string, subnet: string, over: Partial<Network['spec']> = {}, vni = 4096): Network =>
  aNetwork(id, {
    spec: { Name: `${id}-name`, ...over },
    allocated: { vni, subnets: [{ subnet, gateway: subnet.replace(/0\/.*$/, '1'), ipRange: '' }] },
  })

const attached = (
  id: string,
  nodeId: string,
  networks: Readonly<Record<string, readonly string[]>>,
  over: Partial<Task> = {},
) =>
  aTask(id, 's1', {
    nodeId,
    status: statusOf('running'),
    attachments: Object.entries(networks).map(([networkId, addresses]) => ({ networkId, addresses, aliases: [] })),
    ...over,
  })

const creation = (...objects: readonly (Network | Service | Task | Node)[]) =>
  objects.map((object): Change => ({ kind: 'create', object }))

const running = (taskId: string, state: TaskState = 'running', error = ''): Change => ({
  kind: 'task-status',
  taskId,
  status: statusOf(state, {
    timestamp: `2027-01-01T00:00:0${error === '' ? 0 : 1}.000000000Z`,
    error,
    container: { ContainerID: 'f'.repeat(64) },
  }),
})

/** The records that a worker would have passed to its data plane. */
function held(worker: FakeWorker): DesiredStore {
  const store = new DesiredStore()
  for (const message of worker.heardOf('assignments')) {
    const set = message.set.filter((one): one is DataPlaneRecord => isRecord(one.kind))
    const removed = message.removed.filter((key): key is DataPlaneKey => isRecord(key.kind))
    store.apply({ self: undefined, revision: message.sequence, complete: message.complete, set, removed })
  }
  return store
}

function isRecord(kind: string): boolean {
  return ['peer', 'overlay-network', 'end-point', 'overlay-service'].includes(kind)
}

function keys(worker: FakeWorker): readonly string[] {
  return held(worker)
    .records()
    .map((record) => `${record.kind} ${dataPlaneKey(record).id}`)
    .sort()
}

async function desire(cluster: Dispatched, taskId: string, desiredState: TaskState): Promise<void> {
  const task = cluster.store.get('task', taskId)!
  await cluster.write([{ kind: 'update', object: { ...task, desiredState }, expectedVersion: task.meta.version }])
}

t.test(
  'an external service gets its host when its last task has ended, and the proxy learns all subnets',
  async (t) => {
    const cluster = await Dispatched.start(numbered(1))
    const Labels = { 'io.swarmctl.external': 'db.example.com', 'io.swarmctl.http': 'http://db.test:5001' }
    const spec = {
      Name: 'db',
      Labels,
      Mode: { Replicated: { Replicas: 0 } },
      TaskTemplate: { ContainerSpec: { Hostname: 'pg-{{.Task.Slot}}' }, Networks: [{ Target: 'net' }] },
    }
    const networks = [overlay('ingress', '100.64.0.0/11', { Ingress: true }), overlay('net', '10.0.1.0/24', {}, 4097)]
    const client = attached('t2', 'n1', { net: ['10.0.1.4/24'] }, { serviceId: 's2' })
    const db = aService('s1', { spec, httpRole: 'backend' })
    await cluster.write(
      creation(...networks, db, aService('s2'), attached('t1', 'n1', { net: ['10.0.1.3/24'] }), client),
    )
    let worker = await cluster.session('n1')
    const after = async (changes: readonly Change[]) => {
      if (changes.length > 0) await cluster.write([...changes])
      await cluster.clock.advance(1000)
      const { services } = held(worker).state
      const { ports, subnets } = services.get('s1/ingress')?.externalRoutes ?? {}
      return [
        services.get('s1/net')?.external,
        services.get('s1/net')?.hostname,
        services.get('s1/ingress')?.external,
        services.get('s1/ingress')?.hostname,
        ports,
        subnets?.map(({ subnet }) => subnet),
      ]
    }
    const inside = Array(6).fill(undefined)
    const outside = ['db.example.com', 'pg-1', 'db.example.com', undefined, [5001]]
    t.same(await after([]), inside)
    t.same(await after([running('t1', 'shutdown')]), [...outside, ['10.0.1.0/24', '100.64.0.0/11']])
    const all = [...outside, ['10.0.1.0/24', '10.0.2.0/24', '100.64.0.0/11']]
    t.same(
      await after(creation(overlay('later', '10.0.2.0/24', {}, 4098))),
      all,
      'also of a network that the node does not use',
    )
    worker = await cluster.session('n1')
    t.same(await after([]), all, 'in a new session')
    const stored = cluster.store.get('service', 's1')!
    const object = { ...stored, spec: { ...spec, Labels: { 'io.swarmctl.http': 'http://db.test:5001' } } }
    t.same(await after([{ kind: 'update', object, expectedVersion: stored.meta.version }]), inside)
  },
)

t.test('a message from encoded items equals the encoded message', async (t) => {
  for (const count of [0, 1, 15, 16, 300, 66_000]) {
    const set = Array.from({ length: count }, (_, at) => ({ kind: 'peer', at }))
    const removed = [{ kind: 'peer', id: 'x' }] as const
    const message = { complete: true, more: false, quiet: true, sequence: 1000, removed }
    const whole = [1, { kind: 'assignments', complete: true, more: false, quiet: true, sequence: 1000, set, removed }]
    t.strictSame(decode(encodeAssignments({ ...message, set: set.map(encode).map(itemOf) })), whole, `${count} items`)
  }
})

t.test('new connections bypass a node that a restore still awaits after ten seconds, until it returns', async (t) => {
  const awaited = numbered(2, { awaitedUntil: '2999-01-01T00:00:00.000000000Z' })
  const cluster = await Dispatched.start(numbered(1), awaited)
  const tasks = [attached('t1', 'n1', { net: ['10.0.1.3/24'] }), attached('t2', 'n2', { net: ['10.0.1.4/24'] })]
  await cluster.write(creation(overlay('net', '10.0.1.0/24'), aService('s1'), ...tasks))
  const worker = await cluster.session('n1')
  const bypassed = () => [...held(worker).state.endpoints.values()].flatMap((one) => (one.leaving ? one.taskId : []))
  await cluster.clock.advance(9_000)
  t.same(bypassed(), [])
  await cluster.clock.advance(2_000)
  t.same([bypassed(), cluster.state('n2')], [['t2'], 'unknown'])
  await cluster.session('n2')
  await cluster.clock.advance(1_000)
  t.same([bypassed(), cluster.state('n2')], [[], 'ready'])
})

t.test("records for many nodes are gathered, but a node's own task does not wait", async (t) => {
  const hub = (number: number): Node => numbered(number, { role: 'manager' })
  const nodes = Array.from({ length: 110 }, (_, at) => hub(at + 1))
  const cluster = await Dispatched.start(...nodes)
  const workers: FakeWorker[] = []
  for (const { id } of nodes) workers.push(await cluster.session(id))
  const [busy, other] = [workers[0]!, workers[1]!]
  await cluster.clock.advance(1000)
  const before = other.heardOf('assignments').length
  for (let number = 111; number <= 130; number++) await cluster.write(creation(hub(number)))
  await cluster.write(creation(aService('s1'), attached('t1', 'n1', {})))
  await cluster.clock.advance(20)
  t.equal(held(other).state.peers.size, 111, 'the first change goes out at once')
  t.equal(held(busy).state.peers.size, 130, 'a task takes the waiting records along')
  await cluster.clock.advance(200)
  t.equal(held(other).state.peers.size, 130)
  t.equal(other.heardOf('assignments').length - before, 2)
})

t.test('a port for certain addresses is a separate field', async (t) => {
  const cluster = await Dispatched.start(numbered(1))
  const serviceLabels = {
    'io.swarmctl.publish.8080/tcp': '127.0.0.1,10.1.0.0/16',
    'io.swarmctl.publish.53/udp': '127.0.0.1',
  }
  const ports: readonly PortConfig[] = [
    { TargetPort: 80, PublishedPort: 8080 },
    { TargetPort: 81, PublishedPort: 8081 },
    { TargetPort: 53, PublishedPort: 53, Protocol: 'udp', PublishMode: 'host' },
    { TargetPort: 54, PublishedPort: 54, Protocol: 'udp', PublishMode: 'host' },
  ]
  const endpoint = { spec: {}, ports, virtualIps: [{ networkId: 'ingress', address: '100.64.0.2/11' }] }
  const service = aService('s1', { spec: { Name: 'web', Labels: serviceLabels }, endpoint })
  const task = aTask('t1', 's1', { nodeId: 'n1', serviceLabels, endpoint, status: statusOf('assigned') })
  await cluster.write(creation(overlay('ingress', '100.64.0.0/11', { Ingress: true }), service, task))
  const told = deriveRecord(cluster.store, { kind: 'overlay-service', id: 's1/ingress' })
  t.match(told, {
    service: {
      ports: [{ published: 8081 }],
      portsAt: [{ published: 8080, target: 80, addresses: ['127.0.0.1', '10.1.0.0/16'] }],
    },
  })
  const given = new AssignmentSet('n1', { get: () => undefined })
    .complete(cluster.store)
    .set.flatMap((one) => (one.kind === 'task' ? (one.task.endpoint?.ports ?? []) : []))
  t.same(given, ports)
})

t.test('a port whose number the cluster chooses opens on the addresses of its target, or not at all', async (t) => {
  const cluster = await Dispatched.start(numbered(1))
  const Labels = { 'io.swarmctl.publish.target-80/tcp': '127.0.0.1', 'io.swarmctl.publish.target-53/tcp': 'eth1' }
  const others: readonly PortConfig[] = [
    { TargetPort: 80, PublishedPort: 8080 },
    { TargetPort: 53, PublishMode: 'host' },
  ]
  const ports = [{ TargetPort: 80, PublishedPort: 30_000 }, ...others]
  const endpoint = { spec: {}, ports, virtualIps: [{ networkId: 'ingress', address: '100.64.0.2/11' }] }
  const spec = { Name: 'web', Labels, EndpointSpec: { Ports: [{ TargetPort: 80 }, ...others] } }
  const task = aTask('t1', 's1', { nodeId: 'n1', serviceLabels: Labels, endpoint, status: statusOf('assigned') })
  await cluster.write(
    creation(overlay('ingress', '100.64.0.0/11', { Ingress: true }), aService('s1', { spec, endpoint }), task),
  )
  t.match(deriveRecord(cluster.store, { kind: 'overlay-service', id: 's1/ingress' }), {
    service: { ports: [{ published: 8080 }], portsAt: [{ published: 30_000, addresses: ['127.0.0.1'] }] },
  })
  const targets = new AssignmentSet('n1', { get: () => undefined })
    .complete(cluster.store)
    .set.flatMap((one) => (one.kind === 'task' ? (one.task.endpoint?.ports ?? []) : []))
    .map(({ TargetPort }) => TargetPort)
  t.same(targets, [80, 80, 53])
})

t.test('a node gets all peers, the ingress network, and only the networks of its own tasks', async (t) => {
  const cluster = await Dispatched.start(numbered(1), numbered(2), numbered(3))
  const six = { subnet: 'fd00:1::/64', gateway: 'fd00:1::1', ipRange: '' }
  const front = overlay('front', '10.0.1.0/24', {
    EnableIPv6: true,
    DriverConfiguration: { Options: { encrypted: '' } },
  })
  const dual = { ...front, allocated: { vni: 4097, subnets: [...front.allocated!.subnets, six] } }
  const labels = { 'io.swarmctl.affinity': 'client', 'io.swarmctl.prefer-local': '8080' }
  const ports = [
    { TargetPort: 80, PublishedPort: 8080 },
    { TargetPort: 53, PublishedPort: 5353, Protocol: 'udp' as const },
  ]
  const service = aService('s1', {
    spec: {
      Name: 'web',
      Labels: labels,
      TaskTemplate: { ContainerSpec: { Image: 'i' }, Networks: [{ Target: 'front', Aliases: ['www'] }] },
    },
    endpoint: {
      spec: {},
      ports,
      virtualIps: [
        { networkId: 'ingress', address: '100.64.0.2/11' },
        { networkId: 'front', address: '10.0.1.2/24' },
        { networkId: 'front', address: 'fd00:1::2/64' },
      ],
    },
  })
  await cluster.write(
    creation(
      overlay('ingress', '100.64.0.0/11', { Ingress: true }, 4100),
      dual,
      overlay('back', '10.0.2.0/24', {}, 4098),
      service,
      attached(
        't1',
        'n1',
        { ingress: ['100.64.2.2/11'], front: ['10.0.1.3/24', 'fd00:1::3/64'] },
        { serviceName: 'web' },
      ),
      attached('t2', 'n2', { back: ['10.0.2.3/24'] }, { serviceId: 's2', status: statusOf('assigned') }),
      attached('t3', 'n2', { back: ['10.0.2.4/24'] }, { serviceId: 's2', status: statusOf('failed') }),
      attached('t4', 'n2', { front: [] }, { serviceId: 's2', status: statusOf('pending') }),
    ),
  )
  const [one, two, three] = [
    await cluster.session('n1'),
    await cluster.session('n2'),
    await cluster.session('n3'),
  ] as const
  const everybody = [
    'end-point t1/ingress',
    'overlay-network ingress',
    'overlay-service s1/ingress',
    'peer n1',
    'peer n2',
    'peer n3',
  ]
  t.same(keys(one), [...everybody, 'end-point t1/front', 'overlay-network front', 'overlay-service s1/front'].sort())
  t.same(
    keys(two),
    [...everybody, 'end-point t2/back', 'overlay-network back'].sort(),
    'neither of ended tasks nor of waiting ones',
  )
  t.same(keys(three), everybody)

  const { state } = held(one)
  t.same(state.peers.get('n2'), {
    nodeId: 'n2',
    hostname: 'n2',
    number: 2,
    address: '10.0.0.7',
    port: 4789,
    mtu: 0,
    encryptionKeys: [],
    encryptionProblem: '',
  })
  t.match(state.networks.get('front'), {
    name: 'front-name',
    vni: 4097,
    encrypted: true,
    ingress: false,
    subnets: [{ subnet: '10.0.1.0/24' }, { subnet: 'fd00:1::/64', gateway: 'fd00:1::1' }],
  })
  t.match(state.endpoints.get('t1/front'), {
    addresses: ['10.0.1.3', 'fd00:1::3'],
    nodeNumber: 1,
    serviceName: 'web',
    name: 'web.1.t1',
    serving: true,
    encrypted: false,
  })
  t.match(
    state.endpoints.get('t1/ingress'),
    { addresses: ['100.64.2.2'], encrypted: true },
    'its service is on an encrypted network',
  )
  t.match(state.services.get('s1/front'), {
    name: 'web',
    aliases: ['www'],
    virtualIps: ['10.0.1.2', 'fd00:1::2'],
    affinity: true,
  })
  t.strictSame(state.services.get('s1/front')?.ports, [])
  t.same(state.services.get('s1/ingress')?.ports, [
    { protocol: 'tcp', published: 8080, target: 80, preferLocal: true },
    { protocol: 'udp', published: 5353, target: 53, preferLocal: false },
  ])
})

t.test('a change reaches the nodes that it concerns, at once, and no others', async (t) => {
  const cluster = await Dispatched.start(numbered(1), numbered(2), numbered(3))
  await cluster.write(
    creation(
      overlay('front', '10.0.1.0/24'),
      attached('t1', 'n1', { front: ['10.0.1.3/24'] }, { status: statusOf('starting') }),
      attached('t2', 'n2', { front: ['10.0.1.4/24'] }, { status: statusOf('starting') }),
    ),
  )
  const workers = [await cluster.session('n1'), await cluster.session('n2'), await cluster.session('n3')] as const
  const [one, two, three] = workers
  const counts = () => workers.map((worker) => worker.heardOf('assignments').length)
  const before = counts()
  await cluster.write([running('t1')])
  const committedMs = cluster.clock.nowMs()
  await cluster.clock.until(() => held(two).state.endpoints.get('t1/front')?.serving === true, 1_000, 'the news on n2')
  t.ok(cluster.clock.nowMs() - committedMs < 10, `${cluster.clock.nowMs() - committedMs} ms`)
  await cluster.clock.advance(100)
  t.same(
    counts().map((count, at) => count - before[at]!),
    [1, 1, 0],
  )
  t.same(
    two
      .heardOf('assignments')
      .at(-1)
      ?.set.map((one) => one.kind),
    ['end-point'],
  )
  t.match(held(two).state.endpoints.get('t1/front'), { hostname: 'f'.repeat(12) })

  await cluster.write([running('t1', 'running', 'dockerexec: unhealthy container')])
  await cluster.clock.advance(10)
  t.equal(held(two).state.endpoints.get('t1/front')?.serving, false, 'an unhealthy task gets nothing new')

  // n2's last task on the network ends, so n2 gets no more of its records.
  await cluster.write([running('t2', 'failed')])
  await cluster.clock.advance(10)
  t.same(keys(two), ['peer n1', 'peer n2', 'peer n3'])
  t.same(
    keys(one).filter((key) => key.startsWith('end-point')),
    ['end-point t1/front'],
  )
  const quiet = counts()
  await desire(cluster, 't1', 'shutdown')
  await cluster.clock.advance(10)
  t.same(
    counts().map((count, at) => count - quiet[at]!),
    [1, 0, 0],
  )

  // A new task brings all records of its network.
  await cluster.write(creation(attached('t5', 'n3', { front: ['10.0.1.5/24'] }, { status: statusOf('assigned') })))
  await cluster.clock.advance(10)
  t.same(keys(three), [
    'end-point t1/front',
    'end-point t5/front',
    'overlay-network front',
    'peer n1',
    'peer n2',
    'peer n3',
  ])
  for (const worker of workers) worker.say({ kind: 'resync' })
  const expected = workers.map(keys)
  await cluster.clock.advance(10)
  t.same(workers.map(keys), expected, 'a complete set says the same')

  const peer = cluster.store.get('node', 'n2')!
  const report = { port: 5000, mtu: 1400, encryptionKeys: ['k'], encryptionProblem: '', routes: [], problems: [] }
  two.say({ kind: 'data-path', report: { ...report, routes: ['192.168.0.0/16', 'nonsense'] } })
  await cluster.clock.advance(20)
  t.same(cluster.store.get('node', 'n2')?.dataPath?.routes, ['192.168.0.0/16'])
  t.match(held(three).state.peers.get('n2'), { port: 5000, mtu: 1400, encryptionKeys: ['k'] })
  const written = cluster.store.get('node', 'n2')?.meta.version
  t.not(written, peer.meta.version)
  two.say({ kind: 'data-path', report: { ...report, routes: ['192.168.0.0/16'] } })
  await cluster.clock.advance(20)
  t.equal(cluster.store.get('node', 'n2')?.meta.version, written, 'what is known is not written again')
  two.say({ kind: 'data-path', report: { ...report, routes: ['10.0.0.0/16'] } })
  await cluster.clock.advance(20)
  t.match(cluster.store.get('node', 'n2')?.dataPath?.problems, [
    { code: 'ROUTE_OVERLAP', message: /^the route 10.0.0.0\/16 of this host overlaps with network front-name: / },
  ])
  two.say({ kind: 'data-path', report })
  await cluster.clock.advance(20)
  t.same(cluster.store.get('node', 'n2')?.dataPath?.problems, [])
  const down = { code: 'DATA_PLANE_DOWN', message: 'swarmd-net does not answer', subject: '' }
  two.say({ kind: 'data-path', report: { ...report, port: 0, mtu: 0, encryptionKeys: [], problems: [down] } })
  await cluster.clock.advance(20)
  t.same(cluster.store.get('node', 'n2')?.dataPath?.problems, [down])
  t.match(held(three).state.peers.get('n2'), { port: 5000, encryptionKeys: ['k'] }, 'its kernel goes on')
})

/** Four nodes: t1 on n1 is on both networks, t2 on n2 on one, t3 on n3 on the other, and n4 has no task. */
async function draining() {
  const cluster = await Dispatched.start(numbered(1), numbered(2), numbered(3), numbered(4))
  await cluster.write(
    creation(
      overlay('front', '10.0.1.0/24'),
      overlay('back', '10.0.2.0/24', {}, 4097),
      aService('s1', { spec: { Name: 'web' } }),
      attached('t1', 'n1', { front: ['10.0.1.3/24'], back: ['10.0.2.3/24'] }),
      attached('t2', 'n2', { front: ['10.0.1.4/24'] }),
      attached('t3', 'n3', { back: ['10.0.2.4/24'] }),
    ),
  )
  const session = (number: number) => cluster.session(`n${number}`)
  const programmed = async (worker: FakeWorker, back = 0): Promise<void> => {
    const sequence = (worker.heardOf('assignments').at(-1)?.sequence ?? 0) - back
    worker.say({ kind: 'programmed', sequence })
    await cluster.clock.advance(10)
  }
  const stop = async (taskId: string): Promise<void> => {
    await desire(cluster, taskId, 'shutdown')
    await cluster.clock.advance(10)
  }
  return { cluster, session, programmed, stop }
}

const withdrawnAt = (worker: FakeWorker) => worker.heardOf('withdrawn').flatMap(({ taskIds }) => taskIds)

t.test('a stopping task is told when all live nodes have withdrawn it in their kernels', async (t) => {
  const { cluster, session, programmed, stop } = await draining()
  const [one, two, three] = [await session(1), await session(2), await session(3)]
  await session(4)
  await stop('t1')
  t.equal(held(two).state.endpoints.get('t1/front')?.serving, false)
  await programmed(one)
  await programmed(two, 1)
  await programmed(three)
  await cluster.clock.advance(30_000)
  t.same(withdrawnAt(one), [], 'n2 has not said so yet, however long it takes: what it said was of an earlier message')
  await programmed(two)
  t.same(withdrawnAt(one), ['t1'])

  one.hangUp()
  await cluster.clock.advance(10)
  const again = await session(1)
  t.same(withdrawnAt(again), [], 'its own kernel may be behind when it returns')
  await programmed(again)
  t.same(withdrawnAt(again), ['t1'], 'its next session is told, too')
})

t.test('a node without a session has a moment to return, and is not waited for when it is down', async (t) => {
  const { cluster, session, programmed, stop } = await draining()
  const [one, two, three] = [await session(1), await session(2), await session(3)]
  one.hangUp()
  await cluster.clock.advance(10)
  await stop('t3')
  await programmed(three)
  t.same(withdrawnAt(three), [], 'n1 is on that network, and its kernel goes on without a session')
  const again = await session(1)
  t.same(withdrawnAt(three), [])
  await programmed(again)
  t.same(withdrawnAt(three), ['t3'])

  await stop('t1')
  await programmed(again)
  await programmed(three)
  two.silence()
  await cluster.clock.advance(4_000)
  t.same(withdrawnAt(again), [])
  await cluster.clock.advance(1_500)
  t.equal(cluster.state('n2'), 'down')
  t.same(withdrawnAt(again), ['t1'])
})

t.test('a leader that is elected during a drain waits for every node that may connect', async (t) => {
  const { cluster, session, programmed, stop } = await draining()
  const [one, ,] = [await session(1), await session(2), await session(3)]
  await stop('t1')
  await cluster.stopLeading()
  t.same(withdrawnAt(one), [])
  cluster.lead()
  await cluster.clock.advance(10)
  const [first, second] = [await session(1), await session(2)]
  await programmed(first)
  await programmed(second)
  t.same(withdrawnAt(first), [], 'n3 has not come yet')
  await cluster.clock.advance(10_000)
  t.same(withdrawnAt(first), ['t1'], 'nor does it')
})

t.test('a node with a session that never answers causes a delay of one minute, once', async (t) => {
  const { cluster, session, programmed, stop } = await draining()
  const [one, two, three] = [await session(1), await session(2), await session(3)]
  await stop('t1')
  await programmed(one)
  await programmed(three)
  await cluster.clock.advance(59_000)
  t.same(withdrawnAt(one), [])
  await cluster.clock.advance(1_500)
  t.same(withdrawnAt(one), ['t1'])
  await stop('t2')
  await programmed(one)
  t.same(withdrawnAt(two), ['t2'], 'it is not waited for again')
  await programmed(two)
  await cluster.write(creation(attached('t4', 'n1', { front: ['10.0.1.9/24'] })))
  await cluster.clock.advance(10)
  await stop('t4')
  await programmed(one)
  t.same(withdrawnAt(one), ['t1'], 'until it has answered')
})

t.test(
  'a withdrawal without changed records completes with the last answer; without a service nobody is waited for',
  async (t) => {
    const { cluster, session, programmed, stop } = await draining()
    const [one, two, three] = [await session(1), await session(2), await session(3)]
    await cluster.write([running('t2', 'running', 'unhealthy')])
    await cluster.clock.advance(10)
    for (const worker of [one, two, three]) await programmed(worker)
    await stop('t2')
    t.same(withdrawnAt(two), ['t2'], 'it served nobody any more')
    const service = cluster.store.get('service', 's1')!
    await cluster.write([{ kind: 'remove', objectKind: 'service', id: 's1', expectedVersion: service.meta.version }])
    await stop('t1')
    t.same(withdrawnAt(one), ['t1'])
  },
)

t.test('a peer record contains the manager’s control port, which may differ', async (t) => {
  const manager = numbered(1, { manager: { raftId: '1', address: '192.0.2.1:3377', featureLevel: OWN_FEATURE_LEVEL } })
  const cluster = await Dispatched.start(manager, numbered(2))
  const one = await cluster.session('n2')
  const { peers } = held(one).state
  t.equal(peers.get('n1')?.controlPort, 3377)
  t.equal(peers.get('n2')?.controlPort, undefined)
})

t.test('a task on a node that is down gets no new connections', async (t) => {
  const cluster = await Dispatched.start(numbered(1), numbered(2))
  await cluster.write(
    creation(
      overlay('front', '10.0.1.0/24'),
      attached('t1', 'n1', { front: ['10.0.1.3/24'] }),
      attached('t2', 'n2', { front: ['10.0.1.4/24'] }),
    ),
  )
  const one = await cluster.session('n1')
  const two = await cluster.session('n2')
  const serving = () => held(one).state.endpoints.get('t2/front')?.serving
  t.equal(serving(), true)
  two.silence()
  await cluster.clock.until(() => cluster.state('n2') === 'down', 20_000, 'n2 to be down')
  await cluster.clock.advance(10)
  t.equal(serving(), false, 'with the commit that says so')
  t.equal(held(one).state.endpoints.get('t2/front')?.lost, true, 'and what is connected to it is to be ended')
  await cluster.write([{ kind: 'remove', objectKind: 'node', id: 'n2' }])
  await cluster.clock.advance(10)
  t.same(keys(one), ['end-point t1/front', 'overlay-network front', 'peer n1'])
})

t.test('the record of a silent task says whether it may still serve, and whether another does its work', async (t) => {
  const cluster = await Dispatched.start(numbered(1), numbered(2))
  const writer = { spec: { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target: '/d' }] } } } as const
  const unknown = { desiredState: 'shutdown', unknownSince: formatTime(0) } as const
  const task = (id: string, nodeId: string, at: number, over: Partial<Task>) =>
    attached(id, nodeId, { front: [`10.0.1.${at}/24`] }, { createdIndex: at, ...over })
  await cluster.write(
    creation(
      overlay('front', '10.0.1.0/24'),
      task('reader', 'n1', 2, { slot: 9 }),
      task('web', 'n2', 3, { slot: 1, ...unknown }),
      task('db', 'n2', 4, { slot: 2, ...unknown, ...writer }),
      task('stopped', 'n2', 5, { slot: 3, desiredState: 'shutdown' }),
      task('global', 'n2', 6, { slot: 0, serviceId: 's2', ...unknown }),
    ),
  )
  const one = await cluster.session('n1')
  const two = await cluster.session('n2')
  const marks = async (...changes: readonly Change[]) => {
    if (changes.length > 0) await cluster.write(changes)
    await cluster.clock.advance(100)
    return ['web', 'db', 'stopped', 'global'].map((id) => {
      const endpoint = held(one).state.endpoints.get(`${id}/front`)!
      return (['serving', 'unknown', 'replaced'] as const).filter((mark) => endpoint[mark]).join(' ')
    })
  }
  t.same(await marks(), ['unknown', 'unknown', '', 'unknown'], 'while the leader decides')
  two.silence()
  await cluster.clock.until(() => cluster.state('n2') === 'down', 20_000, 'n2 to be down')
  t.same(await marks(), ['unknown', 'unknown', 'replaced', 'unknown'])
  const status = statusOf('assigned')
  const spares = creation(
    task('web2', 'n1', 7, { slot: 1, status }),
    task('db2', 'n1', 8, { slot: 2, status, ...writer }),
    task('global2', 'n1', 9, { slot: 0, serviceId: 's2', status }),
  )
  t.same(await marks(...spares), ['unknown', '', 'replaced', 'unknown'], 'the data has another writer')
  const serving = ['web2', 'db2', 'global2'].map((id) => running(id))
  t.same(await marks(...serving), ['unknown replaced', 'replaced', 'replaced', 'unknown replaced'])
})

t.test('a removed network takes the end points of its stopping tasks with it', async (t) => {
  const cluster = await Dispatched.start(numbered(1))
  await cluster.write(creation(overlay('front', '10.0.1.0/24'), attached('t1', 'n1', { front: ['10.0.1.3/24'] })))
  const worker = await cluster.session('n1')
  t.same(keys(worker), ['end-point t1/front', 'overlay-network front', 'peer n1'])
  await cluster.write([{ kind: 'remove', objectKind: 'network', id: 'front' }])
  await cluster.clock.advance(10)
  t.same(keys(worker), ['peer n1'], 'as a new leader would have it')
})

t.test('a new ingress network reaches all nodes', async (t) => {
  const cluster = await Dispatched.start(numbered(1))
  const worker = await cluster.session('n1')
  t.same(keys(worker), ['peer n1'])
  await cluster.write(creation(overlay('ingress', '100.64.0.0/11', { Ingress: true })))
  await cluster.clock.advance(10)
  t.same(keys(worker), ['overlay-network ingress', 'peer n1'])
  await cluster.write([{ kind: 'remove', objectKind: 'network', id: 'ingress' }])
  await cluster.clock.advance(10)
  t.same(keys(worker), ['peer n1'])
})

t.test('many services × 10 tasks × 100 nodes: a change costs only the nodes that it concerns', async (t) => {
  const services = quickOrFull(100, 1_000)
  const cluster = await Dispatched.start(...Array.from({ length: 100 }, (_, at) => numbered(at + 1)))
  const write = async (changes: readonly Change[]): Promise<void> => {
    for (let at = 0; at < changes.length; at += 200) await cluster.write(changes.slice(at, at + 200))
  }
  await write(
    creation(
      ...Array.from({ length: services }, (_, at) =>
        overlay(`net${at}`, `10.${at >> 8}.${at & 255}.0/24`, {}, 5_000 + at),
      ),
    ),
  )
  await write(
    creation(
      ...Array.from({ length: services }, (_, at) =>
        aService(`s${at}`, {
          endpoint: {
            spec: {},
            ports: [],
            virtualIps: [{ networkId: `net${at}`, address: `10.${at >> 8}.${at & 255}.2/24` }],
          },
        }),
      ),
    ),
  )
  await write(
    creation(
      ...Array.from({ length: services * 10 }, (_, at) => {
        const [service, slot] = [Math.floor(at / 10), at % 10]
        const nodeId = `n${((service * 7 + slot * 11) % 100) + 1}`
        const address = `10.${service >> 8}.${service & 255}.${slot + 3}/24`
        return attached(
          `t${at}`,
          nodeId,
          { [`net${service}`]: [address] },
          { serviceId: `s${service}`, slot: slot + 1 },
        )
      }),
    ),
  )
  const startedMs = performance.now()
  const workers: FakeWorker[] = []
  for (let number = 1; number <= 100; number++) workers.push(await cluster.session(`n${number}`))
  t.comment(`100 nodes were told all that concerns them in ${Math.round(performance.now() - startedMs)} ms`)
  t.equal(held(workers[0]!).state.endpoints.size, services)
  t.equal(held(workers[0]!).state.services.size, services / 10)
  await cluster.clock.advance(2000) // the peers of the last sessions wait for the pause between records
  const before = workers.map((worker) => worker.heardOf('assignments').length)
  const changeMs = performance.now()
  await desire(cluster, 't321', 'shutdown')
  await cluster.clock.advance(10)
  t.comment(`one change in ${(performance.now() - changeMs).toFixed(1)} ms`)
  const told = workers.filter((worker, at) => worker.heardOf('assignments').length > before[at]!)
  t.equal(told.length, 10)
  for (const worker of told)
    t.same(
      worker
        .heardOf('assignments')
        .at(-1)
        ?.set.filter(({ kind }) => kind !== 'task')
        .map(({ kind }) => kind),
      ['end-point'],
    )
})

t.test("records say which tasks are starting, and a service's stack", async (t) => {
  const cluster = await Dispatched.start(numbered(1))
  const spec = {
    Name: 'shop_db',
    Labels: { 'com.docker.stack.namespace': 'shop' },
    TaskTemplate: { Networks: [{ Target: 'front' }] },
  }
  const tasks = [
    { status: statusOf('starting') },
    {},
    { status: statusOf('starting'), desiredState: 'shutdown' } as const,
  ].map((over, at) => attached(`t${at}`, 'n1', { front: [`10.0.1.1${at}/24`] }, over))
  await cluster.write(creation(overlay('front', '10.0.1.0/24'), aService('s1', { spec }), ...tasks))
  const records = tasks.map(({ id }) => deriveRecord(cluster.store, { kind: 'end-point', id: `${id}/front` }))
  t.strictSame(
    records.map((one) => one?.kind === 'end-point' && one.endpoint.starting),
    [true, undefined, undefined],
  )
  t.match(deriveRecord(cluster.store, { kind: 'overlay-service', id: 's1/front' }), { service: { stack: 'shop' } })
})

t.test("a starting task's record says whether its health check connects to its own service by name", async (t) => {
  const cluster = await Dispatched.start(numbered(1))
  const own = [
    ...['curl http://db/', 'nc -z db:5432', 'pg_isready -h db', 'check --host=shop_db', 'psql pg://me@db/x'],
    ...['wget -qO- db', 'nc db 80', 'nc -u db 53', 'curl -f DB/health', 'curl db.front-name', 'mysqladmin -hdb ping'],
    ...[
      'curl $HOST',
      `curl "\${URL}/up"`,
      `curl \${OTHER:-db}`,
      'curl $SELF',
      'H=db; curl $H',
      'pg_isready -U db -h db',
    ],
    ...["bash -c '</dev/tcp/db/80'", `python -c "connect(('db', 80))"`, 'node -e "fetch(process.env.URL)"'],
  ]
  // These replicas may be looking for a peer under the name.
  const others = [
    ...['db ping', 'db-cli ping', 'pg_isready -U db -d db', 'curl http://db2/', 'curl localhost:80/db', 'nc mydb:5432'],
    ...['timeout 3 db members | grep -q db', "sh -c 'db info' && /bin/db info", 'mysql -udb --database=db', 'pgrep db'],
    ...['pg_isready -U "$HOST"', 'psql pg://db:db@localhost/db', 'curl $LOCAL', 'curl db.example.com', 'gosu db check'],
  ]
  const Env = ['HOST=db', 'URL=http://db:80', 'SELF={{.Service.Name}}', 'LOCAL=localhost', 'JOIN=db']
  const tasks = [...own, ...others].map((command, at) => {
    const spec = {
      ContainerSpec: { Env, Healthcheck: { Test: ['CMD-SHELL', command] } },
      Networks: [{ Target: 'front', Aliases: ['db'] }],
    }
    const over = { spec, serviceName: 'shop_db', status: statusOf('starting') }
    return attached(`t${at}`, 'n1', { front: [`10.0.1.${10 + at}/24`] }, over)
  })
  await cluster.write(creation(overlay('front', '10.0.1.0/24'), ...tasks))
  const records = tasks.map(({ id }) => deriveRecord(cluster.store, { kind: 'end-point', id: `${id}/front` }))
  t.strictSame(
    records.flatMap((one, at) =>
      one?.kind === 'end-point' && one.endpoint.checksOwnName ? [...own, ...others][at] : [],
    ),
    own,
  )
})

t.test(
  'a plain container stays stopped if its worker reports the attachment late, whatever the clocks say',
  async (t) => {
    const d = await Dispatched.start(numbered(1))
    const status = { ...statusOf('assigned'), timestamp: formatTime(d.clock.wallMs() + 60_000) }
    const spec = { NetworkAttachmentSpec: { ContainerID: 'probe' } }
    await d.write(
      creation(overlay('front', '10.0.1.0/24'), attached('place', 'n1', { front: ['10.0.1.2/24'] }, { spec, status })),
    )
    const worker = await d.session('n1')
    const request = { network: 'front', containerName: 'probe', aliases: [], addresses: [], renames: 'place' }
    worker.say({ kind: 'attach', requestId: 'r', request: { ...request, isStopped: true } })
    await d.clock.advance(100)
    worker.status(1, { taskId: 'place', status: { ...status, state: 'running', message: 'attached' } })
    await d.clock.advance(100)
    t.equal(worker.heardOf('status-ack').length, 1)
    t.match(deriveRecord(d.store, { kind: 'end-point', id: 'place/front' }), { endpoint: { serving: false } })
  },
)

t.test('a plain container can be attached to an attachable network and detached again', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 2 })
  await cluster.changeNode('n1', () => ({ number: 1 }))
  const open = { Attachable: true }
  const six = { subnet: 'fd00:1::/64', gateway: 'fd00:1::1', ipRange: '' }
  const front = overlay('front', '10.0.1.0/24', open)
  const dual = { ...front, allocated: { vni: 4096, subnets: [...front.allocated!.subnets, six] } }
  await cluster.write(
    creation(dual, overlay('tiny', '10.0.2.0/30', open, 4097), overlay('closed', '10.0.3.0/24', {}, 4098)),
  )
  const attachments = new Attachments(cluster.context(new SeededRandom(3)))
  const attach = (network: string, addresses: readonly string[] = []) =>
    cluster.clock.wait(
      attachments.attach('n1', { network, containerName: 'probe', aliases: ['tester'], addresses }),
      30_000,
      'an answer',
    )
  const given = await attach('front-name')
  t.match(given, { kind: 'attached', network: { id: 'front' }, addresses: ['10.0.1.2/24', 'fd00:1::2/64'] })
  const id = given.kind === 'attached' ? given.attachmentId : ''
  await cluster.until(() => cluster.store.get('task', id)?.status.state === 'running', 'its worker’s word')
  t.match(deriveRecord(cluster.store, { kind: 'end-point', id: `${id}/front` }), {
    endpoint: {
      name: 'probe',
      aliases: ['tester'],
      addresses: ['10.0.1.2', 'fd00:1::2'],
      serving: true,
      serviceId: '',
    },
  })
  t.same(listTasks(cluster.store, new Map()), [], 'it is no task of anybody’s')
  t.match(networkDetails(cluster.store, cluster.store.get('network', 'front')!, true), {
    Services: { '': { VIP: /^$/, Tasks: [{ Name: 'probe', EndpointIP: '10.0.1.2' }] } },
  })

  const rename = (nodeId: string, isStopped = false) => {
    const request = { network: 'front', containerName: 'other', aliases: ['short'], addresses: [], renames: id }
    return cluster.clock.wait(attachments.attach(nodeId, { ...request, isStopped }), 30_000, 'an answer')
  }
  t.match(await rename('n2'), { kind: 'refused', code: 'NO_SUCH_OBJECT' }, 'only its node renames it')
  t.match(await rename('n1'), { kind: 'attached', attachmentId: id })
  t.match(deriveRecord(cluster.store, { kind: 'end-point', id: `${id}/front` }), {
    endpoint: { name: 'other', aliases: ['short'], addresses: ['10.0.1.2', 'fd00:1::2'], serving: true },
  })
  for (const isStopped of [true, false]) {
    await rename('n1', isStopped)
    t.match(deriveRecord(cluster.store, { kind: 'end-point', id: `${id}/front` }), {
      endpoint: { serving: !isStopped },
    })
    const stored = cluster.store.get('task', id)
    await rename('n1', isStopped)
    t.equal(cluster.store.get('task', id), stored, 'a node repeats this in each session, which writes nothing')
  }

  t.match(await attach('front', ['10.0.1.77']), { kind: 'attached', addresses: ['10.0.1.77/24', 'fd00:1::3/64'] })
  t.match(await attach('front', ['10.0.1.77']), {
    kind: 'refused',
    message: 'Address already in use on network front-name: 10.0.1.77',
  })
  t.match(await attach('front', ['10.9.1.77']), {
    kind: 'refused',
    message: "Invalid address 10.9.1.77: It does not belong to any of this network's subnets",
  })
  t.match(await attach('closed'), {
    kind: 'refused',
    code: 'PERMISSION_DENIED',
    message: /network closed-name not manually attachable/,
  })
  t.match(await attach('nope'), { kind: 'refused', code: 'NO_SUCH_OBJECT', message: 'network nope not found' })
  t.match(await attach('tiny'), { kind: 'attached', addresses: ['10.0.2.2/30'] })
  t.match(await attach('tiny'), {
    kind: 'refused',
    message: /no available IPv4 or IPv6 addresses on network tiny-name/,
  })

  const left = () => cluster.store.list('task').length
  await cluster.until(() => left() === 3, 'the end of what was refused')
  t.match(await cluster.clock.wait(attachments.detach('n2', id), 1_000), { kind: 'detached' })
  t.equal(left(), 3, 'of another node’s places it is not asked')
  t.match(await cluster.clock.wait(attachments.detach('n1', id), 1_000), { kind: 'detached' })
  await cluster.until(() => left() === 2, 'the end of the first')
  await cluster.write([{ kind: 'remove', objectKind: 'node', id: 'n1' }])
  await cluster.until(() => left() === 0, 'the end with the node')
  await cluster.stop()
})
