// The authorizer of the API: who a request is from, what his role lets in, and what ends when he loses a right.

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import t, { type Test } from 'tap'
import { ADMIN, type Rights } from '../../src/api/rbac/rights.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { CURRENT_MS } from '../../src/daemon/api/authorization/is-current.ts'
import { callerHeader } from '../../src/daemon/api/http/passed-headers.ts'
import { noLeader } from '../../src/daemon/api/node-state.ts'
import { type Clock, SystemClock, type Timer } from '../../src/lib/time/clock.ts'
import { ask, open, speak } from '../support/api-client.ts'
import { ApiCluster } from '../support/api-cluster.ts'
import { listen } from '../support/listen.ts'
import { swarmctlAt } from '../support/rbac-api.ts'
import { serveApi } from '../support/served-api.ts'
import { type ServedAuthorizer, serveAuthorizer, setUser } from '../support/served-authorizer.ts'

const DEPLOYER: Rights = { role: 'deployer', stacks: ['shop'] }
const VIEWER: Rights = { role: 'viewer', stacks: ['shop'] }
const AS_CI = { 'X-Swarmd-As': 'ci' }
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: tcp\r\n'
const FORGED = callerHeader({ identity: { kind: 'machine', name: 'forged' }, from: '', node: '' })

/** The user `ci` at the leader. */
async function withUser(t: Test, rights: Rights = DEPLOYER, clock?: Clock) {
  const api = await serveAuthorizer(t, clock)
  setUser(api.leader.cluster, 'ci', rights)
  return { ...api, ci: await api.leader.socketOf('ci') }
}

function atEngines({ leader, follower, worker }: ServedAuthorizer): readonly string[] {
  return [leader, follower, worker].flatMap(({ received }) => received.map(({ request }) => request))
}

function head(request: string, headers = '', body = ''): string {
  return `${request} HTTP/1.1\r\nHost: docker\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`
}

function statuses(heard: string): readonly number[] {
  return [...heard.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => Number(status))
}

/** Each request is refused for a deployer in every way it can arrive, and no engine hears of it. */
async function refuses(t: Test, requests: readonly string[], headers = '', body = ''): Promise<void> {
  const api = await withUser(t)
  const sockets = [api.ci, await api.follower.socketOf('ci', { clusterView: true })]
  const ways = ['', UPGRADE, 'X-Swarmd-View: cluster\r\n', 'Connection: Upgrade\r\nUpgrade: h2c\r\n']
  for (const request of requests) {
    const heard = new Set<number | undefined>()
    for (const socket of sockets) {
      for (const way of ways) {
        const text = head(request, `${way}${headers}Connection: close\r\n`, body)
        heard.add(statuses(await speak(socket, text, { keepOpen: true }))[0])
      }
    }
    t.same([...heard], [403], request)
  }
  t.same(atEngines(api), [])
}

t.test('no two rows of the table name the same request, and only admins reach the machine', async (t) => {
  const { requests } = (await serveAuthorizer(t)).leader.server
  const names = requests.map(({ method, path }) => `${method} ${path}`)
  t.same(names, [...new Set(names)])
  const ofMachine = requests.filter(({ object, action }) => object === 'machine' && action !== 'administer')
  t.same(
    ofMachine.map(({ path }) => path),
    ['/info'],
  )
})

t.test('a refusal names the user, the role, the action and the command that would allow it', async (t) => {
  const { ci } = await withUser(t, VIEWER)
  const refused = async (method: string, path: string) => (await ask(ci, method, path)).message
  t.equal(
    await refused('DELETE', '/services/shop_web'),
    'user "ci" has the role viewer and may not deploy or remove. An admin can allow it: swarmctl user update --role deployer ci',
  )
  t.match(await refused('GET', '/services/shop_web/logs'), /may not read logs\. .*: swarmctl user update --logs ci$/)
  for (const path of ['/_ping', '/v1.41/version']) t.equal((await ask(ci, 'GET', path)).status, 200, path)
})

t.test('case 1: a request that nobody has named is for admins', async (t) => {
  await refuses(t, [
    'GET /plugins',
    'POST /plugins/pull?remote=a',
    'GET /images/json',
    'POST /volumes/create',
    'POST /new',
  ])
  const { leader } = await serveAuthorizer(t)
  t.equal((await ask(leader.socket, 'GET', '/plugins')).status, 200, 'an admin reaches the engine')
})

t.test('case 1: a deployer reaches no network of the engine', async (t) => {
  const api = await withUser(t)
  for (const body of [
    { Name: 'shop_a' },
    { Name: 'shop_a', Driver: 'plugin', Scope: 'swarm' },
    { Name: 'shop_a', Driver: 'overlay', ConfigOnly: true },
  ]) {
    t.equal((await ask(api.ci, 'POST', '/networks/create', { body })).status, 403, JSON.stringify(body))
  }
  for (const method of ['GET', 'DELETE']) t.equal((await ask(api.ci, method, '/networks/docker0')).status, 404, method)
  t.equal((await ask(api.ci, 'GET', '/networks')).status, 200)
  t.same(atEngines(api), [])
})

t.test('case 2: build sessions and gRPC are refused', async (t) => {
  await refuses(t, ['POST /session', 'POST /grpc', 'POST /moby.buildkit.v1.Control/Solve'])
  const api = await withUser(t)
  t.same(statuses(await speak(api.ci, 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', { keepOpen: true })), [400])
  t.same(atEngines(api), [])
})

t.test('case 3: builds are refused', (t) => refuses(t, ['POST /build?networkmode=host&cgroupparent=/&remote=a']))

t.test('case 5: no spelling of a path gets around its action', (t) =>
  refuses(t, [
    'GET /v1.41/plugins',
    'GET /v1.41/v1.41/containers/json',
    'GET /%70lugins',
    'GET //containers/json',
    'GET /containers/json/',
    'GET /containers/json/../../plugins',
    'GET /_ping/../plugins',
    'GET /containers/shop_web/logs/../archive',
    'GET /containers/shop_web/%61rchive',
    'GET /containers/shop_web/logs%2F..%2Fexport',
    'GET http://docker/containers/json',
    'PUT /containers/shop_web/logs',
  ]),
)

t.test('case 6: reads that hand out files are refused, also for an own task', (t) =>
  refuses(t, [
    ...['archive?path=/', 'export', 'top', 'changes'].map((end) => `GET /containers/shop_web/${end}`),
    'GET /images/get?names=busybox',
  ]),
)

t.test('cases 10 and 13: plain containers are neither created nor started, whatever the body', (t) =>
  refuses(
    t,
    [
      'POST /v1.23/containers/shop_web/start',
      'POST /containers/shop_web/start',
      'POST /containers/create',
      'POST /containers/shop_web/update',
    ],
    'Content-Type: application/json\r\n',
    '{"Privileged":true,"Binds":["/:/host"]}',
  ),
)

t.test('case 41: other ways to the data are refused', (t) =>
  refuses(t, [
    'GET /swarmd/volumes/blog_data/archive',
    'PUT /swarmd/volumes/blog_data/archive',
    'GET /swarmd/node-volumes/shop_data/archive',
    'GET /swarmd/backup',
    'GET /swarmd/snapshots',
    'GET /swarmd/snapshots/7',
    'GET /swarmd/snapshots/7/backup',
    'GET /swarmd/support-bundle',
    'POST /swarmd/nodes/worker/stream',
    'GET /system/df',
    'GET /volumes/worker/blog_data',
    'GET /forwarded/services',
  ]),
)

t.test('case 41: why, plans and the view of all nodes show nothing of another stack', async (t) => {
  const api = await withUser(t)
  const socket = await api.leader.socketOf('ci', { clusterView: true })
  t.equal((await ask(socket, 'GET', '/swarmd/why?of=blog_web')).status, 404)
  t.notMatch((await ask(socket, 'POST', '/swarmd/stacks/blog/plan', { body: {} })).text, /blog_web/)
  for (const path of ['/containers/json?all=1', '/info'])
    t.notMatch((await ask(socket, 'GET', path)).text, /blog/, path)
  t.same(api.worker.received, [])
})

t.test('case 8: events of the engines and of other stacks do not arrive', async (t) => {
  const api = await withUser(t)
  for (const headers of [{}, { 'X-Swarmd-View': 'cluster' }]) {
    const events = await open(api.ci, '/events', headers)
    for (const stack of ['blog', 'shop']) {
      const object = api.leader.cluster.store.byName('service', `${stack}_web`)!
      const spec = { ...object.spec, Mode: { Replicated: { Replicas: object.meta.version } } }
      api.leader.cluster.apply([{ kind: 'update', object: { ...object, spec }, expectedVersion: object.meta.version }])
    }
    t.notMatch(await events.until(/shop_web/), /blog/)
    events.close()
  }
  t.same(atEngines(api), [])
})

t.test('case 9: the leader checks a forwarded request by its caller, whatever the client claims', async (t) => {
  const { leader, follower } = await withUser(t, VIEWER)
  const behind = await ApiCluster.inSwarm()
  setUser(behind, 'ci', ADMIN)
  follower.cluster.become({ nodeId: 'follower', isLeader: false, view: behind.store })
  const socket = await follower.socketOf('ci')
  for (const [through, headers] of [
    [socket, {}],
    [socket, FORGED],
    [follower.socket, AS_CI],
  ] as const) {
    t.match(await ask(through, 'DELETE', '/services/shop_web', { headers }), {
      status: 403,
      message: /^user "ci" has the role viewer/,
    })
  }
  t.ok(leader.cluster.store.byName('service', 'shop_web'))
})

t.test('the leader refuses a caller that it cannot read, and a nameless one', async (t) => {
  const { follower } = await withUser(t)
  const control = follower.cluster.leaderSocket
  const status = async (headers: Record<string, string>) =>
    (await ask(control, 'GET', '/forwarded/swarm/unlockkey', { headers })).status
  t.equal(await status({}), 403)
  t.equal(await status(FORGED), 200, 'the control port believes a manager')
  t.equal(await status(AS_CI), 403, 'the header of --as names no caller')
  for (const header of ['', '{}', '{"identity":{"kind":"robot","name":"a"},"from":"","node":""}']) {
    t.equal(await status({ 'x-swarmd-caller': header }), 403, header)
  }
})

t.test('a tunnel tells the node who calls; neither a forged caller nor a real one reaches the engine', async (t) => {
  const { leader, worker } = await serveAuthorizer(t)
  const forged = `X-Swarmd-Caller: ${FORGED['x-swarmd-caller']}\r\n`
  for (const way of ['', UPGRADE]) {
    for (const view of ['', 'X-Swarmd-View: cluster\r\n']) {
      await speak(leader.socket, head('POST /containers/shop_web/attach', `${way}${view}${forged}`))
    }
  }
  await ask(leader.socket, 'GET', '/containers/shop_web/export', { headers: { ...FORGED, 'X-Swarmd-View': 'cluster' } })
  await ask(leader.socket, 'GET', '/containers/shop_web/export', { headers: FORGED })
  const received = [...leader.received, ...worker.received]
  t.equal(received.length, 6)
  t.notMatch(JSON.stringify(received), /swarmd/)
  await worker.server.close()
  const lines = readFileSync(worker.auditFile, 'utf8').trim().split('\n')
  t.same(
    lines.map((line) => line.includes(leader.socket) && !line.includes('forged')),
    [true, true, true],
    'the node’s log has the caller',
  )
  const smuggled = head('POST /containers/shop_web/attach', `Accept: a\n${forged}`)
  t.same(statuses(await speak(leader.socket, smuggled)), [400], 'an engine ends a line at a bare LF')
})

t.test('each request on a connection is checked, also a pipelined one', async (t) => {
  const api = await withUser(t)
  const requests = [
    head('GET /services'),
    head('GET /plugins'),
    head('GET /_ping'),
    head('POST /containers/a/attach'),
    head('GET /plugins', 'Connection: close\r\n'),
  ]
  t.same(statuses(await speak(api.ci, requests.join(''), { keepOpen: true })), [200, 403, 200, 403, 403])
  t.same(atEngines(api), [])
  const mixed = [head('GET /plugins', 'X-Swarmd-As: ci\r\n'), head('GET /plugins', 'Connection: close\r\n')]
  t.same(
    statuses(await speak(api.leader.socket, mixed.join(''), { keepOpen: true })),
    [403, 200],
    '--as holds for one request',
  )
})

t.test('a connection that the engine does not take over is no pipe to the engine', async (t) => {
  const heard: Promise<string>[] = []
  // This engine refuses everything, and ignores `Connection: close`.
  const engine = createServer((socket) => {
    let text = ''
    socket.on('data', (chunk) => (text += String(chunk)))
    socket.once('data', () => socket.write('HTTP/1.1 409 Conflict\r\nContent-Length: 0\r\n\r\n'))
    heard.push(once(socket, 'close').then(() => text))
  })
  const api = await serveApi(t, { enginePath: await listen(t, engine) })
  for (const way of ['', UPGRADE]) {
    const client = connect(api.socket)
    client.write(`${head('POST /exec/a/start', way, '{}')}${head('GET /pipelined')}`)
    t.match(String(await once(client, 'data')), /^HTTP\/1\.1 409/)
    await once(client.end(head('GET /later')), 'close')
  }
  const starts = (await Promise.all(heard)).filter((text) => text.includes('/start'))
  t.match(starts, [/Connection: close\r\n\r\n\{\}$/, /Connection: Upgrade, close\r\n\r\n\{\}$/])
})

t.test('--as gives an admin the rights of a user, and nobody more than he has', async (t) => {
  const { leader, worker, ci } = await withUser(t)
  setUser(leader.cluster, 'boss', ADMIN)
  const listed = await swarmctlAt(leader.socket, ['--as', 'ci', 'service', 'ls', '--format', '{{.Name}}'])
  t.match(listed, { code: 0, stdout: /^shop_web\n$/ })
  t.match(await swarmctlAt(leader.socket, ['--as', 'ci', 'swarm', 'unlock-key']), {
    code: 1,
    stderr: /user "ci" has the role deployer/,
  })
  t.equal((await ask(await leader.socketOf('boss'), 'GET', '/plugins', { headers: AS_CI })).status, 403)
  t.same(
    statuses(await speak(leader.socket, head('POST /containers/a/attach', 'x-swarmd-AS: ci\r\n'))),
    [403],
    'hijacked',
  )
  const refusal = async (socket: string, name: string) =>
    (await swarmctlAt(socket, ['--as', name, 'service', 'rm', 'shop_web'])).stderr
  t.match(await refusal(ci, 'boss'), /only an admin may try/)
  for (const name of ['nobody', '', 'c\ni']) t.match(await refusal(leader.socket, name), /there is no user/, name)
  t.match(await refusal(worker.socket, 'ci'), /only managers know users/)
  t.ok(leader.cluster.store.byName('service', 'shop_web'))
  t.same(leader.received, [])
})

/** Resolves when the response has begun. */
async function stream(
  path: string,
  request: string,
  headers = '',
): Promise<{ socket: Socket; closed: Promise<unknown> }> {
  const socket = connect(path).on('error', () => {})
  const closed = new Promise((resolve) => socket.once('close', resolve))
  socket.write(head(request, headers))
  const [status] = statuses(String(await once(socket, 'data')))
  if (status !== 200 && status !== 101) throw new Error(`${request}: status ${status}`)
  return { socket: socket.resume(), closed }
}

async function execStream(path: string, headers: Record<string, string> = {}) {
  const { json } = await ask(path, 'POST', '/containers/shop_web/exec', { body: { Cmd: ['sh'] }, headers })
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
  return stream(path, `POST /exec/${(json as { Id: string }).Id}/start`, `${UPGRADE}${lines.join('')}`)
}

async function echoes({ socket }: { socket: Socket }): Promise<boolean> {
  socket.write('a')
  return String(await once(socket, 'data')) === 'a'
}

/** No delay passes, so that only the change itself can end a stream. On a busy machine, a list yields with a timer of 0 ms. */
function stoppedClock(): Clock {
  const clock = new SystemClock()
  return Object.assign(Object.create(clock), {
    nowMs: () => clock.nowMs(),
    wallMs: () => clock.wallMs(),
    setTimer: (ms: number, run: () => void) => (ms === 0 ? clock.setTimer(0, run) : { cancel: () => {} }),
  })
}

for (const [change, rights] of Object.entries({
  'a lower role': VIEWER,
  'another stack': { role: 'deployer', stacks: ['blog'] },
  'the removal': undefined,
} as const)) {
  t.test(`case 31: ${change} of a user ends his open streams on every manager`, async (t) => {
    const { leader, follower } = await withUser(t, DEPLOYER, stoppedClock())
    setUser(leader.cluster, 'other', DEPLOYER)
    const reads = [
      '/events',
      '/services/shop_web/logs?follow=1&stdout=1',
      '/containers/shop_web/logs',
      '/containers/shop_web/stats',
    ]
    const streams = []
    for (const node of [leader, follower]) {
      const socket = await node.socketOf('ci')
      streams.push(await execStream(socket), await execStream(node.socket, AS_CI))
      for (const path of reads) {
        streams.push(
          await stream(socket, `GET ${path}`),
          await stream(node.socket, `GET ${path}`, 'X-Swarmd-As: ci\r\n'),
        )
      }
    }
    const others = await execStream(await follower.socketOf('other'))
    setUser(leader.cluster, 'ci', rights)
    t.equal((await Promise.all(streams.map(({ closed }) => closed))).length, 20)
    t.ok(await echoes(others), 'another user’s stream stays')
  })
}

t.test('case 31: a service that moves to another stack takes the streams of its tasks along', async (t) => {
  const { leader, ci } = await withUser(t, DEPLOYER, stoppedClock())
  const streams = [
    await execStream(ci),
    await stream(ci, 'GET /containers/shop_web/logs'),
    await stream(ci, 'GET /containers/shop_web/stats'),
  ]
  const service = leader.cluster.store.byName('service', 'shop_web')!
  const object = { ...service, spec: { ...service.spec, Labels: { [STACK_LABEL]: 'blog' } } }
  leader.cluster.apply([{ kind: 'update', object, expectedVersion: service.meta.version }])
  await t.resolves(Promise.all(streams.map(({ closed }) => closed)))
})

t.test('case 31: a new right leaves an exec open, and applies to the next request of an open connection', async (t) => {
  const { leader, ci } = await withUser(t, DEPLOYER, stoppedClock())
  const [exec, events, idle] = [await execStream(ci), await stream(ci, 'GET /events'), await stream(ci, 'GET /_ping')]
  setUser(leader.cluster, 'ci', { role: 'deployer', stacks: ['shop', 'blog'] })
  await events.closed
  t.ok(await echoes(exec))
  idle.socket.write(head('GET /services/blog_web'))
  t.same(statuses(String(await once(idle.socket, 'data'))), [200])
})

t.test('case 31: an admin who is demoted loses the engine, and a request whose body he has held back', async (t) => {
  const { leader, ci } = await withUser(t, ADMIN, stoppedClock())
  const attached = await stream(ci, 'POST /containers/a/attach', UPGRADE)
  const slow = connect(ci)
  slow.write(head('DELETE /services/blog_web', 'Expect: 100-continue\r\n', '{}').slice(0, -2))
  await once(slow, 'data')
  await ask(ci, 'GET', '/services')
  setUser(leader.cluster, 'ci', VIEWER)
  await attached.closed
  slow.write('{}')
  t.same(statuses(String(await once(slow, 'data'))), [403])
  t.ok(leader.cluster.store.byName('service', 'blog_web'))
})

t.test('case 31: a manager that is cut off serves admins, and no restricted user', async (t) => {
  const real = new SystemClock()
  const cut = new AbortController()
  // Only the authorizer's waits pass, and only after the cut. On a busy machine, any other short timer would end a healthy request.
  const fast: Clock = Object.assign(stoppedClock(), {
    setTimer: (ms: number, run: () => void) => {
      if (ms === 0) return real.setTimer(0, run)
      let timer: Timer | undefined
      const start = (): void => {
        timer = real.setTimer(ms / 100, run)
      }
      if (ms <= CURRENT_MS && cut.signal.aborted) start()
      else if (ms <= CURRENT_MS) cut.signal.addEventListener('abort', start)
      return {
        cancel: () => {
          cut.signal.removeEventListener('abort', start)
          timer?.cancel()
        },
      }
    },
  })
  const { leader, follower } = await withUser(t, DEPLOYER, fast)
  setUser(leader.cluster, 'boss', ADMIN)
  const [ci, boss] = [await follower.socketOf('ci'), await follower.socketOf('boss')]
  const [exec, attached] = [await execStream(ci), await stream(boss, 'POST /containers/a/attach', UPGRADE)]
  follower.cluster.readIndex = () => Promise.reject(noLeader())
  cut.abort()
  await exec.closed
  t.match(await ask(ci, 'GET', '/containers/json'), { status: 503, message: /cannot confirm your rights/ })
  t.equal((await ask(ci, 'GET', '/_ping')).status, 200)
  t.equal((await ask(boss, 'GET', '/swarmd/snapshots')).status, 200)
  t.ok(await echoes(attached))
})
