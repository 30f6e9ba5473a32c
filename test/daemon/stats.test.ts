// `swarmctl stats` and `GET /swarmd/stats`, before a leader's real loops and a node's real monitor.

import t from 'tap'
import type { UsageJson } from '../../src/api/observe/usage.ts'
import type { UsageReport } from '../../src/api/observe/usage-report.ts'
import { ADMIN, type Rights } from '../../src/api/rbac/rights.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { encode } from '../../src/lib/encoding/codec.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { sleep } from '../../src/lib/time/clock.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import {
  ASKING_MS,
  collectUsage,
  NODE_MS,
  NODES_AT_ONCE,
  type OpenUsage,
} from '../../src/manager/usage/collect-usage.ts'
import { type UsageRequest, usagePlan } from '../../src/manager/usage/usage-plan.ts'
import { usageRows } from '../../src/manager/usage/usage-rows.ts'
import { replicatedSpec } from '../manager/support/small-cluster.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ask as request } from '../support/api-client.ts'
import { MeteredNode } from '../support/metered-node.ts'
import { aNode } from '../support/objects.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const MIB = 2 ** 20
const HOUR_MS = 3_600_000
const NOW: UsageRequest = { by: 'service', services: [], stack: '', node: '', sinceMs: undefined }
const VIEWER: Rights = { role: 'viewer', stacks: ['shop'] }
const EMPTY: UsageReport = { tasks: [], history: [], problem: '' }

const served = await ServedCluster.start(t)
const { cluster } = served
const { store, clock } = cluster
const Resources = {
  Limits: { NanoCPUs: 5e8, MemoryBytes: 256 * MIB },
  Reservations: { NanoCPUs: 1e8, MemoryBytes: 64 * MIB },
}
await cluster.create('shop_web', replicatedSpec(2, { Labels: { [STACK_LABEL]: 'shop' }, TaskTemplate: { Resources } }))
await cluster.create('shop_db', replicatedSpec(1, { Labels: { [STACK_LABEL]: 'shop' } }))
await cluster.create('alone', replicatedSpec(1))
await cluster.create('off', replicatedSpec(0))
await served.pass(5_000)
await cluster.addNode('n2')

const node = new MeteredNode(clock)
const run = (service: string, load: Parameters<MeteredNode['run']>[1]) =>
  store.tasksOfService(service).map((task) => node.run(task, load))
const WEB = { Cores: 0.25, MemoryBytes: 64 * MIB, ReceivedBytesPerSecond: 600, SentBytesPerSecond: 1.5e6 }
const [web] = run('shop_web', WEB)
run('shop_db', { Cores: 1.5, MemoryBytes: 32 * MIB })
run('alone', { Cores: 0.01, MemoryBytes: 1024 * MIB })
await served.pass(300_000)
web!.set({ ...WEB, MemoryBytes: 240 * MIB })
await served.pass(15_000)
web!.set(WEB)
await served.pass(160_000)

const asked: string[] = []
const open: OpenUsage = async function* (nodeId, query, signal) {
  asked.push(nodeId)
  yield encode(nodeId === 'n1' ? await node.monitor.report(query, signal) : EMPTY)
}
served.access.usage = open

async function stats(...words: readonly string[]): Promise<readonly string[]> {
  const { exitCode, stdout, stderr } = await served.swarmctl(['stats', ...words])
  if (exitCode !== 0) throw new Error(stderr)
  return stdout
    .trimEnd()
    .split('\n')
    .map((line) => line.split(/ {3,}/).join('|'))
}

async function ask(rights: Rights, over: Partial<UsageRequest>): Promise<UsageJson> {
  const view = scopedView(store, rights)
  const plan = usagePlan(view, rights, { ...NOW, ...over }, clock.wallMs())
  return usageRows(view, plan, await collectUsage(plan, { open, clock, signal: new AbortController().signal }))
}

t.test('usage stands beside limits and reservations, by each group', async (t) => {
  t.same(await stats(), [
    'NAME|TASKS|CPU % / LIMIT|MEM USAGE / LIMIT|MEM %|RESERVED CPU / MEM|NET IN / OUT',
    'alone|1|1.00% / -|1GiB / -|-|- / -|0B/s / 0B/s',
    'off|0|- / -|- / -|-|- / -|-',
    'shop_db|1|150.00% / -|32MiB / -|-|- / -|0B/s / 0B/s',
    'shop_web|2|50.00% / 100%|128MiB / 512MiB|25.00%|20% / 128MiB|1.2kB/s / 3MB/s',
  ])
  t.same((await stats('--by', 'stack')).slice(1), [
    '(no stack)|1|1.00% / -|1GiB / -|-|- / -|0B/s / 0B/s',
    'shop|3|200.00% / -|160MiB / -|-|20% / 128MiB|1.2kB/s / 3MB/s',
  ])
  t.match((await stats('--by', 'node')).slice(1), [
    'n1|4|201.00% / 400%|1.156GiB / 7.451GiB|15.52%|20% / 128MiB',
    'n2|0|',
  ])
  t.match(await stats('--by', 'task', 'shop_web'), [
    'NAME|NODE|',
    'shop_web.1|n1|25.00% / 50%|64MiB / 256MiB',
    'shop_web.2|n1|',
  ])
})

t.test('filters, order and format', async (t) => {
  const names = (...words: readonly string[]) => stats('--format', '{{.Name}}', ...words)
  t.same(await names('--sort', 'cpu', '--node', 'n1'), ['shop_db', 'shop_web', 'alone'])
  t.same(await names('--sort', 'memory', 'shop_db', 'shop_web', 'alone'), ['alone', 'shop_web', 'shop_db'])
  t.same(await names('--sort', 'net', '--stack', 'shop'), ['shop_web', 'shop_db'])
  t.same(await names('--node', 'n2'), [''])
  t.match(JSON.parse((await stats('--format', 'json', 'shop_web'))[0]!), {
    ...WEB,
    Cores: 0.5,
    MemoryBytes: 128 * MIB,
    ReceivedBytesPerSecond: 1200,
    SentBytesPerSecond: 3e6,
    CPUPerc: '50.00%',
  })
})

t.test('a peak of 15 s shows in the figures of a day, beside the limit of a task', async (t) => {
  t.same(await stats('--since', '24h', 'shop_web', 'off'), [
    'NAME|TASKS|CPU MEAN / PEAK|CPU|MEM MEAN / PEAK|MEM|TASK PEAK / LIMIT|NET MEAN IN / OUT',
    'off|0|-|············|-|············|- / -|-',
    'shop_web|2|50.00% / 50.00%|···········█|133.6MiB / 304MiB|···········█|240MiB / 256MiB|1.2kB/s / 3MB/s',
  ])
  t.same(await stats('--since', '10m', '--format', '{{.MemPlot}}', 'shop_web'), ['··▄▄▄▄▄▄█▄▄▄'])
})

t.test('bad input gets its reason', async (t) => {
  for (const [words, reason] of [
    ['--since 25h', /up to 24h/],
    ['--since 0', /up to 24h/],
    ['--by pod', /service.*stack.*task.*node/],
    ['gone', /service gone not found/],
    ['--stack gone', /nothing found in stack: gone/],
    ['--node gone', /node gone not found/],
  ] as const)
    await t.rejects(stats(...words.split(' ')), reason, words)
  for (const query of ['since=25h', 'since=x', 'by=pod'])
    t.equal((await request(served.socket, 'GET', `/swarmd/stats?${query}`)).status, 400, query)
})

t.test('only nodes with tasks are asked, unless the history matters', async (t) => {
  asked.length = 0
  await stats('--by', 'node')
  await stats('off')
  t.same(asked.splice(0), ['n1'])
  await stats('--since', '1h')
  t.same(asked, ['n1', 'n2'])
})

t.test('the command prints what it has, names the missing nodes and fails', async (t) => {
  await cluster.takeDown('n2')
  const { exitCode, stdout, stderr } = await served.swarmctl(['stats', '--by', 'node'])
  t.same([exitCode, stdout.split('\n').length, stderr], [1, 3, 'the usage on node n2 is missing: it is down\n'])
  await served.pass(120_000)
  t.same((await ask(ADMIN, { sinceMs: 60_000 })).Missing, [], 'a node that was down all the time has nothing to add')
  t.equal((await ask(ADMIN, { sinceMs: HOUR_MS })).Missing.length, 1)
})

t.test('history follows a service into its new stack; that of a removed one needs all stacks', async (t) => {
  const means = async (rights: Rights, over: Partial<UsageRequest>) =>
    (await ask(rights, { sinceMs: HOUR_MS, ...over })).Rows.map(
      ({ Name, Removed, Series }) => `${Name}${Removed ? ' removed' : ''} ${Series!.Mean.Cores.toFixed(2)}`,
    )
  t.same(await means(VIEWER, { by: 'node' }), ['n1 2.00'])
  await cluster.changeService('shop_db', ({ spec }) => ({ spec: { ...spec, Labels: { [STACK_LABEL]: 'blog' } } }))
  t.same(await means(VIEWER, { by: 'node' }), ['n1 0.50'])
  t.same(await means(VIEWER, { by: 'task' }), ['shop_web.1 0.25', 'shop_web.2 0.25'])
  t.same(await means(ADMIN, { by: 'stack', stack: 'shop' }), ['shop 0.50'])
  t.same(await means(ADMIN, { by: 'stack', stack: 'blog' }), ['blog 1.50'])
  await cluster.write([{ kind: 'remove', objectKind: 'service', id: 'shop_db' }])
  t.same(await means(VIEWER, {}), ['shop_web 0.50'])
  t.same(await means({ role: 'viewer' }, {}), ['alone 0.01', 'off 0.00', 'shop_db removed 1.50', 'shop_web 0.50'])
})

t.test('nodes that are silent or wrong cost only their own part, and a bounded time', async (t) => {
  const clock = new VirtualClock()
  let [open, mostOpen] = [0, 0]
  const answer: OpenUsage = async function* (nodeId, _, signal) {
    mostOpen = Math.max(mostOpen, ++open)
    await sleep(clock, nodeId.startsWith('silent') ? HOUR_MS : 1, signal)
    open--
    if (nodeId === 'wrong') yield encode({ ...EMPTY, tasks: [{ taskId: 't', Cores: 'many' }] })
    if (nodeId === 'empty') yield encode({})
    if (nodeId === 'good') yield encode(EMPTY)
  }
  const silent = Array.from({ length: 200 }, (_, at) => `silent${at}`)
  const nodes = ['wrong', 'empty', 'good', ...silent].map((id) => aNode(id))
  const plan = { ...usagePlan(store, ADMIN, NOW, 0), asked: nodes }
  const collecting = collectUsage(plan, { open: answer, clock, signal: new AbortController().signal })
  t.match(Object.fromEntries(await clock.wait(collecting, ASKING_MS + NODE_MS)), {
    wrong: /malformed/,
    empty: /malformed/,
    good: EMPTY,
    silent0: /did not answer within 3 s/,
    silent199: /not asked/,
  })
  t.equal(mostOpen, NODES_AT_ONCE)
})

t.test('of many missing nodes, the command names ten and counts all', async (t) => {
  for (let at = 10; at < 22; at++) await cluster.addNode(`n${at}`)
  served.access.usage = async function* (nodeId, query, signal) {
    if (nodeId !== 'n1') throw new CodedError('NODE_UNREACHABLE', 'no session')
    yield* open(nodeId, query, signal)
  }
  const { exitCode, stderr } = await served.swarmctl(['stats', '--since', '1m'])
  const lines = stderr.trimEnd().split('\n')
  t.same([exitCode, lines.length, lines.at(-1)], [1, 11, 'the usage on 12 nodes is missing in all'])
  t.match(lines[0], /^the usage on node n10 is missing: /)
})
