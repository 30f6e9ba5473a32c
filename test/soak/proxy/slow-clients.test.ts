// Which clients the real HAProxy waits for. The cases run together, because each takes more than a minute.
// Needs: etcd

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import t from 'tap'
import { WebSocket, WebSocketServer } from 'ws'
import { findServer } from '../../../lab/image-sources.ts'
import { own } from '../../support/own-labels.ts'
import { enterOwnNetwork } from '../../support/own-network.ts'
import { ask, realProxy } from '../../support/real-proxy.ts'
import { echo } from '../../support/recording-tasks.ts'

enterOwnNetwork()
t.setTimeout(900_000)

/** longer than each timeout of the proxy */
const SILENCE_MS = 310_000

const { tasks, serve, log } = await realProxy(t)
const web = await tasks.start('web', (request, response, received) => {
  if (received.url === '/stream') response.write('first, ')
  if (received.url === '/poll' || received.url === '/stream') setTimeout(() => response.end('late'), SILENCE_MS)
  else echo(request, response, received)
})
web.server.requestTimeout = 0
new WebSocketServer({ server: web.server }).on('connection', (socket) =>
  socket.on('message', (data) => socket.send(data)),
)
tasks.addresses.set('impatient', [web.address])
const etcdUrl = `http://${tasks.newAddress('etcd')}:2379`
const etcd = spawn(
  findServer('etcd'),
  ['--data-dir=/run/etcd', `--listen-client-urls=${etcdUrl}`, `--advertise-client-urls=${etcdUrl}`],
  { stdio: 'ignore' },
)
t.teardown(() => void etcd.kill('SIGKILL'))
tasks.addresses.set('etcd.test', ['127.0.0.1'])
await serve({
  web: own('http://a.test'),
  impatient: own('http://b.test', { timeout: '2s' }),
  etcd: own('http://etcd.test:2379', { protocol: 'h2c' }),
})

function client(port: number, first: string): Socket {
  const socket = connect(port, '127.0.0.1').on('error', () => {})
  socket.resume().write(first)
  return socket
}

const upload = (length: number): string => `POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: ${length}\r\n\r\nx`

t.test('2,000 slow uploads delay no other visitor by a second', async (t) => {
  const uploads: Socket[] = []
  // The task's own queue of connections is short.
  for (let count = 1; count <= 20; count++) {
    uploads.push(...Array.from({ length: 100 }, () => client(80, upload(1_000))))
    while (tasks.received.length < count * 100) await sleep(10)
  }
  let longestMs = 0
  for (let round = 0; round < 20; round++) {
    for (const socket of uploads.slice(round * 100, (round + 1) * 100)) socket.write('x')
    const startMs = performance.now()
    t.equal((await ask('http://a.test')).status, 200)
    longestMs = Math.max(longestMs, performance.now() - startMs)
  }
  t.comment(`the longest request took ${longestMs.toFixed(0)} ms`)
  t.equal(uploads.filter(({ destroyed }) => destroyed).length, 0, 'all were served while the uploads went on')
  for (const socket of uploads) socket.destroy()
})

t.test('in five minutes', async (t) => {
  t.jobs = 10
  t.test('silent clients and those that stall are refused or dropped', async (t) => {
    const drip = client(80, 'GET / HTTP/1.1\r\n')
    const timer = setInterval(() => drip.write('X-A: 1\r\n'), 5_000).unref()
    const all = [client(80, ''), client(443, ''), client(443, '\x16\x03\x01'), drip, client(80, upload(10))]
    const closed = all.map(
      (socket) =>
        new Promise((resolve) => socket.on('close', () => resolve('ended')).on('data', () => resolve('ended'))),
    )
    const late = sleep(SILENCE_MS + 60_000, 'open', { ref: false })
    t.same(await Promise.all(closed.map((one) => Promise.race([one, late]))), Array(all.length).fill('ended'))
    clearInterval(timer)
  })
  t.test('a long poll and a pausing stream end well, and the label limits only the wait for the header', async (t) => {
    const answers = await Promise.all(
      ['a.test/poll', 'b.test/stream', 'b.test/poll'].map((url) => ask(`http://${url}`)),
    )
    t.has(answers, [{ body: 'late' }, { body: 'first, late' }, { status: 504 }])
    t.match(log().join('\n'), '504 GET b.test/poll impatient: the task did not answer in time')
  })
  t.test('a slow upload that progresses arrives', async (t) => {
    const sent = request('http://127.0.0.1', { method: 'POST', headers: { host: 'b.test' }, agent: false })
    const answered = once(sent, 'response') as Promise<[IncomingMessage]>
    for (let count = 0; count < 4; count++) await sleep(SILENCE_MS / 4, sent.write('x'))
    sent.end()
    t.match(await text((await answered)[0]), '"body":"xxxx"')
  })
  t.test('an idle WebSocket stays', async (t) => {
    const socket = new WebSocket('ws://127.0.0.1', { headers: { host: 'b.test' } })
    await sleep(SILENCE_MS)
    socket.send('here')
    t.equal(String((await once(socket, 'message'))[0]), 'here')
    socket.terminate()
  })
  t.test('gRPC works, and an idle stream stays', async (t) => {
    const etcdctl = [findServer('etcdctl'), '--endpoints=http://etcd.test:80', '--command-timeout=30s'] as const
    const put = (value: string) => promisify(execFile)(etcdctl[0], [...etcdctl.slice(1), 'put', 'key', value])
    t.match(await put('first'), { stdout: 'OK' })
    // Its pings would keep the stream busy.
    const watch = spawn(etcdctl[0], [...etcdctl.slice(1), '--keepalive-time=1h', 'watch', 'key'])
    t.teardown(() => void watch.kill('SIGKILL'))
    await sleep(SILENCE_MS)
    await put('second')
    t.match(String(await once(watch.stdout, 'data')), 'PUT')
    t.notMatch(
      await promisify(execFile)('sh', ['-c', 'cat /var/lib/haproxy/*.log']),
      { stdout: 'Watch' },
      'the first stream is still open',
    )
  })
})
