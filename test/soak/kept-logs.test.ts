// Logs that outlive their container, on real engines: for each way in which a container goes, and under a flood of FLOOD_SECONDS. It
// prints heartbeats and memory meanwhile.

import { existsSync, readdirSync, readFileSync, statfsSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { must } from '../../lab/run.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { namedLab } from '../e2e/support/named-lab.ts'
import { tasksOf } from '../e2e/support/workload.ts'
import { DOCKER_CLIENTS } from '../support/docker-clients.ts'

const LONG = { timeout: 900_000 }
const METRICS = '127.0.0.1:9323'
const FLOOD_SECONDS = Number(process.env.FLOOD_SECONDS ?? 4)
const FLOOD_FREE_BYTES = 10e9
const MIB = 2 ** 20

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2ekept'
t.setTimeout(3_600_000)
const swarmd = { args: [`--metrics-addr=${METRICS}`] }
const engineConfigs = { n1: { 'storage-driver': 'overlay2', 'log-opts': { 'max-size': '7m' } } }
const lab = await namedLab(t, name, { managers: 1, workers: 1, engineConfigs, swarmd })
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
const cluster = await Cluster.form(lab)
const swarmctl = (...words: string[]) => cluster.swarmctl(n1, ...words)
const until = <T>(what: string, fact: () => Promise<T | false | undefined | ''>) => cluster.waitFor(what, fact, 240_000)
const logs = (...words: string[]) => n1.swarmctl(['service', 'logs', ...words])
const raw = async (...words: string[]) => (await logs('--raw', ...words)).stdout
const shows = (service: string, text: string) =>
  until(`${service}: ${text}`, async () => (await raw(service)).includes(text))
const engine = async (host: LabHost, ...words: string[]) => (await host.docker(words, { to: 'engine' })).stdout.trim()
const containerOf = (service: string, host = n2) => engine(host, 'ps', '-aq', `--filter=name=^/${service}\\.`)
const keptFolder = join(n2.paths.swarmdData, 'swarm', 'logs')
const keptFiles = (): string[] => readdirSync(keptFolder).filter((file) => file.endsWith('.log'))
const STAYS = 'trap "echo bye; exit" TERM; sleep 9999 & wait'

function create(service: string, script: string, ...flags: string[]): Promise<string> {
  const place = flags.some((flag) => flag.startsWith('--constraint')) ? [] : ['--constraint=node.hostname==n2']
  const fixed = ['-d', '--no-resolve-image', '--label=io.swarmctl.pull-policy=never', '--restart-condition=none']
  return swarmctl('service', 'create', ...fixed, ...place, `--name=${service}`, ...flags, 'busybox', 'sh', '-c', script)
}

async function remove(...services: string[]): Promise<void> {
  await swarmctl('service', 'rm', ...services)
  for (const service of services) await until(`${service} is gone`, async () => (await containerOf(service)) === '')
}

async function linked(service: string): Promise<void> {
  const [task] = await tasksOf(cluster, n1, service)
  await until(`${service} is linked`, async () => existsSync(join(keptFolder, 'running', `${task?.ID}.json`)))
}

async function timed<T>(what: string, work: () => Promise<T>): Promise<T> {
  const startMs = performance.now()
  const result = await work()
  t.comment(`${what}: ${Math.round(performance.now() - startMs)} ms`)
  return result
}

t.test('logs are kept with json-file, local, the cache of another driver, and a terminal', LONG, async (t) => {
  const drivers = {
    json: [],
    local: ['--log-driver=local'],
    dual: ['--log-driver=syslog', '--log-opt=syslog-address=udp://127.0.0.1:514'],
    tty: ['--tty'],
  }
  for (const [service, flags] of Object.entries(drivers)) await create(service, `echo hello; ${STAYS}`, ...flags)
  await create('silent', `echo hello; ${STAYS}`, '--log-driver=none')
  for (const service of Object.keys(drivers)) await shows(service, 'hello')
  await remove(...Object.keys(drivers), 'silent')
  for (const service of Object.keys(drivers)) t.match(await raw(service), /^hello\r?\nbye\r?\n$/, service)
  t.match(await logs('silent'), { code: 1, stderr: /no such task or service/ })
})

t.test('a log survives docker rm -f, also while swarmd is stopped', LONG, async (t) => {
  for (const service of ['forced', 'unseen']) {
    await create(service, `echo out; echo err >&2; ${STAYS}`)
    await shows(service, 'out')
    await linked(service)
  }
  await engine(n2, 'rm', '-f', await containerOf('forced'))
  await shows('forced', 'out')
  await n2.killSwarmd()
  await engine(n2, 'rm', '-f', await containerOf('unseen'))
  await n2.startSwarmd()
  await shows('unseen', 'out')
  t.match(await logs('--raw', 'unseen'), { stdout: /^out\n$/, stderr: /^err\n$/ })
  t.same(readdirSync(join(keptFolder, 'running')), [])
})

t.test('a crash loop outlives the history, and the docker clients still read the rest', LONG, async (t) => {
  await swarmctl('swarm', 'update', '--task-history-limit=2')
  const restarts = ['--restart-condition=any', '--restart-delay=100ms']
  await create('loop', 'echo "try $ID"; exit 1', '--env=ID={{.Task.ID}}', ...restarts)
  await until('five attempts', async () => (await raw('loop')).split('\n').length > 5)
  await swarmctl('service', 'update', '-d', '--restart-condition=none', 'loop')
  await until('the loop has ended, and its history is short', async () => {
    const tasks = await tasksOf(cluster, n1, 'loop')
    return tasks.length <= 2 && tasks.every(({ DesiredState }) => DesiredState === 'shutdown')
  })
  const lines = (await logs('--no-trunc', 'loop')).stdout.trim().split('\n')
  t.equal(new Set(lines).size, lines.length)
  for (const line of lines) t.match(line, /^loop\.1\.(\w+)@n2 +\| try \1$/)
  for (const client of DOCKER_CLIENTS) {
    const stdout = await must([client, 'service', 'logs', 'loop'], { env: n1.clientEnv('swarmd') })
    t.match(stdout, /^(loop\.1\.\w+@n2 +\| try \w+\n){1,2}$/, client)
  }
  t.equal(await swarmctl('service', 'prune-logs', 'loop'), `deleted the kept logs of ${lines.length} tasks\n`)
  await remove('loop')
  t.match(await logs('loop'), { code: 1 }, 'the removal of the last containers keeps nothing again')
})

t.test('a task gets a rotation unless its service or its engine has one', LONG, async (t) => {
  const cases = [
    ['plain', n2, [], { 'max-file': '5', 'max-size': '20m' }],
    ['own', n2, ['--log-driver=json-file', '--log-opt=max-size=3m'], { 'max-size': '3m' }],
    ['engines', n1, ['--constraint=node.hostname==n1'], { 'max-size': '7m' }],
  ] as const
  for (const [service, host, flags, options] of cases) {
    await create(service, 'true', ...flags)
    const id = await until(`${service} has a container`, () => containerOf(service, host))
    t.strictSame(JSON.parse(await engine(host, 'inspect', '-f', '{{json .HostConfig.LogConfig.Config}}', id)), options)
  }
  t.equal(await engine(n2, 'ps', '-aq', '--filter=name=swarmd-log-options'), '')
})

t.test('a follower gets no line twice when the engine rotates', LONG, async (t) => {
  const burst = 'seq 12000 | sed "s/$/ $(printf %2000s x)/"'
  await create('burst', `echo ready; until [ -e /tmp/go ]; do sleep 0.2; done; ${burst}; sleep 5`)
  await shows('burst', 'ready')
  const [task] = await tasksOf(cluster, n1, 'burst')
  const go = `docker exec ${await containerOf('burst')} touch /tmp/go`
  const follow = `curl -sN --unix-socket "$0" "http://swarmd/tasks/${task?.ID}/logs?stdout=1&follow=1"`
  const reader = `(head -c 1 >/dev/null; ${go}; grep -aoE '[0-9]+  ')`
  const script = ['sh', '-c', `${follow} | ${reader}`, cluster.socket(n1)]
  const lines = (await must(script, { env: n2.clientEnv('engine'), timeoutMs: LONG.timeout })).trim().split('\n')
  t.comment(`${lines.length} lines of 12000`)
  t.equal(lines.length, new Set(lines).size)
  t.match(lines.at(-1), /12000$/)
  await remove('burst')
})

const COUNTED = Array.from({ length: 100_000 }, (_, n) => `${n + 1}\n`).join('')

t.test('100,000 kept lines arrive in order', LONG, async (t) => {
  await create('count', `seq 100000; ${STAYS}`)
  await until('it has counted', async () => (await raw('--tail=1', 'count')) === '100000\n')
  await timed('service rm until the container is gone', () => remove('count'))
  await until('its log is kept', async () => (await raw('--tail=1', 'count')) === 'bye\n')
  t.ok((await timed('100,000 kept lines', () => raw('count'))) === `${COUNTED}bye\n`)
  t.equal(await timed('--grep in them', () => raw('--grep=^9{5}$', 'count')), '99999\n')
  t.equal(await raw('--grep=^1.$', '--tail=2', 'count'), '18\n19\n')
  await timed('--tail 10 of them', () => raw('--tail=10', 'count'))
})

function residentMib(host: LabHost): number {
  const status = readFileSync(`/proc/${host.process('swarmd')?.pid}/status`, 'utf8')
  return Math.round(Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) / 1024)
}

/** The number of a host's heartbeats by their upper bound in seconds. */
async function heartbeats(host: LabHost): Promise<ReadonlyMap<string, number>> {
  const { stdout } = await host.exec(['curl', '-s', '-m', '30', `http://${METRICS}/metrics`])
  const buckets = stdout.matchAll(/^swarmctl_heartbeat_latency_seconds_bucket\{le="([^"]+)"\} (\d+)$/gm)
  return new Map([...buckets].map(([, bound = '', count]) => [bound, Number(count)]))
}

const { bavail, bsize } = statfsSync(lab.dir)
const skip = bavail * bsize < FLOOD_FREE_BYTES && 'the disk has less than 10 GB free'

t.test('a flood fills no disk, stalls no node and evicts no other log', { ...LONG, skip }, async (t) => {
  await swarmctl('swarm', 'update', '--label-add=io.swarmctl.logs.size=32MiB')
  const second = 'for j in 1 2 3 4 5 6 7 8 9 10; do cat /tmp/5mb; done & sleep 1; wait $!'
  const fill =
    'head -c 3750000 /dev/urandom | base64 -w 1000 > /tmp/5mb; echo ready; until [ -e /tmp/go ]; do sleep 0.2; done'
  await create('flood', `${fill}; for i in $(seq ${FLOOD_SECONDS}); do ${second}; done; echo THE END`)
  await create('beside', `seq 100000; ${STAYS}`)
  await shows('flood', 'ready')
  await until('it has counted', async () => (await raw('--tail=1', 'beside')) === '100000\n')
  const container = await containerOf('flood')
  const [beats, memory] = [await heartbeats(n2), lab.hosts.map(residentMib)]
  const follow = (flags: string, reader: string) =>
    must(
      [
        'sh',
        '-c',
        `curl -sN --unix-socket "$0" "http://swarmd/tasks/$1/logs?stdout=1&follow=1${flags}" | ${reader}`,
        cluster.socket(n1),
        floodId,
      ],
      { timeoutMs: LONG.timeout },
    )
  const floodId = (await tasksOf(cluster, n1, 'flood'))[0]!.ID
  const readers = Promise.all([
    follow('', 'wc -c'),
    follow('&grep=(.%2B)%2B%5C%5B', 'wc -c'),
    follow('', '(sleep 8; wc -c)'),
  ])
  await engine(n2, 'exec', container, 'touch', '/tmp/go')
  const flooded = timed(`${50 * FLOOD_SECONDS} MB written`, () => engine(n2, 'wait', container))
  t.ok((await timed('100,000 lines of another task meanwhile', () => raw('beside'))) === COUNTED)
  await flooded
  const [followed] = await timed('the followers end after', () => readers)
  t.comment(`a follower got ${Math.round(Number(followed) / 1e6)} MB`)
  const after = await heartbeats(n2)
  const since = (bound: string): number => after.get(bound)! - beats.get(bound)!
  t.comment(
    `${since('+Inf')} heartbeats, all within ${[...after.keys()].find((bound) => since(bound) === since('+Inf'))} s`,
  )
  const folder = dirname(await engine(n2, 'inspect', '-f', '{{.LogPath}}', container))
  const bytesIn = (path: string, files: string[]) =>
    files.reduce((sum, file) => sum + statSync(join(path, file)).size, 0)
  t.ok(bytesIn(folder, readdirSync(folder)) < 101e6, 'the engine holds five files of 20 MB')
  await remove('flood')
  await until('its end is kept', async () => (await raw('--tail=1', 'flood')) === 'THE END\n')
  for (const [at, host] of lab.hosts.entries()) {
    t.comment(`peak memory of ${host.name}: ${memory[at]} MiB before, ${residentMib(host)} MiB after`)
    t.ok(residentMib(host) - memory[at]! < 150, 'memory does not grow with the flood')
  }
  t.ok(bytesIn(keptFolder, keptFiles()) < 8 * MIB)
  t.ok((await raw('count')) === `${COUNTED}bye\n`)
  t.same(
    (await tasksOf(cluster, n1, 'beside')).map(({ DesiredState }) => DesiredState),
    ['running'],
    'the node was never down',
  )
})

t.test('off deletes the kept logs, and so does leaving the cluster', LONG, async (t) => {
  await swarmctl('swarm', 'update', '--label-add=io.swarmctl.logs.size=off')
  await until('no log is kept', async () => keptFiles().length + readdirSync(join(keptFolder, 'running')).length === 0)
  await swarmctl('swarm', 'update', '--label-rm=io.swarmctl.logs.size')
  await remove('beside')
  await until('a log is kept', async () => keptFiles().length === 1)
  await cluster.swarmctl(n2, 'swarm', 'leave')
  t.notOk(existsSync(keptFolder))
})
