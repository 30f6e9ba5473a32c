// `swarmctl stats` beside the real engine's own figures, for known loads; its history through a restart, a power cut and an update; a
// node that is silent.

import t from 'tap'
import { callApi } from '../../../lab/engine-api.ts'
import type { UsageJson, UsageRowJson } from '../../../src/api/observe/usage.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'

const LONG = { timeout: 600_000 }
const MIB = 2 ** 20
const METRICS = '127.0.0.1:9323'

/** The fields that are read from GET /containers/{id}/stats. */
interface EngineStats {
  readonly cpu_stats: { readonly cpu_usage: { readonly total_usage: number } }
  readonly networks: Readonly<Record<string, { readonly rx_bytes: number; readonly tx_bytes: number }>>
}

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2estats'
t.setTimeout(1_800_000)
const lab = await namedLab(t, name, { managers: 1, workers: 1 })
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
await n2.restartSwarmd({ args: [`--metrics-addr=${METRICS}`] })
const cluster = await Cluster.form(lab)
const swarmctl = (...words: string[]) => cluster.swarmctl(n1, ...words)
const until = <T>(what: string, fact: () => Promise<T | false | undefined | ''>) => cluster.waitFor(what, fact, 180_000)

const create = (service: string, flags: string, script: string) =>
  swarmctl(
    ...`service create --no-resolve-image --label=io.swarmctl.pull-policy=never --name=${service}`.split(' '),
    ...`--constraint=node.hostname==n2 --stop-grace-period=0s --no-healthcheck ${flags} hello:1 node -e`.split(' '),
    script,
  )
const usage = async (query: string): Promise<UsageJson> =>
  JSON.parse((await callApi(n1.paths.swarmdSocket, { path: `/swarmd/stats?${query}` })).body) as UsageJson
const rowOf = async (service: string, query = ''): Promise<UsageRowJson> =>
  (await usage(`service=${service}&${query}`)).Rows[0]!
const engine = async (...words: string[]): Promise<string> => (await n2.docker(words, { to: 'engine' })).stdout.trim()
const containerOf = (service: string) =>
  engine('ps', '-q', '--filter', `label=com.docker.swarm.service.name=${service}`)
const engineStats = async (id: string): Promise<EngineStats> =>
  JSON.parse(
    (await callApi(n2.paths.engineSocket, { path: `/containers/${id}/stats?stream=0&one-shot=1` })).body,
  ) as EngineStats

async function metric(kind: string, service: string): Promise<number> {
  const { stdout } = await n2.exec(['curl', '-s', `http://${METRICS}/metrics`])
  return Number(
    new RegExp(`^swarmctl_service_${kind}\\{service="${service}",stack=""\\} (\\S+)$`, 'm').exec(stdout)?.[1],
  )
}

await swarmctl('network', 'create', '-d', 'overlay', 'net')
await create('spin', '--limit-cpu=0.1', 'for (;;);')
await create(
  'hold',
  '--limit-memory=256m',
  "fs.writeFileSync('/cache', (globalThis.held = Buffer.alloc(64 << 20, 1))); setInterval(() => {}, 1e6)",
)
await create(
  'send',
  '--network=net',
  `const socket = dgram.createSocket('udp4')
   setInterval(() => ['${n2.address}', '127.0.0.1'].forEach((to) => socket.send(Buffer.alloc(1000), 9, to, () => {})), 50)`,
)
await create('host', '--network=host', 'setInterval(() => {}, 1e6)')

t.test('the counters lie between two readings of the engine', LONG, async (t) => {
  const counters = [
    ['spin', 'cpu_seconds_total', ({ cpu_stats }: EngineStats) => cpu_stats.cpu_usage.total_usage / 1e9],
    [
      'send',
      'sent_bytes_total',
      ({ networks }: EngineStats) => Object.values(networks).reduce((sum, one) => sum + one.tx_bytes, 0),
    ],
    [
      'send',
      'received_bytes_total',
      ({ networks }: EngineStats) => Object.values(networks).reduce((sum, one) => sum + one.rx_bytes, 0),
    ],
  ] as const
  for (const [service, kind, read] of counters) {
    const id = await containerOf(service)
    const before = read(await engineStats(id))
    // Requests within a moment share a sample, so the first answer may be older than `before`.
    const ours = await until(kind, async () => {
      const value = await metric(kind, service)
      return value >= before && value
    })
    const after = read(await engineStats(id))
    t.ok(ours <= after + 1e-6, `${kind}: ${before} <= ${ours} <= ${after}`)
  }
})

t.test('the rates and the memory are those of the load, and of docker stats', LONG, async (t) => {
  const isNear = (value: number, expected: number): boolean => Math.abs(value / expected - 1) < 0.1
  await until('a tenth of a core', async () => isNear((await rowOf('spin')).Cores, 0.1))
  await until('20 packets a second, without loopback', async () =>
    isNear((await rowOf('send')).SentBytesPerSecond, 20 * 1042),
  )
  const id = await containerOf('hold')
  const { MemoryBytes } = await until('the same memory', async () => {
    const theirs = Number.parseFloat(await engine('stats', '--no-stream', '--format', '{{.MemUsage}}', id))
    const row = await rowOf('hold')
    return Math.abs(row.MemoryBytes / MIB - theirs) < 0.1 && row
  })
  t.ok(MemoryBytes > 64 * MIB && MemoryBytes < 128 * MIB, 'without the cache of its file')
  t.match(await rowOf('host'), { Tasks: 1, ReceivedBytesPerSecond: 0, SentBytesPerSecond: 0 })
  for (const text of [
    await engine('stats', '--no-stream'),
    await swarmctl('stats'),
    await swarmctl('stats', '--since', '2m'),
  ])
    t.comment(`\n${text}`)
})

t.test('an update lowers no counter, and keeps the history', LONG, async (t) => {
  const before = await metric('cpu_seconds_total', 'hold')
  await swarmctl('service', 'update', '--args', 'sleep 3600', 'hold')
  t.ok((await metric('cpu_seconds_total', 'hold')) >= before)
  const { MemoryBytes, Series } = await rowOf('hold', 'since=1h')
  t.ok(MemoryBytes < 32 * MIB && Series!.TaskPeakMemoryBytes > 64 * MIB)
})

t.test('a silent node is named', LONG, async (t) => {
  n2.pause('swarmd')
  const { code, stderr } = await n1.swarmctl(['stats']).finally(() => n2.resume('swarmd'))
  t.match({ code, stderr }, { code: 1, stderr: /^the usage on node n2 is missing: it / })
})

t.test('the history survives a restart and a power cut', LONG, async (t) => {
  const peak = () => until('n2 answers', async () => (await rowOf('hold', 'since=24h')).Series!.TaskPeakMemoryBytes)
  const before = await peak()
  await n2.restartSwarmd()
  t.equal(await peak(), before)
  await n2.powerOff()
  await n2.boot()
  t.equal(await peak(), before)
})

t.test('the history goes when the node leaves', LONG, async (t) => {
  const files = async (): Promise<string> => (await n2.exec(['find', n2.paths.swarmdData, '-name', 'usage*'])).stdout
  t.not(await files(), '')
  await cluster.swarmctl(n2, 'swarm', 'leave')
  t.equal(await files(), '')
})
