// `swarmctl route logs` and the metrics of routes, from the files of the real HAProxy. A second proxy is a folder with lines
// that the first one has written.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { text as streamText } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import t from 'tap'
import { run } from '../../lab/run.ts'
import type { AccessEntry } from '../../src/api/http/access-log.ts'
import type { Task } from '../../src/api/objects.ts'
import { renderMetrics } from '../../src/daemon/metrics/exporter.ts'
import type { Scrape } from '../../src/daemon/metrics/metric.ts'
import { ROUTE_METRICS } from '../../src/daemon/metrics/route-metrics.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { HAPROXY } from '../../src/worker/haproxy/haproxy.ts'
import { accessLogStream, answerCountStream } from '../../src/worker/proxy/access-log-stream.ts'
import { RequestCounter } from '../../src/worker/proxy/request-counter.ts'
import { ANN } from '../support/htpasswd.ts'
import { labelSites } from '../support/label-sites.ts'
import { aNode, aSecret, aService, aTask, statusOf } from '../support/objects.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { ask, realProxy } from '../support/real-proxy.ts'
import { serveApi } from '../support/served-api.ts'
import { quickTest, soakTest } from '../support/soak.ts'

enterOwnNetwork()
t.setTimeout(300_000)

const HTTP = 'io.swarmctl.http'
const LOG_FOLDER = HAPROXY.logFolder
const SERVICES = {
  web: { [HTTP]: 'a.test,*.wild.test,b.test' },
  api: { [HTTP]: 'a.test/api', [`${HTTP}.basic-auth`]: 'users', [`${HTTP}.strip-prefix`]: 'on' },
  canary: { [HTTP]: 'b.test', [`${HTTP}.weight`]: '100' },
}
const objects = [aSecret('users', { spec: { Name: 'users', Data: btoa(ANN) } })]
const clock = new SystemClock()

const { tasks, serve } = await realProxy(t)
for (const name of Object.keys(SERVICES))
  await tasks.start(name, ({ url }, response) => {
    if (url === '/crash') response.destroy()
    else response.writeHead(url === '/missing' ? 404 : 200, { 'set-cookie': 'session=hush' }).end('hello')
  })
await serve(SERVICES, { objects, cluster: { [`${HTTP}.trusted-proxies`]: '127.0.1.1' } })

const { cluster, socket } = await serveApi(t)
const CLI = ['--', 'dist/swarmctl.mjs', '-H', `unix://${socket}`]
const logs = (...args: string[]) => run([process.execPath, ...CLI, 'route', 'logs', ...args])
await run([process.execPath, ...CLI, 'swarm', 'init'])
const container = { ContainerID: 'c' }
function addProxy(id: string, more: Partial<Task> = {}): void {
  const task = aTask(id, 'swarmctl_proxy', { nodeId: id, status: statusOf('running', { container }), ...more })
  const node = aNode(id, { description: { Hostname: id }, number: cluster.store.count('node') + 1 })
  cluster.apply([node, task].map((object) => ({ kind: 'create', object })))
}
cluster.apply(
  [aService('swarmctl_proxy', { httpRole: 'proxy' }), aService('api', { httpRole: 'backend' })].map((object) => ({
    kind: 'create',
    object,
  })),
)
addProxy('n1')
cluster.accessLog = ({ id }, query, signal) => {
  if (id.startsWith('lost')) throw new CodedError('NODE_UNREACHABLE', 'node lost is not available')
  return accessLogStream(
    { folder: id === 'n1' ? LOG_FOLDER : `/run/${id}`, isRunning: () => true, clock },
    query,
    signal,
  )
}

let sites = labelSites(SERVICES, { objects }).sites
const counter = new RequestCounter({
  running: () => ['n1'],
  folderOf: async () => LOG_FOLDER,
  sites: () => sites,
  clock,
  log: silentLog,
})
const stop = new AbortController()
const counting = counter.run(stop.signal)
t.teardown(() => {
  stop.abort()
  return counting
})

/** The lines of the newest file. */
function written(): readonly string[] {
  const newest = readdirSync(LOG_FOLDER).at(-1)
  return newest ? readFileSync(`${LOG_FOLDER}/${newest}`, 'utf8').split('\n').slice(0, -1) : []
}
async function until(fact: () => boolean): Promise<void> {
  while (!fact()) await setTimeout(20)
}
async function entries(...args: string[]): Promise<readonly (AccessEntry & { readonly Node: string })[]> {
  const lines = (await logs('--format=json', ...args)).stdout.split('\n').slice(0, -1)
  return lines.map((line) => JSON.parse(line) as AccessEntry & { readonly Node: string })
}

t.test('each request has a line with its client, route and service, and no credentials', async (t) => {
  const headers = { authorization: `Basic ${btoa('ann:open')}`, cookie: 'session=hush', 'x-api-key': 'hush' }
  await ask('https://a.test/api/x?y', {
    from: '127.0.1.1',
    headers: { ...headers, 'x-forwarded-for': '203.0.113.7, [::ffff:192.0.2.7]:44', referer: 'r' },
  })
  for (const url of [
    'https://a.test/api',
    'https://A.test.:443/missing',
    'https://x.wild.test/crash',
    'https://b.test',
    'http://a.test',
    'http://other.test',
  ])
    await ask(url)
  await until(() => written().length === 7)
  const all = await entries()
  t.same(
    all.map(({ Status, Route, Service }) => `${Status} ${Route} ${Service}`),
    [
      '200 https://a.test/api api',
      '401 https://a.test/api api',
      '404 https://a.test web',
      '502 https://*.wild.test web',
      '200 https://b.test canary',
      '308  ',
      '404  ',
    ],
  )
  t.has(all[0], {
    Client: '192.0.2.7',
    Method: 'GET',
    Host: 'a.test',
    URI: '/api/x?y',
    Bytes: 5,
    User: 'ann',
    Referer: 'r',
    Node: 'n1',
  })
  t.notMatch(written().join(), new RegExp(`hush|${btoa('ann:open')}`))
})

soakTest('filters, and the last requests of all proxies by time', async (t) => {
  const statuses = async (...args: string[]) => (await entries(...args)).map(({ Status }) => Status)
  t.same(await statuses('A.test', '--status=4xx', '--status=300-308'), [401, 404, 308])
  t.same(await statuses('api', '--tail=1'), [401])
  t.same(await statuses('*.wild.test', '--since=1h'), [502])
  const later = (line: string, seconds: number) => line.replace(/"ts":[^,]+/, `"ts":${Date.now() / 1e3 + seconds}`)
  mkdirSync('/run/n2')
  writeFileSync('/run/n2/access.log', `${later(written()[0]!, -7200)}\n{"ts":\nnull\n${later(written()[1]!, 0)}\n`)
  addProxy('n2')
  const nodes = async (...args: string[]) => (await entries(...args)).map(({ Node }) => Node).join()
  t.equal(await nodes('api'), 'n2,n1,n1,n2')
  t.equal(await nodes('api', '--since=1h', '--tail=4'), 'n1,n1,n2')
  t.equal(await nodes('--tail=2'), 'n1,n2')
  t.match(await logs('apj'), { code: 1, stderr: 'no route has the host or service apj' })
  t.match(await logs('--tail=10001'), { code: 1, stderr: 'must be a number from 0 to 10000' })
})

quickTest('the metrics have a series for each route, whatever the host', async (t) => {
  for (let at = 0; at < 20; at++) for (const url of [`https://${at}.wild.test`, `http://${at}.test`]) await ask(url)
  await until(() => counter.counts.reduce((sum, { durations }) => sum + durations.count, 0) === 47)
  const scrape = { state: { kind: 'inactive' }, membership: { routes: counter.counts } } as unknown as Scrape
  const text = await renderMetrics(scrape, new SystemClock(), ROUTE_METRICS)
  t.equal(counter.counts.length, 5)
  for (const line of [
    'swarmctl_http_requests_total{route="https://*.wild.test",service="web",code="2xx"} 20',
    'swarmctl_http_requests_total{route="https://*.wild.test",service="web",code="5xx"} 1',
    'swarmctl_http_requests_total{route="",service="",code="4xx"} 21',
    'swarmctl_http_request_duration_seconds_bucket{route="https://b.test",service="canary",le="+Inf"} 1',
    '# TYPE swarmctl_http_request_duration_seconds histogram',
  ])
    t.match(text, line)
  sites = labelSites({ web: { [HTTP]: 'a.test' } }).sites
  await until(() => counter.counts.length === 2)
})

quickTest('the answers of a service are counted by task, and those before a release apart', async (t) => {
  const sinceMs = clock.wallMs() + 1
  await setTimeout(2)
  const before = written().length
  for (const path of ['/', '/missing', '/crash']) await ask(`https://a.test${path}`)
  await until(() => written().length === before + 3)
  const counts = async (beganMs: number): Promise<string> => {
    const source = { folder: LOG_FOLDER, isRunning: () => false, clock }
    return streamText(answerCountStream(source, { service: 'web', sinceMs, beganMs }, stop.signal))
  }
  t.match(await counts(sinceMs), /^\{"\d+\.\d+\.\d+":\{"requests":3,"errors":1\}\}\n$/)
  t.same(JSON.parse(await counts(Infinity)), { earlier: { requests: 3, errors: 1 } })
})

soakTest('a follower gets new requests as text, also after the files roll, and they stay bounded', async (t) => {
  const before = written().length
  await ask('https://a.test/missing', { headers: { host: 'A.test.:443' } })
  await until(() => written().length > before)
  const child = spawn(process.execPath, [...CLI, 'route', 'logs', '--follow', '--tail=1', '--status=404', 'a.test'])
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const next = async (): Promise<unknown> => (await lines.next()).value
  t.match(await next(), /^20\S+Z n1 web 127.0.0.1 - GET A.test.:443 \/missing 404 5B \d+\.\dms ""$/)
  const agent = Buffer.from('a\u009b2J\u202e\t"b').toString('latin1')
  await ask('https://a.test/missing', { headers: { 'user-agent': agent } })
  t.match(await next(), String.raw`ms "a\u009b2J\u202e\t\"b"`)
  // JSON makes six bytes of each such letter, and these lines fill more than four files.
  const long = Buffer.from('é'.repeat(1_024)).toString('latin1')
  for (let count = 0; count < 3_600; count++)
    await ask('http://other.test', { headers: { referer: long, 'user-agent': long } })
  await ask('https://a.test/missing', { method: 'PUT' })
  t.match(await next(), ' PUT ')
  t.same(
    readdirSync(LOG_FOLDER),
    [2, 3, 4, 5].map((number) => `access-0000000${number}.log`),
  )
  for (const name of readdirSync(LOG_FOLDER)) t.ok(statSync(`${LOG_FOLDER}/${name}`).size <= 10 * 2 ** 20)
  child.kill('SIGINT')
  t.same(await once(child, 'exit'), [0, null])
})

soakTest('a proxy that does not answer is named, and the setting turns the log off', async (t) => {
  addProxy('lost-and-ended', { desiredState: 'shutdown', status: statusOf('orphaned', { container }) })
  t.match(await logs('--tail=1'), { code: 0 })
  addProxy('lost-and-down', { desiredState: 'shutdown' })
  t.match(await logs('--tail=1'), { code: 1, stderr: 'the requests of node lost-and-down are missing' })
  addProxy('lost')
  t.match(await logs('--tail=1'), { code: 1, stdout: /^\S.*\n$/, stderr: 'the requests of node lost are missing' })
  await serve(SERVICES, { objects, cluster: { [`${HTTP}.access-log`]: 'off' } })
  const before = written().length
  for (let count = 0; count < 3; count++) await ask('https://a.test')
  t.equal(written().length, before)
})
