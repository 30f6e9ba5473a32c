// `swarm leave`, `node rm` and `node update --detach=false` through the API, and a worker's question on the control port.

import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import type { ManagerAddress } from '../../src/api/networks/manager-address.ts'
import type { Node, Task } from '../../src/api/objects.ts'
import type { Labels } from '../../src/api/spec.ts'
import type { VolumeMove, VolumeRecord } from '../../src/api/volumes/record.ts'
import type { BlockerJson } from '../../src/api/volumes/retirement.ts'
import { run } from '../../src/cli/run.ts'
import { awaitRetirement } from '../../src/daemon/api/cluster/swarm/await-retirement.ts'
import { ControlPort } from '../../src/daemon/control-port.ts'
import { askRetirement, serveRetirement } from '../../src/daemon/retirement-question.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { PeerClient } from '../../src/lib/net/tls-request.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import type { StoreView } from '../../src/manager/store/types.ts'
import { newVolume, updated } from '../../src/manager/volumes/claims/binding.ts'
import { ownData } from '../../src/worker/tasks/own-data.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ask } from '../support/api-client.ts'
import { NODE_ID } from '../support/api-cluster.ts'
import { TestAuthority } from '../support/credentials.ts'
import { aNode, aService, aTask } from '../support/objects.ts'
import { type ServedApi, serveApi, serveSwarm } from '../support/served-api.ts'

const MOVE: VolumeMove = { id: 'm', toNodeId: 'b', cause: 'drain', phase: 'installing' }
const MOVING: BlockerJson = { ID: 'v', Subject: 'volume data', Passes: true, State: 'moving' }
const silence = (): CodedError => new CodedError('NO_MANAGER', 'no manager answers', { retryable: true })
const mounting = (Source: string): Task['spec'] => ({
  ContainerSpec: { Image: 'x', Mounts: [{ Type: 'volume', Source, Target: '/data' }] },
})

/** A manager and the workers a and b. The service `db` has its volume on a. */
async function withData(t: Test, over: Partial<Node> = {}): Promise<ServedApi> {
  const api = await serveSwarm(t)
  const objects = [
    aNode('a', { description: { Hostname: 'a', VolumeProblem: '' }, ...over }),
    aNode('b', { description: { Hostname: 'b', VolumeProblem: '' } }),
    aService('db', { spec: { Name: 'db', Labels: { 'io.swarmctl.volumes': 'stay' }, TaskTemplate: mounting('data') } }),
    newVolume('v', {
      spec: { Name: 'data', Labels: {} },
      nodeId: 'a',
      storage: 'plain',
      presence: 'present',
      slots: [{ service: 'db', serviceId: 'db', slot: 1 }],
    }),
  ]
  api.cluster.apply(objects.map((object) => ({ kind: 'create', object })))
  return api
}

function change({ cluster }: ServedApi, fields: Partial<VolumeRecord>): void {
  cluster.apply([updated(cluster.store.get('volume', 'v')!, fields)])
}

/** Takes the next step before each read of the store, so that no test waits for a time. */
function beforeReads({ cluster }: ServedApi, ...steps: (() => void)[]): void {
  cluster.readIndex = async () => steps.shift()?.()
}

async function asWorker(t: Test): Promise<ServedApi> {
  const api = await serveApi(t)
  api.cluster.current = { kind: 'worker', nodeId: 'a', nodeAddress: '127.0.0.1', managers: [] }
  return api
}

async function swarmctl({ folder, socket }: ServedApi, line: string): Promise<string> {
  const [stdin, stdout] = [new PassThrough().end(), new PassThrough()]
  const environment = { HOME: folder, DOCKER_HOST: `unix://${socket}` }
  const code = await run(line.split(' '), environment, { stdin, stdout, stderr: stdout })
  return `${code} ${stdout.read() ?? ''}`
}

const DOWN = { status: { ...aNode('a').status, state: 'down' } } as const

t.test('node rm refuses a lost node with data, after Docker’s own refusal', async (t) => {
  t.match(await swarmctl(await withData(t), 'node rm a'), /^1 .*is not down and can't be removed\n$/)
  const api = await withData(t, DOWN)
  t.match(await ask(api.socket, 'DELETE', '/nodes/a'), { status: 400, message: /volume data: its node is down/ })
  t.match(await swarmctl(api, 'node rm --force a'), /^0 db waits for the volume data:\n( {2}.*\n)+a\n$/)
  t.has(await ask((await withData(t, DOWN)).socket, 'DELETE', '/nodes/a?force=1'), { status: 200, text: '' })
})

t.test('node rm waits for a move through an election, and asks the leader only then', async (t) => {
  const api = await withData(t, DOWN)
  change(api, { move: MOVE })
  api.cluster.become({ isLeader: false })
  api.cluster.requestLeader = () => t.fail('the request was forwarded') as never
  beforeReads(
    api,
    () => {},
    () => {
      throw new CodedError('NO_LEADER', 'no leader')
    },
    () => {
      change(api, { move: undefined, nodeId: 'b' })
      api.cluster.become()
    },
  )
  t.equal((await ask(api.socket, 'DELETE', '/nodes/a')).status, 200)
})

t.test('a worker leaves when its volumes have moved, and stays if they do not', async (t) => {
  const api = await asWorker(t)
  const answers = [[MOVING], [{ ...MOVING, FailedAt: 'now', State: 'disk full' }], [MOVING], undefined, []]
  api.cluster.ownBlockers = async () => answers.shift() ?? Promise.reject(silence())
  t.match(await ask(api.socket, 'POST', '/swarm/leave'), { status: 409, message: /volume data: disk full\n.*--force/ })
  t.equal(api.cluster.current.kind, 'worker')
  t.equal(await swarmctl(api, 'swarm leave'), '0 Node left the swarm.\n')
  t.same(answers, [])
})

t.test('swarm leave says what it waits for', async (t) => {
  const api = await asWorker(t)
  const stderr = new PassThrough()
  api.cluster.ownBlockers = async () => (stderr.readableLength === 0 ? [MOVING] : [])
  api.cluster.ownProgress = async () => [MOVING]
  const streams = { stdin: new PassThrough().end(), stdout: new PassThrough(), stderr }
  t.equal(await run(['swarm', 'leave'], { HOME: api.folder, DOCKER_HOST: `unix://${api.socket}` }, streams), 0)
  t.equal(String(stderr.read()), 'Waiting for volume data: moving\n')
  t.equal(String(streams.stdout.read()), 'Node left the swarm.\n')
})

t.test('--force asks nobody, and a worker that is promoted while it waits stays', async (t) => {
  const api = await withData(t)
  api.cluster.current = { kind: 'worker', nodeId: NODE_ID, nodeAddress: '127.0.0.1', managers: [] }
  api.cluster.ownBlockers = async () => {
    api.cluster.become()
    return []
  }
  t.match(await swarmctl(api, 'swarm leave'), /^1 .*participating as a manager/)
  const worker = await asWorker(t)
  worker.cluster.ownBlockers = async () => [{ ...MOVING, Passes: false }]
  t.equal(await swarmctl(worker, 'swarm leave --force'), '0 Node left the swarm.\n')
})

t.test('a wait ends with its client, and when the managers stay silent', async (t) => {
  const clock = new VirtualClock()
  const client = new AbortController()
  const wait = (look: () => Promise<readonly BlockerJson[]>): Promise<unknown> =>
    clock.wait(awaitRetirement([MOVING], look, clock, client.signal), 120_000, 'the wait')
  await t.rejects(
    wait(() => Promise.reject(silence())),
    { code: 'NO_MANAGER' },
  )
  const goesAway = async (): Promise<readonly BlockerJson[]> => {
    client.abort()
    return []
  }
  await t.rejects(wait(goesAway), { code: 'CONNECTION_ABORTED' })
})

t.test('a wait outlasts the slow restart of a manager that the quorum needs', async (t) => {
  const clock = new VirtualClock()
  const backMs = clock.nowMs() + 45_000
  const look = async (): Promise<readonly BlockerJson[]> => (clock.nowMs() < backMs ? Promise.reject(silence()) : [])
  t.same(await clock.wait(awaitRetirement([MOVING], look, clock, new AbortController().signal), 60_000, 'the wait'), [])
})

t.test('without an answer, a worker judges by its tasks and its engine', async (t) => {
  const api = await asWorker(t)
  const task = (name: string, slot: number, serviceLabels: Labels = {}): Task =>
    aTask(name, name, { serviceName: `${name}-service`, spec: mounting(name), slot, serviceLabels })
  const harmless = [
    task('global', 0),
    task('loose', 1, { 'io.swarmctl.volumes': 'anywhere' }),
    { ...task('job', 1), jobIteration: 0 },
    task('moved', 1),
    task('removed', 1),
    task('plugin', 1),
  ]
  const volumes = ['global', 'loose', 'job', 'moved', 'plugin', 'data'].map(
    (name) => ({ name, storage: name === 'plugin' ? 'shared' : 'plain', isEmpty: name === 'moved' }) as const,
  )
  t.same(
    ownData(harmless, undefined).map(({ name }) => name),
    ['moved', 'plugin', 'removed'],
    'an engine that does not answer may have any volume',
  )
  api.cluster.ownBlockers = () => Promise.reject(silence())
  api.cluster.ownData = async () => ownData([...harmless, task('data', 1)], volumes)
  t.match(
    await swarmctl(api, 'swarm leave'),
    /^1 .*behind:\n {2}volume data: no manager answers. Without this node, data-service may lose this data\nDrain/,
  )
  api.cluster.ownData = async () => ownData(harmless, volumes)
  t.equal(await swarmctl(api, 'swarm leave'), '0 Node left the swarm.\n')
})

t.test('a manager’s refusal names its data, unless the cluster would end with it', async (t) => {
  const api = await withData(t, {
    manager: { raftId: '2', address: '127.0.0.2:2377', featureLevel: OWN_FEATURE_LEVEL },
  })
  api.cluster.become({ nodeId: 'a' })
  t.match(await swarmctl(api, 'swarm leave'), /as a manager[\s\S]*volume data[\s\S]*`swarmctl node demote a`/)
  const last = await withData(t)
  change(last, { nodeId: NODE_ID })
  t.match(await swarmctl(last, 'swarm leave'), /^1 .*erases all current state[^\n]*\n$/)
})

t.test('a drain returns at once, or with --detach=false when the volumes have moved', async (t) => {
  const api = await withData(t)
  t.equal(await swarmctl(api, 'node update --detach=false --label-add x=y a'), '0 a\n')
  t.equal(await swarmctl(api, 'node update --availability drain a'), '0 a\n')
  const unchanged = (): void => {}
  const moved = (): void => change(api, { move: undefined, nodeId: 'b' })
  beforeReads(api, unchanged, unchanged, () => change(api, { move: MOVE }), moved)
  t.same((await swarmctl(api, 'node update --availability drain --detach=false a')).split('\n'), [
    '0 a',
    'volume data: about to move',
    'volume data: moving to node b, switching over',
    'volume data: has left',
    'Node a is drained: no task or volume needs it any more.',
    '',
  ])
  t.match(
    await swarmctl(api, 'node update --availability drain --detach=false b'),
    /^1 b\nnode b is drained, but not empty:\n {2}volume data: it cannot move: no other node/,
  )
  t.equal((await ask(api.socket, 'GET', '/swarmd/nodes/nobody/drain')).status, 404)
})

t.test('any manager with a leader answers a worker', async (t) => {
  const { cluster } = await withData(t)
  const authority = new TestAuthority()
  const clock = new SystemClock()
  const manager = async (currentView: () => Promise<StoreView>, isLeader = false): Promise<ManagerAddress> => {
    const credentials = authority.credentials({ role: 'manager' })
    const port = new ControlPort({ credentials, authorize: () => undefined, clock, log: silentLog })
    const transfers = () => (isLeader ? { transferOf: () => ({ Bytes: 7, Percent: 1, ElapsedMs: 1 }) } : undefined)
    serveRetirement(port, { currentView, transfers }, clock)
    t.teardown(() => port.close())
    const bound = await port.listen({ host: '127.0.0.1', port: 0 })
    return { nodeId: credentials.nodeId, address: `127.0.0.1:${bound.port}` }
  }
  const clientOf = (nodeId: string): PeerClient => {
    const credentials = authority.credentials({ role: 'worker', nodeId })
    const client = new PeerClient({ credentials: () => credentials, clock })
    t.teardown(() => client.close())
    return client
  }
  const askAs = (nodeId: string, ...managers: ManagerAddress[]) => askRetirement(clientOf(nodeId), managers)
  const leaderless = await manager(() => Promise.reject(new Error('no leader')))
  const current = await manager(async () => cluster.store)
  const holder = authority.credentials({ role: 'worker' }).nodeId
  cluster.apply([{ kind: 'create', object: aNode(holder) }])
  cluster.apply([updated(cluster.store.get('volume', 'v')!, { nodeId: holder })])
  t.match(await askAs(holder, leaderless, current), [{ Subject: 'volume data', Passes: false }])
  t.same(await askAs(NODE_ID, current), [])
  const leader = await manager(async () => cluster.store, true)
  t.match(await askRetirement(clientOf(holder), [current, leader], 'leader'), [{ Transfer: { Bytes: 7 } }])
  await t.rejects(askRetirement(clientOf(holder), [current], 'leader'), { code: 'NO_MANAGER' })
  await t.rejects(askAs(holder, leaderless), { code: 'NO_MANAGER', message: /no manager that has a leader/ })
})

t.test('a manager that is still starting needs --force to leave, unless it was never admitted', async (t) => {
  const api = await asWorker(t)
  api.cluster.ownBlockers = async () => []
  const starting = { kind: 'worker', nodeId: NODE_ID, nodeAddress: '', managers: [], managerWaitsFor: 'space' } as const
  api.cluster.current = { ...starting, hasJoined: true }
  t.match(await swarmctl(api, 'swarm leave'), /^1 .*still starting, and waits for space.*erases all.*--force/)
  t.equal(api.cluster.current.kind, 'worker')
  api.cluster.current = { ...starting, hasJoined: false }
  t.equal(await swarmctl(api, 'swarm leave'), '0 Node left the swarm.\n')
})
