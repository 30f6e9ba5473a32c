// What survives a reload of the real Caddy. The client has a network namespace of its own, as real clients do.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:http2'
import { connect as connectPlain, type Socket } from 'node:net'
import { Duplex, PassThrough } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectSecure } from 'node:tls'
import t from 'tap'
import { silentLog } from '../../../src/lib/log.ts'
import { SystemClock } from '../../../src/lib/time/clock.ts'
import { CADDY } from '../../../src/worker/caddy/caddy.ts'
import { delayConnections } from '../../../src/worker/caddy/delay-connections.ts'
import { WEB_ROOT } from '../../support/label-sites.ts'
import { enterOwnNetwork } from '../../support/own-network.ts'
import { realProxy } from '../../support/real-proxy.ts'

enterOwnNetwork()
t.setTimeout(300_000)

const SIZE = 2 ** 21
const sh = (script: string): string => execFileSync('bash', ['-euc', script], { encoding: 'utf8' })
sh(`ip netns add client; ip link add name proxy type veth peer name client netns client
  ip address add 192.0.2.1/24 dev proxy; ip link set proxy up
  ip -n client address add 192.0.2.2/24 dev client; ip -n client link set client up
  ip netns exec client sh -c 'echo 4096 65536 65536 >/proc/sys/net/ipv4/tcp_rmem'
  echo 4096 ${4 * SIZE} ${4 * SIZE} >/proc/sys/net/ipv4/tcp_wmem`)

const { tasks, serve, pid } = await realProxy(t, CADDY)
const options = {
  sandbox: `/proc/${pid}/ns/net`,
  clock: new SystemClock(),
  log: silentLog,
  signal: new AbortController().signal,
}
const one = { 'io.swarmctl.http': 'http://a.test' }
const reload = (allow: string): Promise<void> =>
  delayConnections(options, async () => {
    await serve({ one, two: { 'io.swarmctl.http': 'http://b.test', 'io.swarmctl.http.allow': allow } })
  })

t.test('a slow HTTP/2 download gets its end after Caddy has closed the connection', async (t) => {
  await tasks.start('one', (_request, response) => response.end(Buffer.alloc(SIZE)))
  await reload('192.0.2.7')
  const relay = `process.stdin.pipe(net.connect(80, '192.0.2.1')).on('error', () => process.exit()).pipe(process.stdout)`
  const client = spawn('ip', ['netns', 'exec', 'client', process.execPath, '-e', relay])
  const readable = new PassThrough()
  const session = connect('http://a.test', {
    settings: { initialWindowSize: 2 * SIZE },
    createConnection: () => Duplex.from({ readable, writable: client.stdin }),
  })
  t.teardown(() => void client.kill())
  session.on('connect', () => session.setLocalWindowSize(2 * SIZE)).on('error', () => {})
  const body = buffer(session.request())
  while (tasks.received.length === 0) await sleep(20)
  await reload('192.0.2.8')
  while (sh('ss -Htn state fin-wait-1 sport = :80') === '') await sleep(100)
  client.stdout.pipe(readable)
  session.ping(() => {})
  t.equal((await body).length, SIZE)
})

t.test('a client that connects late in a slow reload finishes its handshake with the new configuration', async (t) => {
  const secure = { 'io.swarmctl.http': 'secure.test' }
  await tasks.start('secure')
  await serve({ secure })
  let connected: Promise<Socket> | undefined
  await delayConnections(options, async () => {
    // longer than the kernel keeps a delay that nobody renews
    await sleep(5_500)
    const socket = connectPlain(443, '127.0.0.1')
    connected = once(socket, 'connect').then(() => socket)
    await serve({ secure, two: { 'io.swarmctl.http': 'b.test', 'io.swarmctl.http.allow': '192.0.2.9' } })
  })
  const client = connectSecure({ socket: await connected, servername: 'secure.test', ca: WEB_ROOT.certPem })
  client.write('GET / HTTP/1.1\r\nHost: secure.test\r\nConnection: close\r\n\r\n')
  t.match(await text(client).catch(String), /^HTTP\/1.1 200/)
})
