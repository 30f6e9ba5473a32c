// What clients notice of a reload of the real HAProxy.
// Needs: gtlsclient

import assert from 'node:assert'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { Agent, type IncomingMessage, request, type ServerResponse } from 'node:http'
import { connect } from 'node:http2'
import { createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { WebSocket, WebSocketServer } from 'ws'
import { MAX_RELOADS } from '../../src/worker/haproxy/config.ts'
import { HAPROXY } from '../../src/worker/haproxy/haproxy.ts'
import { type Services, WEB_ROOT } from '../support/label-sites.ts'
import { own } from '../support/own-labels.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { ask, realProxy } from '../support/real-proxy.ts'
import { quickOrFull, quickTest, soakTest } from '../support/soak.ts'

enterOwnNetwork()
t.setTimeout(600_000)

const { tasks, serve, reloads, workers, pid, exited } = await realProxy(t)
const web = await tasks.start('web')
new WebSocketServer({ server: web.server }).on('connection', (socket) =>
  socket.on('message', (data) => socket.send(data)),
)
const ROUTES = { web: own('a.test,http://a.test') }

let logs = true
async function reload(services: Services = ROUTES): Promise<void> {
  const before = reloads()
  logs = !logs
  await serve(services, { cluster: { 'io.swarmctl.http.access-log': logs ? 'on' : 'off' } })
  assert.equal(reloads(), before + 1)
}

async function post(agent: Agent, host = 'a.test'): Promise<number | undefined> {
  const sent = request('http://127.0.0.1', { method: 'POST', headers: { host }, agent })
  const [answer] = (await once(sent.end('order'), 'response')) as [IncomingMessage]
  await text(answer)
  return answer.statusCode
}

async function webSocket(t: Test): Promise<() => Promise<string>> {
  const socket = new WebSocket('ws://127.0.0.1', { headers: { host: 'a.test' } })
  await once(socket, 'open')
  const closed = once(socket, 'close').then(() => 'closed')
  t.teardown(() => socket.terminate())
  return () => {
    socket.send('here', () => {})
    return Promise.race([closed, once(socket, 'message').then(([data]) => String(data))])
  }
}

await serve(ROUTES)

t.test('no POST is lost or doubled, on busy and on idle connections, and a WebSocket stays', async (t) => {
  const [busy, idle] = [new Agent({ keepAlive: true }), new Agent({ keepAlive: true })]
  const session = connect('https://127.0.0.1', { ca: WEB_ROOT.certPem, servername: 'a.test' })
  const overHttp2 = () => text(session.request({ ':authority': 'a.test', ':method': 'POST' }).end('order'))
  const leaving = once(session, 'goaway')
  const echo = await webSocket(t)
  await Promise.all([post(idle), overHttp2()])
  tasks.received.length = 0
  const answers: unknown[] = []
  const state = { isReloading: true }
  const clients = Array.from({ length: 4 }, async () => {
    while (state.isReloading) answers.push(await post(busy).catch(String))
  })
  for (let count = 0; count < quickOrFull(2, 12); count++) await reload()
  state.isReloading = false
  await Promise.all(clients)
  t.same([...new Set(answers)], [200])
  t.equal(tasks.received.length, answers.length)
  t.equal(await post(idle), 200)
  t.equal((await leaving)[0], 0, 'HTTP/2 asks its client to use a new connection, without an error')
  t.equal(await echo(), 'here')
  for (const one of [busy, idle, session]) one.destroy()
})

quickTest('a connection to the old process gets new rules, and a route whose transport it lacks', async (t) => {
  const agents = [new Agent({ keepAlive: true }), new Agent({ keepAlive: true })] as const
  for (let count = 0; count < 5; count++) for (const agent of agents) await post(agent)
  const { address } = await tasks.start('unused')
  const lines = createServer((socket) =>
    socket.on('error', () => {}).once('data', () => socket.end('HTTP/1.1 204 \r\n\r\n')),
  )
  t.teardown(() => lines.close())
  await once(lines.listen(81, address), 'listening')
  await reload({
    web: own('http://a.test', { allow: '192.0.2.1' }),
    unused: own('http://b.test:81', { 'proxy-protocol': 'v1' }),
  })
  t.same([await post(agents[0]), await post(agents[1], 'b.test')], [403, 204])
})

quickTest('a download over HTTP/3 outlasts a reload, and a new client gets the new process', async (t) => {
  const waiting: ServerResponse[] = []
  await tasks.start('files', ({ url }, response) => {
    if (url === '/long') waiting.push(response.writeHead(200))
    response.write('first half, ')
    if (url !== '/long') response.end('second half')
  })
  tasks.addresses.set('a.test', ['127.0.0.1'])
  const download = (path: string): Promise<string> =>
    text(
      spawn('gtlsclient', ['--no-quic-dump', '--exit-on-all-streams-close', 'a.test', '443', `https://a.test${path}`])
        .stderr,
    )
  await serve({ files: own('a.test') }, { cluster: { 'io.swarmctl.http.access-log': logs ? 'on' : 'off' } })
  const long = download('/long')
  while (waiting.length === 0) await sleep(10)
  await reload({ files: own('a.test') })
  t.match(await download('/short'), /\[:status: 200\].*half/s)
  waiting[0]?.end('second half')
  t.match(await long, /\[:status: 200\].*\|first half.*\|second half\|/s)
})

soakTest(
  `a WebSocket outlasts ${MAX_RELOADS} reloads and no more, and a process without connections ends`,
  async (t) => {
    await reload()
    const echo = await webSocket(t)
    for (let count = 0; count < MAX_RELOADS; count++) await reload()
    t.equal(await echo(), 'here')
    await reload()
    while ((await echo()) !== 'closed') await sleep(10)
    while (workers().length > 1) await sleep(100)
  },
)

quickTest('after its stop signal, the proxy finishes and logs a request, and then ends', async (t) => {
  const waiting: ServerResponse[] = []
  await tasks.start('late', (_, response) => void waiting.push(response))
  await serve({ late: own('http://late.test') })
  const answer = ask('http://late.test/last')
  while (waiting.length === 0) await sleep(10)
  process.kill(pid, 'SIGUSR1')
  while (await ask('http://none.test').catch(() => false)) await sleep(10)
  waiting[0]?.end('done')
  t.has(await answer, { body: 'done' })
  t.equal(await exited, 0)
  t.match(readFileSync(`${HAPROXY.logFolder}/access-00000001.log`, 'utf8'), '/last')
})

soakTest('the proxy ends if its worker crashes, so that its task is replaced', async (t) => {
  process.kill(workers().at(-1)!, 'SIGKILL')
  t.not(await exited, 0)
})
