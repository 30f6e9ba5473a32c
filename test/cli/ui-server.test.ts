// The server of `swarmctl ui`, in this process: whom it answers, what it lets through, and what it does when the daemon fails.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type IncomingMessage, type RequestListener, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import { readDockerConfig } from '../../src/cli/docker/docker-config.ts'
import { globalFlags } from '../../src/cli/line/flags.ts'
import { parse } from '../../src/cli/line/parse.ts'
import { ActionRunner } from '../../src/cli/ui/action-runner.ts'
import { Connection } from '../../src/cli/ui/connection.ts'
import { PageServer, pageFiles } from '../../src/cli/ui/page-server.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { type Clock, SystemClock } from '../../src/lib/time/clock.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { openStream, streamResult } from '../support/page-stream.ts'
import { serveRoles } from '../support/served-roles.ts'
import { soakTest } from '../support/soak.ts'

type Headers = Readonly<Record<string, string>>

const roles = await serveRoles(t)
const folder = mkdtempSync(join(tmpdir(), 'swarmctl-ui-test-'))
t.teardown(() => rmSync(folder, { recursive: true }))

function connect(words: readonly string[], clock: Clock = new SystemClock({ unref: true })): Connection {
  const { flags: globals } = parse(words, globalFlags, {})
  return new Connection({ globals, environment: {}, config: readDockerConfig(folder, () => {}), clock })
}

async function serve(t: Test, socket = roles.socketOf('admin'), clock: Clock = new SystemClock({ unref: true })) {
  const server = new PageServer({
    connection: connect(['-H', `unix://${socket}`], clock),
    actions: new ActionRunner({ program: ['true'], environment: { HOME: '/home/ann', PASSWORD: 'x' }, folder }),
    files: pageFiles({ 'index.html': '<p>page', 'page.js': '1' }),
    clock,
    random: new SystemRandom(),
  })
  const { address, entrance } = await server.listen(0)
  t.teardown(() => server.close())
  const { port, pathname: root } = new URL(address)
  /** Sends the path as it is written, which `fetch` would not do. */
  const get = async (path: string, headers: Headers = {}, method = 'GET') => {
    const sent = request({ host: '127.0.0.1', port, path, method, headers, agent: false }).end()
    sent.on('upgrade', (answer, socket) => sent.emit('response', answer, socket.destroy()))
    const [answer] = (await once(sent, 'response')) as [IncomingMessage]
    return {
      status: answer.statusCode,
      headers: answer.headers,
      body: answer.statusCode === 101 ? '' : await text(answer),
    }
  }
  const upgrade = (token: string, headers: Headers = {}) =>
    get('/socket', {
      Connection: 'Upgrade',
      Upgrade: 'websocket',
      'Sec-WebSocket-Version': '13',
      'Sec-WebSocket-Key': Buffer.alloc(16).toString('base64'),
      'Sec-WebSocket-Protocol': `swarmctl-page, ${token}`,
      ...headers,
    })
  return { address, entrance, port, root, token: root.slice(1, -1), get, upgrade }
}

/** A daemon that misbehaves as `answer` says. */
async function daemon(t: Test, path: string, answer: RequestListener): Promise<() => Promise<unknown>> {
  const server = createServer((asked, response) => (asked.url === '/_ping' ? response.end() : answer(asked, response)))
  await once(server.listen(path), 'listening')
  const stop = (): Promise<unknown> => new Promise((resolve) => server.close(resolve).closeAllConnections())
  t.teardown(stop)
  return stop
}

const TARGETS = ['', 'page.js', 'session', 'api/swarmd/overview']

t.test('no request works without the token', async (t) => {
  const { get, upgrade, root, token } = await serve(t)
  t.match(token, /^[0-9a-f]{48}$/)
  t.not(token, (await serve(t)).token)
  for (const target of TARGETS) t.equal((await get(`${root}${target}`)).status, 200, target)
  t.match(await upgrade(token), { status: 101, headers: { 'sec-websocket-protocol': /^swarmctl-page$/ } })
  for (const wrong of ['', token.slice(0, -1), `${token}0`, `x${token.slice(1)}`]) {
    for (const path of TARGETS.flatMap((target) => [`/${wrong}/${target}`, `/${target}`])) {
      const { status, body } = await get(path)
      t.same([status, body.includes(token)], [403, false], path)
    }
    t.equal((await upgrade(wrong)).status, 403)
  }
  t.match(await get(`/${token}`), { status: 308, headers: { location: root } })
})

t.test('no request works from another origin or under another host name', async (t) => {
  const { get, upgrade, root, token, port } = await serve(t)
  const statuses = async (headers: Headers) =>
    (await Promise.all([...TARGETS.map((target) => get(`${root}${target}`, headers)), upgrade(token, headers)])).map(
      ({ status }) => status,
    )
  const foreign: readonly Headers[] = [
    { Origin: 'http://other.example' },
    { Origin: 'null' },
    { Origin: 'http://127.0.0.1:1' },
    { Origin: `https://127.0.0.1:${port}` },
    { 'Sec-Fetch-Site': 'cross-site', 'Sec-Fetch-Mode': 'navigate' },
    { 'Sec-Fetch-Site': 'same-site' },
    { Host: `other.example:${port}`, Origin: `http://other.example:${port}`, 'Sec-Fetch-Site': 'same-origin' },
    { Host: 'localhost.other.example' },
    { Host: 'other.localhost' },
  ]
  for (const headers of foreign) t.same(await statuses(headers), [403, 403, 403, 403, 403], JSON.stringify(headers))
  const tunnel = { Host: 'localhost:9000', Origin: 'http://localhost:9000', 'Sec-Fetch-Site': 'same-origin' }
  t.same(await statuses(tunnel), [200, 200, 200, 200, 101])
})

t.test('the entrance for the browser works once', async (t) => {
  const { get, entrance, root } = await serve(t)
  const { pathname } = new URL(entrance)
  t.equal((await get(pathname, { Host: 'other.example' })).status, 403)
  t.match(await get(pathname, { 'Sec-Fetch-Site': 'cross-site' }), { status: 200, body: `url=${root}"` })
  t.equal((await get(pathname)).status, 403)
})

t.test('every answer forbids foreign scripts, frames, caches and referrers', async (t) => {
  const { get, root } = await serve(t)
  for (const path of ['/', `${root}nothing`, ...TARGETS.map((target) => `${root}${target}`)]) {
    t.match((await get(path)).headers, {
      'content-security-policy': /^default-src 'none'; script-src 'self';.* frame-ancestors 'none'$/,
      'cache-control': 'no-store',
      'referrer-policy': 'no-referrer',
      'x-content-type-options': 'nosniff',
    })
  }
})

t.test('the page reads only what it shows, with GET', async (t) => {
  const { get, root, address } = await serve(t)
  t.match(await get(`${root}api/services/shop_web`), { status: 200, body: /"Name":"shop_web"/ })
  t.match(await get(`${root}api/services/none`), { status: 404, body: '{"message":"service none not found"}' })
  t.match(await get(`${root}api/tasks?filters=${encodeURIComponent('{"id":["none"]}')}`), { body: /^\[\]/ })
  for (const method of ['POST', 'DELETE']) t.equal((await get(`${root}api/services/shop_web`, {}, method)).status, 405)
  const closed = [
    ...[
      'swarm',
      'swarm/unlockkey',
      'info',
      'secrets',
      'configs',
      'swarmd/backup',
      'swarmd/support-bundle',
      'swarmd/users',
    ],
    ...['swarmd/volumes/x/archive', 'v1.41/swarm', 'services/', 'services/..', 'services/../swarm', 'services/%2e%2e'],
    ...[
      'services/..%2fswarm',
      'services/..%252fswarm',
      'services/..%5cswarm',
      'services/x%3f/logs',
      'services/%',
      'tasks/%0a',
    ],
  ]
  for (const path of closed) {
    t.equal((await get(`${root}api/${path}`)).status, 403, path)
    t.match(await streamResult(address, { kind: 'get', path }), { exitCode: 1, error: /may not read/, output: /^$/ })
  }
})

t.test('the page has the rights of the connection', async (t) => {
  const { get, root } = await serve(t, roles.socketOf('viewer'))
  t.equal((await get(`${root}api/services/blog_web`)).status, 404)
  t.equal((await get(`${root}api/services/shop_web/logs?stdout=1`)).status, 403)
})

t.test('an answer of the API is never a page or a script', async (t) => {
  const socket = join(folder, 'html.sock')
  await daemon(t, socket, (_, response) => response.setHeader('Content-Type', 'text/html').end('<script>'))
  const { get, root } = await serve(t, socket)
  t.match(await get(`${root}api/tasks`), { body: '<script>', headers: { 'content-type': 'application/octet-stream' } })
})

t.test('the page works again when its daemon has gone and returned', async (t) => {
  const socket = join(folder, 'returns.sock')
  const { get, root, address } = await serve(t, socket)
  t.match(await get(`${root}api/tasks`), { status: 502, body: /"message":".*returns\.sock/ })
  const stop = await daemon(t, socket, (_, response) => response.write('line\n'))
  const stream = await openStream(address, { kind: 'get', path: 'swarmd/overview?follow=1' })
  await stream.until(/line/)
  await stop()
  t.match(await stream.ended, { exitCode: 1, error: /the manager has gone/ })
  await daemon(t, socket, (_, response) => response.end('[]'))
  t.same(await streamResult(address, { kind: 'get', path: 'tasks' }), { exitCode: 0, output: '[]' })
})

t.test('a stream passes on the headers of swarmd, and no others', async (t) => {
  const socket = join(folder, 'headers.sock')
  const headers = { 'X-Swarmd-Grep': '1', 'X-Swarmd-Missing': 'n2%3A%20down', Server: 'swarmd' }
  await daemon(t, socket, (_, response) => response.writeHead(200, headers).write('line\n'))
  const { address } = await serve(t, socket)
  const log = await openStream(address, { kind: 'get', path: 'services/web/logs?follow=1' })
  await log.until(/line/)
  t.strictSame(log.headers, { 'x-swarmd-grep': '1', 'x-swarmd-missing': 'n2%3A%20down' })
})

t.test('the overview of a frozen daemon ends, and a quiet log does not', async (t) => {
  const socket = join(folder, 'frozen.sock')
  const clock = new VirtualClock()
  await daemon(t, socket, (_, response) => response.write('line\n'))
  const { address } = await serve(t, socket, clock)
  const overview = await openStream(address, { kind: 'get', path: 'swarmd/overview?follow=1' })
  const log = await openStream(address, { kind: 'get', path: 'services/web/logs?follow=1' })
  await Promise.all([overview.until(/line/), log.until(/line/)])
  await clock.advance(600_000)
  t.match(await overview.ended, { exitCode: 1, error: 'the manager does not answer any more' })
  log.socket.close()
  t.equal((await log.ended).exitCode, -1)
})

t.test('a page that stops reading stops the daemon, and a closed page ends its request', async (t) => {
  const socket = join(folder, 'flood.sock')
  const chunk = Buffer.alloc(64 * 1024, 'x')
  const all = 1_000 * chunk.length
  let written = 0
  let closed: Promise<unknown> | undefined
  await daemon(t, socket, ({ url }, response) => {
    if (url?.endsWith('/tasks')) return void response.end('[]')
    const flood = (): void => {
      written += chunk.length
      if (written < all) response.write(chunk, (error) => error || flood())
    }
    closed = once(response, 'close')
    flood()
  })
  const { address, get, root } = await serve(t, socket)
  const stream = await openStream(address, { kind: 'get', path: 'services/web/logs' })
  await stream.until(/x/)
  stream.socket.pause()
  // Each request takes the same way as the flood, so it gives the flood its turn.
  for (let before = 0; before !== written; await get(`${root}api/tasks`)) before = written
  t.ok(written < all / 2, `${written} bytes`)
  stream.socket.terminate()
  await t.resolves(closed!)
})

soakTest('streams and messages have limits', async (t) => {
  const { address, upgrade, token } = await serve(t)
  const request = { kind: 'get', path: 'swarmd/overview?follow=1' }
  const large = await openStream(address, 'x'.repeat(LIMITS.pageMessageBytes))
  t.equal((await once(large.socket, 'close'))[0], 1009)
  const full = await serve(t)
  for (let count = 0; count < LIMITS.pageStreams; count++) await openStream(full.address, request)
  t.equal((await full.upgrade(full.token)).status, 429)
  t.equal((await upgrade(token)).status, 101)
})

t.test('a wrong order is refused with its cause', async (t) => {
  const { address } = await serve(t)
  const action = (action: unknown) => ({ kind: 'act', act: action })
  const cases: readonly (readonly [unknown, RegExp])[] = [
    [null, /invalid message/],
    [{ kind: 'post' }, /invalid kind/],
    [action({ kind: 'remove', service: 'web' }), /invalid kind/],
    [action({ kind: 'restart', service: '--image=other' }), /invalid service/],
    [action({ kind: 'start', stack: 'shop', service: 'blog_web' }), /invalid service/],
    [action({ kind: 'start', stack: 'shop', service: 'shop_--wait' }), /invalid service/],
    [action({ kind: 'drain', node: '-h' }), /invalid node/],
    [action({ kind: 'run-job', service: '' }), /invalid service/],
    [action({ kind: 'scale', service: 'web=0', replicas: 1 }), /invalid service/],
    [action({ kind: 'scale', service: 'web', replicas: -1 }), /invalid replicas/],
    [action({ kind: 'scale', service: 'web', replicas: '1' }), /invalid replicas/],
    [action({ kind: 'roll-back-stack', stack: 'shop', release: 1.5 }), /invalid release/],
    [action({ kind: 'plan', stack: 'shop', file: 'x'.repeat(LIMITS.textFileBytes + 1), prune: false }), /invalid file/],
    [{ kind: 'terminal', taskId: 'x', size: { rows: 0, columns: 80 } }, /invalid rows/],
  ]
  for (const [request, error] of cases) t.match(await streamResult(address, request), { exitCode: 1, error })
})

t.test(
  'a Compose file that needs its folder or the environment is refused, with the command that deploys it',
  async (t) => {
    const { address } = await serve(t)
    const plan = (file: string) =>
      streamResult(address, { kind: 'act', act: { kind: 'plan', stack: 'shop', file, prune: false } })
    const web = (keys: string): string => `services:\n  web: { image: web, ${keys} }\n`
    const cases: readonly (readonly [string, string])[] = [
      ['include: [other.yml]', 'compose.yml:1:10: include names another file'],
      [web('env_file: /etc/hostname'), 'env_file names another file'],
      [web('label_file: labels'), 'label_file names another file'],
      [web('extends: { file: other.yml, service: web }'), 'extends.file names another file'],
      [`x-base: &base { env_file: a }\n${web('<<: *base')}`, 'env_file names another file'],
      ['secrets: { key: { file: key.pem } }', 'file names another file'],
      ['configs: { site: { file: /etc/hostname } }', 'file names another file'],
      [web('volumes: ["./data:/data"]'), 'service web mounts a relative path'],
      [web(`volumes: ["\${DATA:-../../..}:/data"]`), 'service web mounts a relative path'],
      [web('security_opt: ["seccomp=profile.json"]'), 'seccomp profile'],
      [web('volumes: ["~/data:/data"]'), 'the variable HOME'],
      [web('environment: [PASSWORD]'), 'the variable PASSWORD'],
      [web(`command: "\${PASSWORD:-none}"`), 'the variable PASSWORD'],
      ['secrets: { key: { environment: PASSWORD } }', 'the variable PASSWORD'],
    ]
    for (const [file, cause] of cases) {
      const { error = '' } = await plan(file)
      t.ok(
        error.includes(cause) && error.endsWith('run: swarmctl stack deploy -c compose.yml shop'),
        `${file}: ${error}`,
      )
    }
    const whole = `${web(`command: "\${MODE:-fast} $$HOME", volumes: ["/srv:/srv"]`)}  copy: { extends: web }\n`
    t.same(await plan(whole), { exitCode: 0, output: '' })
    t.match(await plan(web('ports: 80')), { exitCode: 1, error: /^compose\.yml:2:\d+: / })
  },
)

t.test('commands get the flags that reach the same cluster from any folder', async (t) => {
  const plain = connect([])
  t.same(plain.session.flags, [])
  t.same(plain.fixedFlags, ['-H', 'unix:///run/swarmd/swarmd.sock'])
  const { flags } = connect(['-H', 'unix://s.sock', '--as', 'vera', '--config', 'c']).session
  t.same(flags, ['-H', `unix://${process.cwd()}/s.sock`, '--config', join(process.cwd(), 'c'), '--as', 'vera'])
})
