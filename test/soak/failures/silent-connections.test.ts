// What clients notice of a silence: requests while a lost manager returns, a database session through a cut, and connections that wait on
// a task which has been replaced, on a dead or a living host. n1 is the only manager, and runs no tasks. The proxy runs on n2.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { Web } from '../../e2e/support/web.ts'
import { ownCluster } from '../support/own-lab.ts'

const WAIT_MS = 180_000
const MANAGER_CUT_MS = 30_000
const DATABASE_CUT_MS = 40_000
/** How long one worker stays cut off after the other has returned. */
const LATE_MS = 5_000

/** Asks each URL again and again, on new connections, until its input ends. Prints each failure, and the first success. */
const ASKS = `let goesOn = true
process.stdin.resume().on('end', () => { goesOn = false })
for (const url of process.argv.slice(1)) (async () => {
  for (let count = 0; goesOn; count++) {
    const outcome = await new Promise((done) => require('http')
      .get(url, { agent: false, headers: { host: 'far.test' }, signal: AbortSignal.timeout(20000) }, (answer) => done(answer.resume().statusCode))
      .on('error', (error) => done(error.code)))
    if (outcome !== 200 || count === 0) console.log(outcome === 200 ? 'works' : 'failed', url, outcome)
    await new Promise((done) => setTimeout(done, 100))
  }
})()`
/** Sends each HOST:PORT a request that takes an hour, and prints when it has ended. The proxy does not repeat a POST. */
const WAITS = `for (const target of process.argv.slice(1)) {
  const [host, port] = target.split(':')
  const socket = require('net').connect({ host, port }).on('error', () => {}).on('data', () => socket.destroy())
  socket.on('close', () => console.log('ended', target))
  socket.write('POST /?wait=3600000 HTTP/1.1\\r\\nHost: lost.test\\r\\nContent-Length: 1\\r\\n\\r\\nx')
}`
const HOLDS = `require('net').createServer((socket) => {
  console.log('holds')
  socket.resume().on('error', () => {}).on('close', () => console.log('ended'))
}).listen(7000, () => console.log('listens'))`

const cluster = await ownCluster(t, { workers: 2 })
const { lab } = cluster
await lab.loadImages('https')
await lab.loadImages('compose')
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]
const web = new Web(cluster)
const on = ({ name }: LabHost): string => `--constraint=node.hostname==${name}`
await web.swarmctl('node', 'update', '--availability=drain', 'n1')
await web.set(`image=${PROXY_IMAGE}`, 'placement=node.hostname==n2')
await web.swarmctl('network', 'create', '-d', 'overlay', 'net')
// The route keeps the proxy running between the cases.
await web.create('near', on(n2), '--network=net', '--label=io.swarmctl.http=http://near.test:8080')

async function containerOf(service: string, host: LabHost): Promise<string> {
  const label = `label=com.docker.swarm.service.name=${service}`
  return (await host.docker(['ps', '-q', '--filter', label], { to: 'engine' })).stdout.trim()
}

async function until(t: Test, what: string, fact: () => unknown): Promise<void> {
  const startMs = performance.now()
  await cluster.waitFor(what, async () => await fact(), WAIT_MS)
  t.pass(`${what} (${((performance.now() - startMs) / 1000).toFixed(1)} s)`)
}

async function stateOf({ name }: LabHost): Promise<string> {
  return (await cluster.api<{ Status: { State: string } }>(n1, 'GET', `/nodes/${name}`)).Status.State
}

/** Whether the leader wants a task of the service on this host, and it runs. */
async function runs(service: string, { name }: LabHost): Promise<boolean> {
  const format = '--format={{.Node}} {{.DesiredState}} {{.CurrentState}}'
  return (await web.swarmctl('service', 'ps', format, service)).includes(`${name} Running Running`)
}

function started(t: Test, [command = '', ...args]: readonly string[]) {
  const child = spawn(command, args)
  const closed = once(child, 'close')
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk))
  t.teardown(() => void child.kill())
  return {
    input: child.stdin,
    closed,
    lines: (start = '') => output.split('\n').filter((line) => line !== '' && line.startsWith(start)),
  }
}

const outside = (t: Test, script: string, args: readonly string[]) =>
  started(t, lab.clientArgv([process.execPath, '-e', script, ...args]))

async function inside(t: Test, service: string, host: LabHost, argv: readonly string[]) {
  const container = await containerOf(service, host)
  return started(t, ['docker', '-H', `unix://${host.paths.engineSocket}`, 'exec', '-i', container, ...argv])
}

t.test('no request fails when the only manager is cut off and returns to one worker after the other', async (t) => {
  await web.create(
    'far',
    on(n3),
    '--network=net',
    '--publish=8080:8080',
    '--label=io.swarmctl.http=http://far.test:8080',
  )
  await web.create('plain', on(n3), '--network=net', '--endpoint-mode=dnsrr')
  const areBack = async () => (await runs('near', n2)) && (await runs('far', n3)) && runs('plain', n3)
  await until(t, 'the tasks run', areBack)
  await web.until(200, 'http://far.test/', [], n2)
  const ways = [`${n2.address}:8080`, `${n3.address}:8080`, `${n2.address}:80`].map((way) => `http://${way}/`)
  const names = ['far', 'tasks.far', '1.far', 'plain', 'near'].map((name) => `http://${name}:8080/`)
  await until(t, 'all listen', async () => {
    const once = await inside(t, 'near', n2, ['sh', '-ec', names.map((url) => `wget -qO/dev/null ${url}`).join(';')])
    return (await once.closed)[0] === 0
  })
  const clients = [outside(t, ASKS, ways), await inside(t, 'near', n2, ['node', '-e', ASKS, ...names])]
  const said = (start: string) => clients.flatMap(({ lines }) => lines(start))
  await until(t, 'every way works', () => said('works').length === ways.length + names.length)
  await Promise.all([lab.cut('n1', 'n2'), lab.cut('n1', 'n3')])
  await delay(MANAGER_CUT_MS)
  t.same([await stateOf(n2), await stateOf(n3)], ['down', 'down'])
  await lab.heal('n1', 'n2')
  await until(t, 'n2 has its task back', () => runs('near', n2))
  await delay(LATE_MS)
  await lab.heal()
  await until(t, 'all tasks have their places', areBack)
  for (const { input } of clients) input.end()
  await Promise.all(clients.map(({ closed }) => closed))
  t.same(said('failed'), [])
  await web.swarmctl('service', 'rm', 'far', 'plain')
})

t.test('PostgreSQL keeps its process and its sessions through a cut of 40 s', async (t) => {
  const postgres = (name: string, flags: readonly string[], ...command: readonly string[]) =>
    web.swarmctl(
      'service',
      'create',
      '-d',
      '--no-resolve-image',
      `--name=${name}`,
      '--network=net',
      ...flags,
      'postgres:15-alpine',
      ...command,
    )
  await postgres('db', [on(n3), '--env=POSTGRES_HOST_AUTH_METHOD=trust', '--mount=src=db,dst=/var/lib/postgresql/data'])
  await postgres('psql', [on(n2), '--init'], 'sleep', '86400')
  await until(t, 'the database answers', async () => {
    const ask = await inside(t, 'psql', n2, ['psql', '-h', 'db', '-U', 'postgres', '-c', 'select 1'])
    return (await ask.closed)[0] === 0
  })
  const session = (host: string) => inside(t, 'psql', n2, ['psql', '-h', host, '-U', 'postgres', '-At'])
  const [busy, idle, direct] = [await session('db'), await session('db'), await session('tasks.db')]
  const sessions = [busy, idle, direct]
  const ask = ({ input }: typeof busy) => input.write('select pg_backend_pid(), pg_postmaster_start_time();\n')
  for (const one of sessions) ask(one)
  await until(t, 'the sessions are open', () => sessions.every(({ lines }) => lines().length === 1))
  await lab.cut('n3')
  const cut = delay(DATABASE_CUT_MS)
  await until(t, 'n3 is down', async () => (await stateOf(n3)) === 'down')
  ask(busy)
  await cut
  await lab.heal()
  await until(t, 'the task has its place', () => runs('db', n3))
  for (const one of [idle, direct]) ask(one)
  await until(t, 'the sessions answer', () => sessions.every(({ lines }) => lines().length > 1))
  for (const { lines } of sessions) t.same(lines(), [lines()[0], lines()[0]])
  await web.swarmctl('service', 'rm', 'db', 'psql')
})

t.test(
  'connections with a replaced task end at its clients and its servers, and at the task when it returns',
  async (t) => {
    await web.create('agent', '--mode=global', '--network=net')
    await until(t, 'the agents run', async () => (await runs('agent', n2)) && runs('agent', n3))
    await web.swarmctl('node', 'update', '--availability=pause', 'n2')
    await web.create('lost', '--network=net', '--publish=8090:8080', '--label=io.swarmctl.http=http://lost.test:8080')
    await web.until(200, 'http://lost.test/', [], n2)
    await web.swarmctl('node', 'update', '--availability=active', 'n2')
    const server = await inside(t, 'near', n2, ['node', '-e', HOLDS])
    await until(t, 'the server listens', () => server.lines('listens').length)
    const ways = [`${n2.address}:8090`, `${n2.address}:80`]
    const names = ['lost:8080', 'tasks.lost:8080', `${n2.address}:8090`]
    const clients = [
      outside(t, WAITS, ways),
      started(t, n2.execArgv([process.execPath, '-e', WAITS, '127.0.0.1:8090'])),
      await inside(t, 'near', n2, ['node', '-e', WAITS, ...names]),
    ]
    const all = [...ways, '127.0.0.1:8090', ...names].map((target) => `ended ${target}`).sort()
    const ended = () => clients.flatMap(({ lines }) => lines()).sort()
    const bystander = await inside(t, 'near', n2, ['node', '-e', WAITS, 'near:8080'])
    await inside(t, 'lost', n3, ['node', '-e', WAITS, 'near:7000'])
    const agent = await inside(t, 'agent', n3, ['node', '-e', WAITS, 'near:7000'])
    await until(t, 'all connections are open', async () => {
      const { stdout } = await n3.docker(['exec', await containerOf('lost', n3), 'netstat', '-tn'], { to: 'engine' })
      return (stdout.match(/:8080 .*ESTABLISHED/g)?.length ?? 0) >= all.length && server.lines('holds').length === 2
    })
    const before = await containerOf('agent', n3)
    t.same(ended(), [])
    await lab.cut('n3')
    await until(t, 'the successor runs', () => runs('lost', n2))
    await until(t, 'the balanced connections have ended', () => ended().length >= all.length - 1)
    await until(t, 'the others have ended', () => ended().length === all.length && server.lines('ended').length === 2)
    t.same(ended(), all)
    t.same(agent.lines(), [], 'the silent node ends nothing')
    await lab.heal()
    await until(t, 'the global task is told', () => agent.lines('ended').length)
    await until(t, 'it has its place', () => runs('agent', n3))
    t.equal(await containerOf('agent', n3), before)
    t.same(bystander.lines(), [])
  },
)

t.test('the clients of a single replica leave it for its successor, although only its swarmd is gone', async (t) => {
  await web.swarmctl('node', 'update', '--availability=pause', 'n2')
  await web.create('twin', '--network=net', '--publish=8091:8080', '--label=io.swarmctl.http=http://twin.test:8080')
  await web.create('pinned', on(n3), '--network=net')
  await web.until(200, 'http://twin.test/', [], n2)
  await until(t, 'the task without a successor runs', () => runs('pinned', n3))
  await web.swarmctl('node', 'update', '--availability=active', 'n2')
  const server = await inside(t, 'near', n2, ['node', '-e', HOLDS.replace('7000', '7001')])
  await until(t, 'the server listens', () => server.lines('listens').length)
  await until(t, 'the other task listens', async () => {
    const ask = await inside(t, 'near', n2, ['wget', '-qO/dev/null', 'http://pinned:8080/'])
    return (await ask.closed)[0] === 0
  })
  const waits = WAITS.replace('lost.test', 'twin.test')
  const ways = [`${n2.address}:8091`, `${n2.address}:80`]
  const names = ['twin:8080', 'tasks.twin:8080']
  const clients = [outside(t, waits, ways), await inside(t, 'near', n2, ['node', '-e', waits, ...names])]
  const all = [...ways, ...names].map((target) => `ended ${target}`).sort()
  const ended = () => clients.flatMap(({ lines }) => lines()).sort()
  const bystander = await inside(t, 'near', n2, ['node', '-e', waits, 'pinned:8080', 'tasks.pinned:8080'])
  const outgoing = await inside(t, 'twin', n3, ['node', '-e', waits, 'near:7001'])
  const openAt = async (service: string): Promise<number> => {
    const { stdout } = await n3.docker(['exec', await containerOf(service, n3), 'netstat', '-tn'], { to: 'engine' })
    return stdout.match(/:8080 .*ESTABLISHED/g)?.length ?? 0
  }
  await until(
    t,
    'all connections are open',
    async () => (await openAt('twin')) >= all.length && (await openAt('pinned')) >= 2 && server.lines('holds').length,
  )
  t.same(ended(), [])
  await n3.killSwarmd()
  await until(t, 'the successor runs', () => runs('twin', n2))
  await until(t, 'the clients are told', () => ended().length === all.length)
  t.same(ended(), all)
  await until(t, 'the original is told', async () => (await openAt('twin')) === 0)
  t.same([...outgoing.lines(), ...server.lines('ended')], [], "the original's own connection stays")
  t.same(bystander.lines(), [], 'so do those to a task without a successor')
})
