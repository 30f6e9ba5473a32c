// A second HAProxy in front of a cluster, through a node with a proxy and one without: the addresses that the proxy and the
// tasks see, the access log and the metrics, also while swarmd is stopped.

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { findServer } from '../../../lab/image-sources.ts'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { type Echo, Web } from '../../e2e/support/web.ts'

const CLIENT = '127.0.0.9'
const INGRESS = /^100\.(?:6[4-9]|[78]\d|9[0-5])\./
const FORGED = ['-H', 'X-Forwarded-For: 192.0.2.1', '-H', 'X-Real-Ip: 192.0.2.1']
const CURL = ['curl', '-sS', '-m', '20', '--noproxy', '*']

const name = 'e2efront'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const lab = await Lab.up({ name, dir, managers: 1, workers: 1, images: 'https' })
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
await n2.restartSwarmd({ args: ['--metrics-addr', '127.0.0.1:9323'] })
const cluster = await Cluster.form(lab)
const web = new Web(cluster)
await web.set(`image=${PROXY_IMAGE}`, 'placement=node.hostname==n2')
await web.create('web', '--label=io.swarmctl.http=shop.test')
await web.tasks('swarmctl_proxy', 1)
web.trust(await web.swarmctl('route', 'ca'))

const config = lab.hosts.map(
  ({ address }, at) => `
listen ends-tls-${at}
  bind 127.0.0.1:${8000 + at}
  mode http
  option forwardfor
  http-request set-header X-Forwarded-Proto https
  server node ${address}:80
listen passes-tls-${at}
  bind 127.0.0.1:${8400 + at}
  mode tcp
  server node ${address}:443 send-proxy-v2
`,
)
const file = web.file(
  'haproxy.cfg',
  `global\n  maxconn 100\ndefaults\n  timeout connect 20s\n  timeout client 20s\n  timeout server 20s\n${config.join('')}`,
)
const [command = '', ...args] = lab.clientArgv([findServer('haproxy'), '-db', '-f', file])
const haproxy = spawn(command, args, { stdio: 'inherit' })
t.teardown(() => haproxy.kill())

async function throughFront(port: number, url: string): Promise<string> {
  const to = ['--interface', CLIENT, '--connect-to', `::127.0.0.1:${port}`, '--cacert', web.caFile]
  return (await lab.client([...CURL, '-i', ...to, ...FORGED, url])).stdout
}

async function addressesVia(port: number, url: string): Promise<readonly unknown[]> {
  const body = await web.waitFor('the task answers', async () => /\{.*/s.exec(await throughFront(port, url))?.[0])
  const { headers } = JSON.parse(body) as Echo
  return ['x-forwarded-for', 'x-real-ip', 'x-forwarded-proto'].map((header) => headers[header])
}

t.test('the proxy sees the address of a front outside the cluster, through every node', async (t) => {
  for (const node of lab.hosts)
    t.equal((await web.echo('https://shop.test', FORGED, node)).headers['x-real-ip'], lab.clientAddress)
})

t.test('a front on a node keeps its address, unless it connects to 127.0.0.1', async (t) => {
  for (const node of lab.hosts) {
    const seen = async (to: string) => {
      const { stdout } = await node.exec([...CURL, '-k', '--connect-to', `::${to}:`, 'https://shop.test'])
      return (JSON.parse(stdout) as Echo).headers['x-real-ip']
    }
    t.equal(await seen(node.address), node.address)
    t.match(await seen('127.0.0.1'), node === n2 ? /^169\.254\.77\./ : INGRESS)
  }
})

t.test('a task sees the proxy in the ingress network', async (t) => {
  const [task = ''] = await web.tasks('web', 1)
  const peers = await web.waitFor('a connection', async () => {
    await web.echo('https://shop.test')
    return /:8080 +(?:::ffff:)?([\d.]+):\d+/.exec(await web.swarmctl('exec', task, 'netstat', '-tn'))?.[1]
  })
  t.match(peers, INGRESS)
})

t.test('a front that is a task has the address of its node, unless it connects to that node', async (t) => {
  for (const from of lab.hosts) {
    const front = `front-${from.name}`
    await web.create(front, `--constraint=node.hostname==${from.name}`)
    const [task = ''] = await web.tasks(front, 1)
    for (const to of lab.hosts) {
      const path = `/${from.name}-to-${to.name}`
      await web.swarmctl('exec', task, 'sh', '-c', `timeout 20 wget -qO- http://${to.address}${path}; true`)
      const line = await web.waitFor('its line', async () =>
        (await web.swarmctl('route', 'logs', '--format=json', to.address))
          .split('\n')
          .find((one) => one.includes(path)),
      )
      const { Client } = JSON.parse(line) as { Client: string }
      if (to === from) t.match(Client, from === n2 ? /^169\.254\.77\.1$/ : INGRESS, path)
      else t.equal(Client, from.address, path)
    }
    await web.swarmctl('service', 'rm', front)
  }
})

t.test('a front that speaks plain HTTP gets no redirect once it is trusted', async (t) => {
  t.match(await web.waitFor('HAProxy answers', () => throughFront(8000, 'http://shop.test')), /^HTTP\/1.1 308/)
  await web.set(`trusted-proxies=${lab.clientAddress}`)
  for (const port of [8000, 8001]) t.same(await addressesVia(port, 'http://shop.test/plain'), [CLIENT, CLIENT, 'https'])
})

t.test('the PROXY protocol names the client', async (t) => {
  t.equal(await throughFront(8400, 'https://shop.test'), '')
  await web.set(`proxy-protocol.from=${lab.clientAddress}`)
  for (const port of [8400, 8401]) t.same(await addressesVia(port, 'https://shop.test/tcp'), [CLIENT, CLIENT, 'https'])
})

t.test('the metrics count the requests of a route', async (t) => {
  const line = /swarmctl_http_requests_total\{route="https:..shop.test",service="web",code="2xx"\} [1-9]/
  t.ok(
    await web.waitFor('the metric', async () =>
      line.test((await n2.exec([...CURL, 'http://127.0.0.1:9323/metrics'])).stdout),
    ),
  )
})

t.test(
  'the log has the requests from while swarmd was stopped, and a follower goes on with the next proxy',
  async (t) => {
    await n2.stopSwarmd()
    await addressesVia(8001, 'http://shop.test/unattended')
    await n2.startSwarmd()
    const logs = (...flags: string[]) => web.swarmctl('route', 'logs', ...flags, 'web')
    t.match(await web.waitFor('the log', () => logs('--tail=1')), `n2 web ${CLIENT} - GET shop.test /unattended 200`)

    const cli = [
      process.execPath,
      '--',
      join(projectRoot, 'dist/swarmctl.mjs'),
      '-H',
      `unix://${n1.paths.swarmdSocket}`,
    ]
    const [program = '', ...words] = [...cli, 'route', 'logs', '-f', '--tail=1']
    const follower = spawn(program, words, { stdio: ['ignore', 'pipe', 'inherit'] })
    t.teardown(() => follower.kill())
    let followed = ''
    follower.stdout.on('data', (chunk: Buffer) => {
      followed += chunk.toString()
    })
    await web.waitFor('the follower has begun', async () => followed)
    const [old] = await web.tasks('swarmctl_proxy', 1)
    await web.swarmctl('service', 'update', '-d', '--force', 'swarmctl_proxy')
    await web.waitFor('a new proxy', async () => (await web.tasks('swarmctl_proxy', 1))[0] !== old)
    await addressesVia(8000, 'http://shop.test/later')
    await web.waitFor('the follower has the request', async () => followed.includes('/later'))
    t.match(await logs('--status=200'), /\/plain .*\/tcp .*\/unattended .*\/later /s)
  },
)

t.test('the logs go with the proxy', async (t) => {
  const volumes = async () => (await n2.docker(['volume', 'ls', '-q'], { to: 'engine' })).stdout
  t.not(await volumes(), '')
  await web.swarmctl('service', 'rm', 'web')
  await web.waitFor('no volume is left', async () => (await volumes()) === '')
})
