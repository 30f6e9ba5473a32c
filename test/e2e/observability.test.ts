// One machine with --metrics-addr, as Prometheus, load balancers and support see it, beginning before its swarm exists.

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { callApi } from '../../lab/engine-api.ts'
import { firstOutput } from '../../lab/first-output.ts'
import { Lab } from '../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { must, run } from '../../lab/run.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import { FILE_TIMEOUT_MS } from './support/shared-lab.ts'
import { waitFor } from './support/wait-for.ts'

const WAIT_MS = 60_000
const PORT = 9323
const MARKERS = ['marker-of-a-variable', 'marker-of-a-secret', 'marker-of-an-argument']

const own = { name: 'e2emetrics', dir: defaultLabDir('e2emetrics') }
t.setTimeout(FILE_TIMEOUT_MS)
t.teardown(() => Lab.down(own))
const swarmd = { args: [`--metrics-addr=127.0.0.1:${PORT}`, '--log-format=text'] }
const lab = await Lab.up({ ...own, managers: 1, workers: 0, swarmd, log: (line) => t.comment(line) })
const host = lab.host('n1')

const fetch = async (path: string) => {
  const argv = ['curl', '-s', '-m', '10', '-w', '\n%{http_code}', `http://127.0.0.1:${PORT}${path}`]
  const { stdout } = await host.exec(argv)
  const end = stdout.lastIndexOf('\n')
  return { status: Number(stdout.slice(end + 1)), text: stdout.slice(0, end) }
}
const ready = async () => {
  const { status, text } = await fetch('/readyz')
  return { status, reasons: (JSON.parse(text) as { readonly reasons?: readonly string[] }).reasons ?? [] }
}
const metric = async (name: string): Promise<number | undefined> => {
  const line = (await fetch('/metrics')).text.split('\n').find((each) => each.startsWith(`${name} `))
  return line === undefined ? undefined : Number(line.slice(name.length))
}
const swarmctl = async (args: readonly string[], input?: string): Promise<string> => {
  const { code, stdout, stderr } = await host.swarmctl(args, input === undefined ? {} : { input })
  if (code !== 0) throw new Error(`swarmctl ${args.join(' ')}: ${code} ${stderr}`)
  return stdout.trim()
}
const isReady = () => waitFor('the node is ready', async () => (await ready()).status === 200, WAIT_MS)

t.test('a node is ready when it is in a swarm, and lists what is missing before', async (t) => {
  t.match(await ready(), { status: 503, reasons: ['cluster: this node is in no swarm'] })
  t.equal((await fetch('/healthz')).status, 200)
  t.equal(await metric('swarm_node_manager'), 0)
  await swarmctl(['swarm', 'init'])
  await isReady()
  t.equal(await metric('swarm_manager_leader'), 1)
  t.equal(await metric('swarmctl_ready'), 1)
})

quickTest('running tasks and containers are counted', async (t) => {
  const [variable = '', secret = '', argument = ''] = MARKERS
  await swarmctl(['secret', 'create', 'password', '-'], secret)
  await swarmctl(['network', 'create', '-d', 'overlay', 'net'])
  const options = [
    '--replicas',
    '2',
    '--network',
    'net',
    '--secret',
    'password',
    '--env',
    `WORD=${variable}`,
    '--update-monitor',
    '1ms',
    '--no-resolve-image',
  ]
  await swarmctl(['service', 'create', '--name', 'web', ...options, '--label', `word=${argument}`, 'hello:1'])
  t.equal(await metric('swarm_manager_tasks_total{state="running"}'), 2)
  t.equal(await metric('swarm_manager_services_total'), 1)
  t.equal(await metric('swarm_manager_secrets_total'), 1)
  t.equal(await metric('swarm_dispatcher_scheduling_delay_seconds_count'), 2)
  t.ok(((await metric('swarm_raft_transaction_latency_seconds_count')) ?? 0) > 0)
  t.ok(((await metric('swarm_store_read_tx_latency_seconds_count')) ?? 0) > 0)
  t.equal(await metric('swarmctl_data_plane_up'), 1)
  t.equal(await metric('swarmctl_data_plane_repairs_total'), 0)
  const { text } = await fetch('/metrics')
  t.match(text, /^swarmctl_network_addresses_used\{network="net",subnet="[\d./]+"\} 3$/m)
  t.match(text, /^swarmctl_data_plane_masqueraded_connections_total \d+$/m)
})

quickTest('the usage of tasks is what the engine counts', async (t) => {
  const ids = (await host.docker(['ps', '-q'], { to: 'engine' })).stdout.trim().split('\n')
  const engineSeconds = async (): Promise<number> => {
    let nanoseconds = 0
    for (const id of ids) {
      const { body } = await callApi(host.paths.engineSocket, { path: `/containers/${id}/stats?stream=0&one-shot=1` })
      nanoseconds += Number(/"cpu_stats":\{"cpu_usage":\{"total_usage":(\d+)/.exec(body)?.[1])
    }
    return nanoseconds / 1e9
  }
  const ours = async () => (await metric('swarmctl_service_cpu_seconds_total{service="web",stack=""}')) ?? 0
  const before = await engineSeconds()
  // Requests within a moment share a sample.
  await waitFor('the counter reaches that of the engine', async () => (await ours()) >= before - 1e-6, WAIT_MS)
  t.ok((await ours()) <= (await engineSeconds()) + 1e-6)
  t.match(
    await swarmctl(['stats', '--since', '1m', '--format', '{{.Name}} {{.Tasks}} {{.MemHistory}}']),
    /^web 2 [\d.]+MiB \/ [\d.]+MiB$/,
  )
  const { stderr } = await host.swarmctl(['-H', `unix://${host.paths.engineSocket}`, 'stats'])
  t.match(stderr, 'the daemon is a Docker Engine')
})

quickTest('every metric of the dashboard and the rules is exported', async (t) => {
  const { text } = await fetch('/metrics')
  const exported = new Set([...text.matchAll(/^# TYPE (\w+)/gm)].map(([, name]) => name))
  const asked = ['grafana.json', 'alerts.yml'].flatMap((name) =>
    [
      ...readFileSync(join(projectRoot, 'docs/observability', name), 'utf8').matchAll(
        /\b(?:swarm|swarmctl|process)_[a-z0-9_]+\b/g,
      ),
    ].map(([word]) => word.replace(/_(bucket|sum|count)$/, '')),
  )
  t.ok(asked.length > 50)
  t.same(
    [...new Set(asked)].filter((name) => !exported.has(name)),
    [],
  )
})

quickTest('an interface that somebody disables is enabled again, and counted', async (t) => {
  const namespaces = (await must(host.execArgv(['ip', 'netns', 'list'])))
    .split('\n')
    .map((line) => line.split(' ')[0] ?? '')
  const dataPlane = namespaces.find((name) => name.startsWith('swarmctl')) ?? namespaces[0] ?? ''
  const bridge = /\d+: (br[^:@]+)[:@]/.exec(await must(host.execArgv(['ip', '-n', dataPlane, 'link'])))?.[1]
  t.type(bridge, 'string')
  await must(host.execArgv(['ip', '-n', dataPlane, 'link', 'set', bridge ?? '', 'down']))
  await waitFor('the repair is counted', async () => (await metric('swarmctl_data_plane_repairs_total')) ?? 0, WAIT_MS)
})

soakTest('a node is not ready while its engine is stopped, and ready again afterwards', async (t) => {
  await host.killEngine()
  const said = await ready()
  t.equal(said.status, 503)
  t.match(said.reasons, [/^engine: Cannot connect to the Docker daemon/])
  t.equal((await fetch('/healthz')).status, 200)
  await host.startEngine()
  await isReady()
})

quickTest('a webhook gets the test message of its channel', async (t) => {
  const script = `require('node:http').createServer(async (request, response) => {
    console.log(await require('node:stream/consumers').text(request))
    response.end()
  }).listen(9999, () => console.log('listening'))`
  const [program = '', ...args] = host.execArgv([
    process.execPath,
    '-e',
    `${script}; process.stdin.on('end', process.exit).resume()`,
  ])
  const receiver = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  t.teardown(() => receiver.stdin.end())
  await firstOutput(receiver, receiver.stdout)
  const lines: string[] = []
  createInterface(receiver.stdout).on('line', (line) => lines.push(line))
  await swarmctl(['notify', 'create', '--type', 'webhook', 'ops'], `http://${host.address}:9999/\n`)
  await swarmctl(['notify', 'test', 'ops'])
  const message = await waitFor('the message', async () => lines.find((line) => line.includes('"Test"')), WAIT_MS)
  t.match(JSON.parse(message), { status: 'firing', alerts: [{ labels: { alertname: 'Test' } }] })
})

quickTest('a support bundle contains the node’s state and log, and no secret', async (t) => {
  const path = join(t.testdir({}), 'bundle.tar.gz')
  t.equal(await swarmctl(['support-bundle', '-o', path]), path)
  const unpack = async (...names: string[]) => (await run(['tar', '-xzOf', path, ...names])).stdout
  const all = await unpack()
  for (const marker of [
    ...MARKERS,
    'PRIVATE KEY',
    (await swarmctl(['swarm', 'join-token', '-q', 'worker'])).slice(9),
  ]) {
    t.notMatch(all, marker)
  }
  const file = (name: string) => unpack(`swarmctl-support/${name}`)
  t.match(JSON.parse(await file('services.json')), [{ Spec: { Name: 'web' } }])
  t.match(JSON.parse(await file('node.json')), { kind: 'manager', isLeader: true, raft: { role: 'leader' } })
  t.match(await file('swarmd.log'), /^\S+Z INFO {2,}serving the API {2}address=/m)
  t.match(await file('swarmd-net.log'), 'swarmd-net is ready')
  t.match(await file('metrics.txt'), /^swarm_manager_leader 1$/m)
})
