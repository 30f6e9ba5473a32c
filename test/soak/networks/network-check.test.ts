// A cluster with a plain and an encrypted network: packets on the wire, published ports of the encrypted service through every node, key
// rotation under traffic, and `network check` without and with a firewall between nodes. Before that, the ingress network of `swarm init`.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { firstOutput } from '../../../lab/first-output.ts'
import { inNetns } from '../../../lab/network.ts'
import type { NetworkCheckJson } from '../../../src/api/networks/network-check.ts'
import { forwardProblems } from '../../../src/overlay/report/forward-policy.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { bareLab } from '../../e2e/support/fresh-cluster.ts'
import { fetchFrom, insideOf } from '../../e2e/support/inside.ts'
import { ask, startLoad } from '../../e2e/support/outside.ts'

const DEADLINE_MS = 60_000
const NETWORK_PORTS = [
  { network: 'check-plain', service: 'check-web', port: 8480 },
  { network: 'check-secret', service: 'check-hidden', port: 8481 },
] as const

const lab = await bareLab(t)
const [one, two] = lab.hosts
if (!one || !two) throw new Error('the test needs two hosts')

const LABEL = 'io.swarmctl.ingress-subnet'
/** The ingress network that `swarm init` creates on the second host, which then leaves; or the error of init. */
async function ingressOf(...flags: readonly string[]): Promise<string> {
  const init = await two!.swarmctl(['swarm', 'init', '--advertise-addr', two!.address, ...flags])
  if (init.code !== 0) return init.stderr.trim()
  const format = '{{range .IPAM.Config}}{{.Subnet}}{{end}}'
  const { stdout } = await two!.swarmctl(['network', 'inspect', '-f', format, 'ingress'])
  const update = await two!.swarmctl(['swarm', 'update', '--label-add', `${LABEL}=10.3.0.0/16`])
  await two!.swarmctl(['swarm', 'leave', '--force'])
  return `${stdout.trim()}, then ${update.stderr.trim()}`
}
/** The results of four choices on a host that has a route into the default range. */
async function ingressChoices(): Promise<readonly string[]> {
  await two!.exec(['ip', 'route', 'add', '100.80.0.0/16', 'via', one!.address])
  const results = [await ingressOf()]
  for (const subnet of ['100.64.0.0/11', '100.96.0.0/16', '10.2.0.0/16'])
    results.push(await ingressOf('--label-add', `${LABEL}=${subnet}`))
  await two!.exec(['ip', 'route', 'del', '100.80.0.0/16'])
  return results
}

const [chosen, overRoute, overOwn, given] = await ingressChoices()

const cluster = await Cluster.form(lab, 'swarmd')
const directory = mkdtempSync(join(tmpdir(), 'network-check-'))
t.teardown(() => rmSync(directory, { recursive: true }))

await cluster.docker(
  one,
  'network',
  'create',
  '-d',
  'overlay',
  '--ipv6',
  '--subnet',
  '10.0.4.0/24',
  '--subnet',
  'fd00:c4ec::/64',
  'check-plain',
)
await cluster.docker(one, 'network', 'create', '-d', 'overlay', '--opt', 'encrypted', 'check-secret')
for (const { network, service, port } of NETWORK_PORTS) {
  const publish = ['--publish', `${port}:8080`]
  const where = ['--mode', 'global', '--network', network]
  await cluster.docker(one, 'service', 'create', '-d', '--name', service, ...where, ...publish, 'hello:1')
}
const everywhere = async (service: string) => (await insideOf(cluster, service)).length === cluster.lab.hosts.length
for (const { service } of NETWORK_PORTS)
  await cluster.waitFor(`${service} runs on every node`, () => everywhere(service), DEADLINE_MS)
t.teardown(() => cluster.reset('check-'))

t.test('the ingress network avoids routes of the first host, or is the requested one', async (t) => {
  t.match(chosen, /^100\.112\.0\.0\/12, then .*label io\.swarmctl\.ingress-subnet: only swarm init accepts it/)
  t.match(overRoute, `label ${LABEL}: 100.64.0.0/11 overlaps with the route 100.80.0.0/16 of this host`)
  t.match(overOwn, /must be an IPv4 subnet .* outside of 100\.96\.0\.0\/15/)
  t.match(given, /^10\.2\.0\.0\/16, then/)
})

/** The encapsulated packets between the first two hosts while `work` runs. */
async function captured(work: () => Promise<unknown>): Promise<Buffer> {
  const file = join(directory, 'wire.pcap')
  const filter = ['host', two!.address, 'and', 'udp']
  const options = ['-i', 'eth0', '--immediate-mode', '-U', '-s', '0', '-Z', 'root', '-w', file, ...filter]
  const [command = '', ...args] = [...inNetns(one!.plan.netns), 'tcpdump', ...options]
  const dump = spawn(command, args, { stdio: ['ignore', 'ignore', 'pipe'] })
  await firstOutput(dump, dump.stderr) // "listening on"
  await work()
  await new Promise((resolve) => setTimeout(resolve, 300))
  dump.kill('SIGINT')
  await once(dump, 'exit')
  return readFileSync(file)
}

/** Sends a request from a service's task on the first host to the address of one on the second. */
async function across(service: string): Promise<void> {
  const tasks = await insideOf(cluster, service)
  const from = tasks.find(({ host }) => host === one)!
  const to = tasks.find(({ host }) => host === two)!
  const { stdout } = await to.exec('hostname', '-i')
  for (const address of stdout.trim().split(' ')) if (address.startsWith('10.')) await fetchFrom(from, address)
}

t.test(
  'packets of an encrypted network cannot be read on the wire, nor its incoming traffic from other nodes',
  async (t) => {
    t.ok((await captured(() => across('check-web'))).includes('hello version=1'), 'a plain one can')
    const wire = await captured(() => across('check-hidden'))
    t.ok(wire.length > 1000, 'something was captured')
    t.notOk(wire.includes('hello version=1'))
    const seen = new Set<string>()
    const entering = await captured(async () => {
      for (let at = 0; at < 3 * cluster.lab.hosts.length; at++) {
        const answer = await ask(cluster.lab, one!.address, 8481)
        t.match(answer.client, /\.200$/, "the client's own address")
        seen.add(answer.hostname)
      }
    })
    t.equal(seen.size, cluster.lab.hosts.length, 'tasks on all nodes answered')
    t.notOk(entering.includes('hello version=1'))
  },
)

t.test('a key rotation under traffic loses no request', async (t) => {
  const urls = cluster.lab.hosts.map(({ address }) => `http://${address}:8481/`)
  const load = startLoad(cluster.lab, 50, urls)
  const generations = () =>
    cluster.lab.hosts.map(({ paths }) => {
      const keys = readFileSync(join(paths.swarmdData, 'net/wireguard/keys.json'), 'utf8')
      return (JSON.parse(keys) as { generation: number }[]).map(({ generation }) => generation)
    })
  const before = generations()
  t.match(await one.swarmctl(['network', 'rotate-keys']), { code: 0, stdout: /^$/, stderr: /now change their keys/ })
  const again = await one.swarmctl(['network', 'rotate-keys'])
  t.match(again.stderr, /are being changed already/)
  const moved = async () => {
    const shown = cluster.lab.hosts.map((host) => host.exec(['ip', 'route', 'show', 'root', '100.97.0.0/16']))
    const used = (await Promise.all(shown)).map(({ stdout }) => [...new Set(stdout.match(/swc-wg0[ab]/g))])
    return used.every((devices) => devices.join() === 'swc-wg0b')
  }
  await cluster.waitFor('all nodes send by the new keys', moved, DEADLINE_MS)
  t.same(
    before,
    cluster.lab.hosts.map(() => [1]),
  )
  t.same(
    generations(),
    cluster.lab.hosts.map(() => [2, 1]),
  )
  const { failures, answered } = await load.stop()
  t.same(failures, [])
  t.ok(answered > 0)
})

async function checked(): Promise<NetworkCheckJson> {
  return cluster.api<NetworkCheckJson>(one!, 'GET', '/swarmd/network-check')
}

t.test('without problems the check reports each pair of nodes on each network as ok', async (t) => {
  const pairs = cluster.lab.hosts.length * (cluster.lab.hosts.length - 1)
  const { code, stdout, stderr } = await one!.swarmctl(['network', 'check'])
  t.equal(code, 0, stderr)
  t.equal(stdout.trim().split('\n').length, 1 + 4 * pairs, 'the plain network is tried in both families')
  t.match(stdout.split('\n')[0], /^NETWORK +FROM +TO +ADDRESS +STATE +LOSS +ROUND TRIP +MTU$/)
  t.match(stdout, /check-plain +n2 +n1 +10\.0\.4\.\d+ +ok +0% +[\d.]+ ms +1450\n/)
  t.match(stdout, /check-plain +n2 +n1 +fd00:c4ec::[\da-f]+ +ok +0% +[\d.]+ ms +1450\n/)
  t.match(stdout, /check-secret +n1 +n2 +[\d.]+ +ok +0% +[\d.]+ ms +1370\n/)
  t.match(stdout, /ingress +n2 +n1 +100\.64\.[\d.]+ +ok +0% +[\d.]+ ms +1450\n/)
  const states = await one!.swarmctl(['network', 'check', 'check-plain', '--format', '{{.Network}} {{.State}}'])
  t.equal(states.stdout, 'check-plain ok\n'.repeat(2 * pairs))
  t.equal((await one!.swarmctl(['network', 'check', 'nope'])).code, 1)
})

t.test("a forward chain of the owner's is named only if it drops all connections of one direction", async (t) => {
  const onHost = async (argv: readonly string[]) => {
    const { code, stdout, stderr } = await two!.exec(argv)
    return { status: code ?? 1, stdout, stderr }
  }
  const both = 'connections to published ports and outgoing connections of tasks'
  const cases: readonly (readonly [string, string | undefined])[] = [
    ['policy drop; ct state vmap { established : accept, invalid : drop }; ip protocol icmp accept', both],
    ['policy accept; ct state established,related accept; iifname "docker0" accept; counter reject', both],
    ['policy drop; iifname "fab0" accept', 'connections to published ports'],
    ['policy drop; oifname "fab*" tcp dport 8480 accept; iifname != "eth0" jump out', undefined],
    ['policy accept; iifname "eth0" tcp dport 8080 drop', undefined],
    ['policy drop; ct state established,related accept; ip saddr 192.168.5.0/24 accept', both],
    ['policy drop; ip saddr { 192.168.5.0/24, 192.168.6.1 } accept; ip daddr 192.168.5.0/24 accept', both],
    ['policy drop; ip saddr 10.0.0.0/8 accept', 'outgoing connections of tasks'],
    ['policy drop; ip saddr { 10.0.0.0/8, 172.16.0.0/12 } accept', undefined],
    ['policy drop; ip saddr 192.168.5.0/24 accept; oifname "eth0" accept', undefined],
    ['policy drop; ip saddr 192.168.5.0/24 accept; iifname "fab0" ip daddr 192.168.5.0/24 accept', undefined],
  ]
  for (const [rules, lost] of cases) {
    const chains = `chain out { oifname { "eth0", "eth1" } accept; }; chain c { type filter hook forward priority 0; ${rules}; }`
    t.equal((await onHost(['nft', `table inet own { ${chains}; }`])).stderr, '')
    const [problem] = await forwardProblems(onHost, {
      hostLink: 'fab0',
      entryAddress: '172.31.254.77',
      address: two!.address,
    })
    await onHost(['nft', 'delete table inet own'])
    t.equal(problem && /^the nftables chain inet own c drops (.*?):/.exec(problem.message)?.[1], lost, rules)
  }
})

t.test('the check names the port that a firewall blocks', async (t) => {
  const nft = async (...commands: string[]) => {
    for (const command of commands) {
      const { code, stderr } = await two!.exec(['nft', command])
      if (code !== 0) throw new Error(stderr)
    }
  }
  const rule = (match: string) =>
    nft(
      'add table inet firewall',
      'add chain inet firewall in { type filter hook prerouting priority -400; }',
      'flush chain inet firewall in',
      `add rule inet firewall in ${match} drop`,
    )
  t.teardown(() => nft('delete table inet firewall'))
  await rule('udp dport 4789')
  const plain = await checked()
  t.ok(plain.Problems.some((text) => /check-plain: from n1 to n2 .* is UDP 4789 let through both ways\?/.test(text)))
  t.ok(plain.Probes.filter(({ Network }) => Network === 'check-secret').every(({ State }) => State === 'ok'))
  await rule('udp dport 51833-51834')
  const secret = await checked()
  t.ok(secret.Problems.some((text) => /check-secret: from n1 to n2 .* UDP 51833 and 51834 \(WireGuard\)/.test(text)))
  await rule('udp dport 4789 meta length > 1400')
  const short = await checked()
  t.ok(short.Problems.some((text) => /check-plain: from n1 to n2 packets of 1450 bytes do not pass/.test(text)))
  t.ok(short.Problems.some((text) => /from n1 to n2 by IPv6 packets of 1450 bytes do not pass/.test(text)))
  await rule(`ip saddr ${one!.address} tcp dport 2377 tcp flags & (syn | ack) == syn`)
  const { code, stdout, stderr } = await one!.swarmctl(['network', 'check'])
  t.equal(code, 1)
  t.match(stderr.trim(), `n1 cannot reach manager n2 at ${two!.address}:2377/tcp: a firewall seems to drop it`)
  t.notMatch(stdout, /unreachable|below/, 'tunnels and sessions that stand are another matter')
})
