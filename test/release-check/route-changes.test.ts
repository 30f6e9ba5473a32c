// One service's change never touches another's traffic: slow downloads, a WebSocket, an idle connection and new
// connections go on while routes change beside 1,000 others.

import { spawn } from 'node:child_process'
import t, { type Test } from 'tap'
import { httpsLoad } from '../../lab/https-load.ts'
import { PROXY_IMAGE } from '../../lab/images.ts'
import { Lab } from '../../lab/lab.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { Web } from '../e2e/support/web.ts'
import { ANN } from '../support/htpasswd.ts'

const GET = 'GET / HTTP/1.1\r\nHost: shop.test\r\n'
const UPGRADE = `${GET}Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: a2V5\r\n\r\n`

const name = 'e2eroutes'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 1, workers: 0, images: 'https' })
const node = lab.host('n1')
const web = new Web(await Cluster.form(lab))
await web.set(`image=${PROXY_IMAGE}`)
await web.create('shop', '--label=io.swarmctl.http=shop.test')
await web.create('other', '--label=io.swarmctl.http=other.test')
await web.swarmctl('secret', 'create', 'users', web.file('users', ANN))
await web.tasks('swarmctl_proxy', 1)
const ca = await web.swarmctl('route', 'ca')
web.trust(ca)
await web.echo('https://shop.test')

const label = (...labels: readonly string[]): Promise<string> =>
  web.swarmctl('service', 'update', '-d', ...labels.map((one) => `--label-add=io.swarmctl.http${one}`), 'other')

/** Opens one connection. The result sends a text on it, and tells whether the expected answer has come. */
function connection(t: Test): (text: string, expected: string) => Promise<boolean> {
  const argv = ['openssl', 's_client', '-quiet', '-connect', `${node.address}:443`, '-servername', 'shop.test']
  const [command = '', ...args] = lab.clientArgv(argv)
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'ignore'] })
  t.teardown(() => void child.kill())
  let received = ''
  child.stdin.on('error', () => {}) // the answer is then missing
  child.stdout.on('data', (chunk: Buffer) => {
    received += chunk.toString()
  })
  return async (text, expected) => {
    received = ''
    child.stdin.write(text)
    await web.waitFor('an answer or the end', async () => received.includes(expected) || child.exitCode !== null)
    return received.includes(expected)
  }
}

/** curl opens its window after 16 MiB, when the rest of these sizes may long be in buffers. */
async function downloads(): Promise<readonly number[]> {
  const curl = ['curl', '-sf', '--http2', '--limit-rate', '1m', '-o', '/dev/null', '--noproxy', '*']
  const to = ['--cacert', web.caFile, '--connect-to', `::${node.address}:`]
  const sizes = [17, 17.5, 18, 18.5, 19, 20, 21].map((sizeMiB) => sizeMiB * 2 ** 20)
  const all = await Promise.all(sizes.map((size) => lab.client([...curl, ...to, `https://shop.test/?size=${size}`])))
  return all.map(({ code }) => code).filter((code) => code !== 0)
}

/** Each reload adds one. */
async function haproxyPids(): Promise<readonly string[]> {
  return (await web.swarmctl('exec', 'swarmctl_proxy', 'pidof', 'haproxy')).trim().split(' ')
}

/** @returns whether HAProxy has reloaded */
async function besideTraffic(t: Test, change: () => Promise<unknown>): Promise<boolean> {
  const before = await haproxyPids()
  const [idle, socket] = [connection(t), connection(t)]
  t.ok((await idle(`${GET}\r\n`, '"shop"')) && (await socket(UPGRADE, ' 101 ')), 'the clients are connected')
  const cut = downloads()
  const load = { addresses: [node.address], host: 'shop.test', ca, keepAlive: false, pauseMs: 20, maxMs: 600_000 }
  const { answered, failures } = await httpsLoad(lab, load, () => Promise.all([change(), cut]))
  t.same(await cut, [], 'no download is cut')
  t.same(failures, {}, `none of ${answered} new connections fails`)
  t.ok(await socket('x', 'hello'), 'the WebSocket stays open')
  t.ok(await idle(`${GET}\r\n`, '"shop"'), 'the idle connection takes another request')
  return (await haproxyPids()).some((pid) => !before.includes(pid))
}

t.test('1,000 routes come without a reload', async (t) => {
  const hasReloaded = await besideTraffic(t, async () => {
    for (let service = 0; service < 10; service++) {
      const hosts = Array.from({ length: 100 }, (_, at) => `idle${service}-${at}.test`)
      await web.create(`idle${service}`, '--replicas=0', `--label=io.swarmctl.http=${hosts.join()}`)
    }
    await web.until(503, 'https://idle9-99.test')
  })
  t.notOk(hasReloaded)
})

t.test('the common changes and a restart of swarmd need no reload', async (t) => {
  const hasReloaded = await besideTraffic(t, async () => {
    for (const [status, url, ...labels] of [
      [200, 'https://new.test', '=new.test'],
      [200, 'https://new.test/a', '=new.test/a,two.test/b', '.strip-prefix=on'],
      [308, 'https://www.two.test/b', '.www=on'],
      [503, 'https://two.test/b', '.maintenance=on'],
      [200, 'https://grpc.test', '=grpc.test:8081', '.protocol=h2c', '.maintenance=off'],
      [403, 'https://grpc.test', '.allow=192.0.2.7'],
      [401, 'https://grpc.test', `.allow=${lab.clientAddress}`, '.basic-auth=users'],
    ] as const) {
      const startMs = performance.now()
      await label(...labels)
      await web.until(status, url)
      t.comment(`${labels.join(' ')}: ${Math.round(performance.now() - startMs)} ms with the commands`)
    }
    await node.restartSwarmd()
    await label('=restarted.test:8081')
    await web.until(200, 'https://restarted.test', ['-u', 'ann:open'])
  })
  t.notOk(hasReloaded)
})

t.test('a reload for a new kind of connection to tasks loses nothing', async (t) => {
  const hasReloaded = await besideTraffic(t, async () => {
    await label('=named.test:8082', '.protocol=http', '.proxy-protocol=v1')
    await web.until(200, 'https://named.test', ['-u', 'ann:open'])
  })
  t.ok(hasReloaded)
})
