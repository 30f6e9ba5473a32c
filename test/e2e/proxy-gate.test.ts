// Tasks whose certificate the real HAProxy cannot verify alone: one that is trusted without its CA, and one with an IP address.

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { Agent, type IncomingMessage, request, type ServerResponse } from 'node:http'
import { connect, createServer as createH2cServer } from 'node:http2'
import { createServer } from 'node:https'
import { createServer as createListener } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { WebSocket, WebSocketServer } from 'ws'
import type { Labels } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { newWebRoot } from '../../src/manager/http/web-certificates.ts'
import { transportOf } from '../../src/worker/haproxy/transports.ts'
import { labelSites, WEB_ROOT } from '../support/label-sites.ts'
import { own } from '../support/own-labels.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { ask, realProxy } from '../support/real-proxy.ts'
import { DAY_MS, type Identity, issue, SECURE_PORT, secureTask, trusting } from './support/secure-tasks.ts'

enterOwnNetwork()
t.setTimeout(120_000)
const { tasks, serve, load, log, reloads, workers, pid, exited } = await realProxy(t)
const OTHER_ROOT = newWebRoot('other', { nowMs: Date.now(), random: new SeededRandom(2) })
const NAMES = { dnsNames: ['nas.test'], addresses: [[10, 0, 0, 9]] }
const NAS = issue(NAMES)
const WILD = issue({ dnsNames: ['*.Wild.test'], notAfterMs: Date.UTC(2060, 0) })
const EXPIRED = issue({ ...NAMES, notAfterMs: Date.now() - DAY_MS })
const EARLY = issue({ ...NAMES, notBeforeMs: Date.now() + DAY_MS })
const objects = [
  trusting('leaves', NAS.cert, WILD.cert, EXPIRED.cert, EARLY.cert),
  trusting('root', WEB_ROOT.certPem),
  trusting('mixed', NAS.cert, OTHER_ROOT.certPem),
]
const LEAVES = { 'tls-ca': 'leaves', 'tls-name': 'nas.test' }
const ADDRESS = { 'tls-ca': 'root', 'tls-name': '10.0.0.9' }
const MIXED = { ...LEAVES, 'tls-ca': 'mixed' }

function secure(host: string, options: Labels): Labels {
  return own(`http://${host}:${SECURE_PORT}`, { protocol: 'https', ...options })
}

const NAMED = '-addext subjectAltName=DNS:nas.test -addext basicConstraints=CA:false'

/** A certificate of a kind that our own code does not issue. Its files stay in the test's own /run. */
function made(name: string, options: string): Identity {
  const line = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name} -keyout ${name}.key ${options}`
  execFileSync('openssl', [...line.split(' '), '-out', `${name}.pem`], { cwd: '/run', stdio: 'pipe' })
  return { cert: readFileSync(`/run/${name}.pem`, 'utf8'), key: readFileSync(`/run/${name}.key`, 'utf8') }
}

async function until(fact: () => unknown): Promise<void> {
  while (!fact()) await sleep(20)
}

t.test('CAs and one self-signed certificate need no gate', async (t) => {
  const isGated = (name: string, ...pems: readonly string[]): boolean => {
    const roots = pems.map((pem) => pem.replace(/-----.*-----|\s/g, ''))
    return transportOf({ tls: { name, roots, verifies: true } }).gate !== undefined
  }
  t.notOk(isGated('nas.test', WEB_ROOT.certPem))
  t.notOk(isGated('nas.test', WEB_ROOT.certPem, OTHER_ROOT.certPem))
  t.notOk(isGated('nas.test', made('self', NAMED).cert))
  t.notOk(transportOf({ tls: { name: '10.0.0.9', verifies: false } }).gate)
  t.ok(isGated('nas.test', NAS.cert, OTHER_ROOT.certPem))
  t.ok(isGated('fd00::9', WEB_ROOT.certPem))
})

t.test('a right certificate is accepted, and a task with a wrong one gets no byte', async (t) => {
  // The last column is the server name that an accepted task sees.
  const cases = [
    ['its own certificate', NAS, LEAVES, 'nas.test'],
    ['its own, by address', NAS, { ...LEAVES, 'tls-name': '10.0.0.9' }, '-'],
    ['its own, by wildcard', WILD, { ...LEAVES, 'tls-name': 'a.wild.test' }, 'a.wild.test'],
    ['an address', NAS, ADDRESS, '-'],
    ['its own, beside a CA', NAS, MIXED, 'nas.test'],
    ['one of that CA', issue({ ...NAMES, root: OTHER_ROOT }), MIXED, 'nas.test'],
    ['another of its CA', issue(NAMES), LEAVES],
    ['another of its CA, beside a CA', issue(NAMES), MIXED],
    ['its own, for another name', NAS, { ...LEAVES, 'tls-name': 'other.test' }],
    ['its own, two levels below a wildcard', WILD, { ...LEAVES, 'tls-name': 'a.b.wild.test' }],
    ['its own, expired', EXPIRED, LEAVES],
    ['its own, not yet valid', EARLY, LEAVES],
    ['another address', NAS, { ...ADDRESS, 'tls-name': '10.0.0.8' }],
    ['an address as a name', issue({ dnsNames: ['10.0.0.9'] }), ADDRESS],
    ['no names', issue({}), ADDRESS],
    ['an address, of another CA', issue({ ...NAMES, root: OTHER_ROOT }), ADDRESS],
    ['an address, of no public CA', NAS, { 'tls-name': '10.0.0.9' }],
  ] as const
  await serve(Object.fromEntries(cases.map(([, , labels], at) => [`s${at}`, secure(`s${at}.test`, labels)])), {
    objects,
  })
  for (const [at, [title, identity, , name]] of cases.entries()) {
    const { seen, sockets } = await secureTask(t, tasks.newAddress(`s${at}`), identity)
    for (const asked of [{ method: 'POST', body: 'secret' }, { body: '' }]) {
      const wanted = name ? { status: 200, headers: { 'x-seen': `1.1 ${name}` }, body: asked.body } : { status: 502 }
      t.has(await ask(`http://s${at}.test`, asked), wanted, title)
    }
    if (name) continue
    await until(() => sockets.size === 0)
    t.equal(seen.bytes, 0, title)
  }
  await until(() => log().some((line) => line.endsWith('or its certificate is invalid for other.test')))
  t.notMatch(log().join('\n'), /ignored for|ALERT/, 'HAProxy has nothing to say against the configuration')
})

t.test('an IPv6 address counts in any spelling', async (t) => {
  await secureTask(t, tasks.newAddress('six'), issue({ addresses: [[0xfd, ...Array<number>(14).fill(0), 9]] }))
  const { sites } = labelSites({ six: secure('six.test', ADDRESS) }, { objects })
  for (const [name, status] of [
    ['FD00:0::9', 200],
    ['fd00::8', 502],
  ] as const) {
    await load(JSON.parse(JSON.stringify(sites).replace('10.0.0.9', name)) as typeof sites)
    t.has(await ask('http://six.test'), { status }, name)
  }
})

t.test('visitors share a connection, but no route with another name uses it, and it ends when idle', async (t) => {
  const address = tasks.newAddress('shared')
  const { seen, sockets } = await secureTask(t, address, NAS)
  tasks.addresses.set('wrong', [address])
  const wrong = secure('wrong.test', { ...LEAVES, 'tls-name': 'other.test' })
  await serve({ shared: secure('shared.test', LEAVES), wrong }, { objects })
  for (let count = 0; count < 30; count++) await ask('http://shared.test')
  t.ok(seen.handshakes < 30, `${seen.handshakes} handshakes`)
  t.has(await ask('http://wrong.test'), { status: 502 })
  await until(() => sockets.size === 0)
  t.notOk(
    log().some((line) => line.includes(`${address},`) && line.endsWith('nas.test')),
    'a right certificate causes no warning',
  )
})

t.test('a large body and a stream pass in both directions', async (t) => {
  await secureTask(t, tasks.newAddress('stream'), NAS)
  // With a limit, the body also passes the relay.
  for (const options of [LEAVES, { ...LEAVES, 'max-body': '100MB' }]) {
    await serve({ stream: secure('stream.test', options) }, { objects })
    const upload = request({ host: '127.0.0.1', method: 'POST', agent: false, headers: { host: 'stream.test' } })
    upload.write('first')
    const [answer] = (await once(upload, 'response')) as [IncomingMessage]
    t.equal(String((await once(answer, 'data'))[0]), 'first')
    const body = '0123456789'.repeat(1_000_000)
    upload.end(body)
    t.ok((await text(answer)) === body)
  }
})

t.test('gRPC reaches the task over HTTP/2, and gets its trailers', async (t) => {
  await secureTask(t, tasks.newAddress('grpc'), NAS)
  await serve({ grpc: own(`grpc.test:${SECURE_PORT}`, { protocol: 'https', ...ADDRESS }) }, { objects })
  const session = connect('https://127.0.0.1', { ca: WEB_ROOT.certPem, servername: 'grpc.test' })
  t.teardown(() => session.destroy())
  const call = session.request({
    ':method': 'POST',
    ':authority': 'grpc.test',
    'content-type': 'application/grpc+proto',
    te: 'trailers',
  })
  const [answered, ended] = [once(call, 'response'), once(call, 'trailers')]
  call.write('ping')
  t.equal(String((await once(call, 'data'))[0]), 'ping')
  call.end()
  t.has((await answered)[0], { 'x-seen': '2.0 -' })
  t.has((await ended)[0], { 'grpc-status': '0' })
})

t.test('a WebSocket outlives a reload, and the old process ends with it', async (t) => {
  const server = createServer(NAS)
  new WebSocketServer({ server }).on('connection', (socket) => socket.on('message', (data) => socket.send(data)))
  await once(server.listen(SECURE_PORT, tasks.newAddress('chat')), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const chat = secure('chat.test', LEAVES)
  await serve({ chat }, { objects })
  const socket = new WebSocket('ws://127.0.0.1', { headers: { host: 'chat.test' } })
  await once(socket, 'open')
  const before = reloads()
  await serve({ chat, other: own('http://other.test', { 'proxy-protocol': 'v2' }) }, { objects })
  t.equal(reloads(), before + 1)
  socket.send('hello')
  t.equal(String((await once(socket, 'message'))[0]), 'hello')
  socket.close()
  await until(() => workers().length === 1)
})

t.test('the line of the PROXY protocol comes before the handshake', async (t) => {
  const address = tasks.newAddress('named')
  const { seen } = await secureTask(t, address, NAS, true)
  await serve({ named: secure('named.test', { ...LEAVES, 'proxy-protocol': 'v1' }) }, { objects })
  for (const from of ['127.0.0.7', '127.0.0.8']) {
    t.has(await ask('http://named.test', { from }), { status: 200 })
    t.match(seen.proxyLines.at(-1), `PROXY TCP4 ${from} `)
  }
})

t.test('no request fails for a task that has crashed, and none with a body is sent twice', async (t) => {
  // So many that a request would run out of time if each took seconds to refuse.
  for (let count = 0; count < 4; count++) tasks.newAddress('pair')
  const { server } = await secureTask(t, tasks.newAddress('pair'), NAS)
  await serve({ pair: secure('pair.test', LEAVES) }, { objects })
  for (let count = 0; count < 12; count++)
    for (const asked of [{}, { method: 'POST', body: 'x' }])
      t.has(await ask('http://pair.test', asked), { status: 200 })
  let count = 0
  server.removeAllListeners('request').on('request', ({ socket }) => {
    count++
    socket.destroy()
  })
  t.has(await ask('http://pair.test', { method: 'POST', body: 'x' }), { status: 502 })
  t.equal(count, 1)
})

t.test('a certificate in tls-ca counts whatever stands beside it, and a CA may have names', async (t) => {
  const root = made('root', '-days 2')
  const middle = made('middle', '-CA root.pem -CAkey root.key -addext subjectAltName=DNS:ca.test')
  const weak = { ...made('weak', `-CA root.pem -CAkey root.key -sha1 ${NAMED}`), ciphers: 'DEFAULT@SECLEVEL=0' }
  const twins = [made('twin', NAMED), made('twin', NAMED)] as const
  const cases = [
    ['a CA with a name', made('leaf', `-CA middle.pem -CAkey middle.key ${NAMED}`), [middle]],
    ['SHA-1, beside its CA', weak, [weak, root]],
    ['the first of one subject', twins[0], twins],
    ['the second of one subject', twins[1], twins],
  ] as const
  await serve(
    Object.fromEntries(cases.map((_, at) => [`c${at}`, secure(`c${at}.test`, { ...LEAVES, 'tls-ca': `c${at}` })])),
    { objects: cases.map(([, , trusted], at) => trusting(`c${at}`, ...trusted.map(({ cert }) => cert))) },
  )
  for (const [at, [title, identity]] of cases.entries()) {
    await secureTask(t, tasks.newAddress(`c${at}`), identity)
    t.has(await ask(`http://c${at}.test`), { status: 200 }, title)
  }
})

t.test('requests that arrive together do not hang on a connection that begins with a PROXY header', async (t) => {
  const direct = { ...LEAVES, 'tls-ca': 'root' }
  const cases = [
    ['retried', { protocol: 'https', ...LEAVES }, {}],
    ['retried-direct', { protocol: 'https', ...direct }, {}],
    ['calls', { protocol: 'https', ...LEAVES }, { 'content-type': 'application/grpc' }],
    ['clear', { protocol: 'h2c' }, {}],
    ['told', { protocol: 'h2c', 'proxy-protocol': 'v1' }, {}],
  ] as const
  for (const name of ['retried', 'retried-direct', 'clear']) tasks.newAddress(name)
  for (const name of ['retried', 'retried-direct', 'calls']) await secureTask(t, tasks.newAddress(name), NAS)
  const h2c = createH2cServer((_, response) => response.end())
  await once(h2c.listen(SECURE_PORT, tasks.newAddress('clear')), 'listening')
  t.teardown(() => void h2c.close())
  const told = createListener((socket) =>
    socket.once('data', (chunk: Buffer) => {
      socket.pause().unshift(chunk.subarray(chunk.indexOf('\r\n') + 2))
      h2c.emit('connection', socket)
    }),
  )
  await once(told.listen(SECURE_PORT, tasks.newAddress('told')), 'listening')
  t.teardown(() => void told.close())
  const services = cases.map(([name, options]) => [name, own(`${name}.test:${SECURE_PORT}`, options)] as const)
  await serve(Object.fromEntries(services), { objects })
  for (const [name, , headers] of cases) {
    const session = connect('https://127.0.0.1', { ca: WEB_ROOT.certPem, servername: `${name}.test` })
    // Waiting for the name server would spread the requests out.
    await once(session.request({ ':authority': `${name}.test`, ...headers }).resume(), 'end')
    await sleep(800)
    const statuses = Array.from({ length: 30 }, async () => {
      const call = session.request({ ':authority': `${name}.test`, ...headers }).resume()
      const answered = once(call, 'response', { signal: AbortSignal.timeout(8000) })
      return answered.then(
        ([answer]) => (answer as Record<string, unknown>)[':status'],
        () => 'no answer',
      )
    })
    t.same([...new Set(await Promise.all(statuses))], [200], name)
    session.destroy()
  }
})

t.test('a handshake may take longer than a plain connection', async (t) => {
  const server = createServer(NAS, (_, response) => response.end())
  const listener = createListener({ pauseOnConnect: true }, (socket) => {
    socket.on('error', () => {})
    setTimeout(() => server.emit('connection', socket), 2300)
  })
  const address = tasks.newAddress('slow')
  tasks.addresses.set('direct', [address])
  await once(listener.listen(SECURE_PORT, address), 'listening')
  t.teardown(() => void listener.close())
  const direct = secure('direct.test', { ...LEAVES, 'tls-ca': 'root' })
  await serve({ slow: secure('slow.test', LEAVES), direct }, { objects })
  t.has(await Promise.all([ask('http://slow.test'), ask('http://direct.test')]), [{ status: 200 }, { status: 200 }])
})

t.test('an upload without a length gets 413 past `max-body`, also if the task speaks HTTPS', async (t) => {
  for (const ca of ['leaves', 'root']) {
    const { server } = await secureTask(t, tasks.newAddress(`limited-${ca}`), NAS)
    server.removeAllListeners('request').on('request', (asked) => asked.resume())
    const labels = secure('limited.test', { ...LEAVES, 'tls-ca': ca, 'max-body': '1m' })
    await serve({ [`limited-${ca}`]: labels }, { objects })
    const upload = request({ host: '127.0.0.1', method: 'PUT', headers: { host: 'limited.test' }, agent: false })
    upload.on('error', () => {}).write('first')
    await once(server, 'request')
    upload.write(Buffer.alloc(3_000_000))
    const [answer] = (await once(upload, 'response')) as [IncomingMessage]
    upload.destroy()
    t.equal(answer.statusCode, 413, ca)
  }
})

// This one ends the proxy.
t.test('after the stop signal, open connections still have the gate and the relay', async (t) => {
  const waiting: ServerResponse[] = []
  await tasks.start('auth', (_, response) => void waiting.push(response))
  tasks.newAddress('last')
  await secureTask(t, tasks.newAddress('last'), NAS)
  const last = secure('last.test', { ...LEAVES, 'forward-auth': 'http://auth:8080/' })
  await serve({ last, auth: own('http://auth.test') }, { objects })
  const agent = new Agent({ keepAlive: true })
  const askOnKept = async (host: string): Promise<number | undefined> => {
    const sent = request({ host: '127.0.0.1', method: 'POST', agent, headers: { host } }).end('x')
    const [answer] = (await once(sent, 'response')) as [IncomingMessage]
    await text(answer)
    return answer.statusCode
  }
  await askOnKept('none.test')
  const early = ask('http://last.test')
  await until(() => waiting.length === 1)
  process.kill(pid, 'SIGUSR1')
  while (await ask('http://none.test').catch(() => false)) await sleep(10)
  const late = askOnKept('last.test')
  while (waiting.length < 2 && !(await Promise.race([late, sleep(10)])));
  for (const response of waiting) response.end()
  t.has(await early, { status: 200 })
  t.equal(await late, 200)
  t.equal(await exited, 0)
})
