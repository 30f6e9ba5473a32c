// What clients get while a path between nodes is broken, and while nodes and tasks die without a leader; what `status` says, and that its
// advice works. n1 is the only manager. Each node has a task of `web`, whose host name is the node's. Clients enter at n2.

import { spawn } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { ProblemJson, StatusJson } from '../../../src/api/observe/problems.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { insideOf } from '../../e2e/support/inside.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { Web } from '../../e2e/support/web.ts'

const WAIT_MS = 180_000
/** Twice as long as a data plane needs to give up a silent peer. */
const STALL_MS = 12_000
const BIG_BYTES = 20_000
const SERVER = `p=/tmp/www; mkdir -p $p; hostname > $p/index.html; head -c ${BIG_BYTES} /dev/zero > $p/big; exec httpd -f -p 8080 -h $p`

t.setTimeout(1_800_000)
const lab = await namedLab(t, 'e2epaths', { managers: 1, workers: 2, log: (line) => t.comment(line) })
await lab.loadImages('https')
const cluster = await Cluster.form(lab)
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]
const web = new Web(cluster)
await web.set(`image=${PROXY_IMAGE}`, 'placement=node.hostname==n2')
await web.swarmctl('network', 'create', '-d', 'overlay', 'plain')
await web.swarmctl('network', 'create', '-d', 'overlay', '--opt', 'encrypted', 'secret')
const everywhere = ['--mode=global', '--hostname={{.Node.Hostname}}', '--init', '--restart-delay=1s']
await web.create(
  'web',
  ...[...everywhere, '--network=plain', '--publish=8080:8080', '--label=io.swarmctl.http=http://web.test:8080'],
  ...['--health-cmd=test ! -e /tmp/ill', '--health-interval=2s', '--health-retries=1', 'busybox', 'sh', '-c', SERVER],
)
await web.create('hidden', ...everywhere, '--network=secret', 'busybox', 'sh', '-c', SERVER)
const onBoth = ['--network=plain', '--network=secret']
await web.create('asker', '--constraint=node.hostname==n2', ...onBoth, '--init', 'busybox', 'sh', '-c', 'sleep 86400')

async function containerOf(service: string, host: LabHost): Promise<string> {
  const label = `label=com.docker.swarm.service.name=${service}`
  return (await host.docker(['ps', '-q', '--filter', label], { to: 'engine' })).stdout.trim()
}

async function inside(service: string, host: LabHost, script: string): Promise<string> {
  return (await host.docker(['exec', await containerOf(service, host), 'sh', '-c', script], { to: 'engine' })).stdout
}

const sixTimes = (request: string): string => `for i in 1 2 3 4 5 6; do ${request} || { echo failed; break; }; done`
const distinct = (lines: string): string => [...new Set(lines.trim().split('\n'))].sort().join(' ')
const fromClient = async (args: string): Promise<string> =>
  distinct((await lab.client(['sh', '-c', sixTimes(`curl -sf -m 1 ${args}`)])).stdout)
const fromTask = async (service: string): Promise<string> =>
  distinct(await inside('asker', n2, sixTimes(`timeout 1 wget -qO- http://${service}:8080/`)))

/** The tasks that answer on each way into `web`. The proxy tries again after a failure, but not within the client's second. */
async function answers(): Promise<readonly string[]> {
  const addresses = `nslookup -type=a tasks.web. | sed -n '3,$s/^Address: //p'`
  return Promise.all([
    fromClient(`http://${n2.address}:8080/`),
    fromClient(`-H 'Host: web.test' http://${n2.address}/`),
    fromTask('web'),
    inside('asker', n2, `for a in $(${addresses}); do timeout 1 wget -qO- http://$a:8080/ || echo failed; done`).then(
      distinct,
    ),
  ])
}

async function until(t: Test, what: string, fact: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now()
  while (!(await fact())) {
    if (performance.now() - startMs > WAIT_MS) throw new Error(`not in time: ${what}; answers: ${await answers()}`)
    await delay(1_000)
  }
  t.pass(`${what} (${((performance.now() - startMs) / 1000).toFixed(1)} s)`)
}

const servedBy = (t: Test, names: string) =>
  until(t, `only ${names} answer, on every way`, async () => (await answers()).every((seen) => seen === names))

async function problems(): Promise<readonly ProblemJson[]> {
  return (await cluster.api<StatusJson>(n1, 'GET', '/swarmd/status')).Problems
}

async function told(t: Test, summary: RegExp): Promise<ProblemJson> {
  const find = async () => (await problems()).find(({ Summary }) => summary.test(Summary))
  await until(t, `status says ${summary}`, find)
  return (await find())!
}

async function whole(t: Test): Promise<void> {
  await servedBy(t, 'n1 n2 n3')
  await until(t, 'status lists nothing', async () => (await problems()).length === 0)
}

async function run(host: LabHost, script: string): Promise<string> {
  const { code, stdout, stderr } = await host.exec(['sh', '-ec', script])
  if (code !== 0) throw new Error(`${script}: ${stderr}`)
  return stdout
}

const firewall = (host: LabHost, chain: string) => run(host, `nft 'table inet firewall { chain c { ${chain}; }; }'`)
const drop = (host: LabHost, match: string) =>
  firewall(host, `type filter hook prerouting priority -400; ${match} drop`)
const open = (host: LabHost) => run(host, 'nft delete table inet firewall')
/** The host has its own process ids. */
const signalNet = (host: LabHost, signal: string, part: string) =>
  run(host, `kill -${signal} $(pgrep -f 'swarmd-ne[t].mjs ${part}')`)

await cluster.waitFor('the tasks run', async () => (await insideOf(cluster, 'hidden')).length === 3, WAIT_MS)

t.test('a healthy cluster uses all tasks', whole)

t.test('a node whose processes stand still keeps its traffic', async (t) => {
  await signalNet(n3, 'STOP', '')
  await delay(STALL_MS)
  t.equal(await fromClient(`http://${n2.address}:8080/`), 'n1 n2 n3')
  await signalNet(n3, 'CONT', '')
})

t.test('a dropped tunnel port is avoided and told, also after a restart of swarmd-net', async (t) => {
  await drop(n3, 'udp dport 4789')
  await servedBy(t, 'n1 n2')
  await until(t, 'n3 serves by itself', async () => (await fromClient(`http://${n3.address}:8080/`)) === 'n3')
  t.equal(await fromTask('hidden'), 'n1 n2 n3', 'WireGuard has another port')
  t.match(await told(t, /between node n3 and n1, n2 /), { Kind: 'path-broken', Cause: /UDP 4789/ })
  const starts = () => run(n2, `grep -c 'swarmd-net is ready' /run/swarmd/net/swarmd-net.log`)
  const before = await starts()
  await signalNet(n2, 'KILL', 'serve')
  await until(t, 'swarmd-net runs again', async () => (await starts()) !== before)
  t.equal(await fromClient(`http://${n2.address}:8080/`), 'n1 n2')
  await open(n3)
  await whole(t)
})

t.test('a dropped WireGuard port is avoided on encrypted networks only', async (t) => {
  await drop(n3, 'udp dport 51833-51834')
  await until(t, 'hidden avoids n3', async () => (await fromTask('hidden')) === 'n1 n2')
  t.equal(await fromTask('web'), 'n1 n2 n3')
  t.match((await told(t, /between node n3 and /)).Advice, /51833/)
  await open(n3)
  await until(t, 'hidden uses n3', async () => (await fromTask('hidden')) === 'n1 n2 n3')
  await whole(t)
})

t.test('an MTU black hole is avoided and measured, and the advice repairs it under running tasks', async (t) => {
  const before = await containerOf('web', n3)
  // As on a real cable: a veth would carry many segments as one packet.
  for (const host of lab.hosts) await run(host, 'ip link set eth0 gso_max_segs 1')
  await drop(n3, 'iifname eth0 meta l4proto udp meta length > 1400')
  await servedBy(t, 'n1 n2')
  await until(t, 'status has the size', async () => (await problems()).some(({ Cause }) => / 1400 bytes/.test(Cause)))
  const [, advice = ''] = /"(ip link .*)"/.exec((await told(t, /between node n3 and /)).Advice) ?? []
  t.match((await n1.swarmctl(['network', 'check', 'plain'])).stderr, /ip link set LINK mtu 1[34]\d\d/)
  await run(n3, advice.replace('LINK', 'eth0'))
  await whole(t)
  const big = `-o /dev/null -w '%{size_download}\\n' http://${n3.address}:8080/big`
  t.equal(await fromClient(big), String(BIG_BYTES))
  t.equal(distinct(await inside('web', n3, sixTimes('timeout 2 wget -qO- web:8080/big | wc -c'))), String(BIG_BYTES))
  t.equal((await n1.swarmctl(['network', 'check'])).stderr, '')
  t.equal(await containerOf('web', n3), before)
  await open(n3)
  await run(n3, 'ip link set eth0 mtu 1500')
})

t.test('a forward policy of drop is told by status and network check, and the advice repairs it', async (t) => {
  await firewall(n2, 'type filter hook forward priority 0; policy drop; ct state established,related accept')
  t.equal(await fromClient(`http://${n2.address}:8080/`), 'failed')
  const { Cause } = await told(t, /node n2 has a firewall/)
  t.match(await n1.swarmctl(['network', 'check']), { code: 1, stderr: /on n2, the nftables chain inet firewall c / })
  await run(n2, /run "(nft .*)" on/.exec(Cause)?.[1] ?? 'false')
  await whole(t)
  t.equal((await n1.swarmctl(['network', 'check'])).code, 0)
  await open(n2)
})

t.test('dead upstream DNS is told until the server answers', async (t) => {
  await run(n3, 'echo nameserver 127.0.0.77 > /etc/resolv.conf')
  const isTold = async () => {
    await inside('web', n3, 'nslookup outside.test')
    return (await problems()).some(({ Cause }) => Cause.includes('127.0.0.77'))
  }
  await until(t, 'status names the server', isTold)
  t.match((await told(t, /node n3 has no working upstream DNS/)).Cause, /127\.0\.0\.77/)
  const server = `const s = require('dgram').createSocket('udp4').bind(53, '127.0.0.77')
    s.on('message', (m, { port, address }) => { m[2] |= 0x80; s.send(m, port, address) })`
  const [command = '', ...args] = n3.execArgv([process.execPath, '-e', server])
  spawn(command, args, { stdio: 'ignore' }).unref()
  await whole(t)
})

t.test('without a leader, a task that is killed or unhealthy is bypassed, but not the last one', async (t) => {
  await n1.killSwarmd()
  // The node would start a container again that was only killed.
  await n3.docker(['rm', '--force', await containerOf('web', n3)], { to: 'engine' })
  await servedBy(t, 'n1 n2')
  await inside('web', n2, 'touch /tmp/ill')
  await servedBy(t, 'n1')
  await drop(n1, 'udp dport 4789 meta length > 1400')
  await delay(STALL_MS)
  t.equal(await fromClient(`http://${n2.address}:8080/`), 'n1')
  await open(n1)
  await n1.startSwarmd()
  await whole(t)
})

t.test('a node that has missed an update avoids the tasks that are gone', async (t) => {
  await n2.killSwarmd()
  await told(t, /node n2 is down/)
  await web.swarmctl('service', 'update', '--quiet', '--no-resolve-image', '--force', 'web')
  await until(t, 'n2 serves by itself', async () => (await fromClient(`http://${n2.address}:8080/`)) === 'n2')
  await n2.startSwarmd()
  await whole(t)
})

t.test('a node that dies with the leader is bypassed, also when it returns without its tasks', async (t) => {
  await n1.powerOff()
  await servedBy(t, 'n2 n3')
  await n3.powerOff()
  await servedBy(t, 'n2')
  await n3.boot()
  await until(t, 'n3 serves through n2', async () => (await fromClient(`http://${n3.address}:8080/`)) === 'n2')
  await delay(STALL_MS)
  t.same(await answers(), ['n2', 'n2', 'n2', 'n2'])
  await n1.boot()
  await whole(t)
})
