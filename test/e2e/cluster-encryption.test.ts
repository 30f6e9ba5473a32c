// One setting sends all traffic between nodes through WireGuard: without a lost request, and then never in clear.

import t, { type Test } from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { type LostRequest, steadyLoad } from '../../lab/steady-load.ts'
import type { EncryptionJson } from '../../src/api/networks/cluster-encryption.ts'
import { ownLab } from '../soak/support/own-lab.ts'
import { IS_SOAK, soakTest, variants } from '../support/soak.ts'
import { captured } from './support/capture.ts'
import { bareLab, leaveAll } from './support/fresh-cluster.ts'
import { addressesOf, pings } from './support/inside.ts'
import { NetworkLab, shell } from './support/network-lab.ts'

/** what the tasks answer */
const CLEAR = 'hostname='

const lab = await (IS_SOAK ? ownLab(t) : bareLab(t))
const [n1, n2] = lab.hosts as [LabHost, LabHost, LabHost]
let net = await NetworkLab.form(lab, 'worker')

const status = (): Promise<EncryptionJson> => net.cluster.api(n1, 'GET', '/swarmd/encryption')
const ask = (value: string) => net.swarmctl(`swarm update --label-add io.swarmctl.encryption=${value}`)

async function switchTo(value: 'on' | 'off'): Promise<void> {
  await ask(value)
  await net.until(`encryption is ${value}`, async () => (await status()).Stage === value)
}

/** The tunnels' packets while a task asks all replicas, by the virtual address and through a published port. */
async function onTheWire(): Promise<string> {
  const [task] = await net.tasks('plain')
  const asks = ['plain', "$(ip route | awk '/default/ { print $3 }')"].map(
    (to) => `busybox wget -qO- http://${to}:8080/`,
  )
  return captured(lab.name, 'udp', async () => {
    const { stdout, stderr } = await task.exec('sh', '-c', `for i in 1 2 3; do ${asks.join('; ')}; done`)
    if (stdout.split(CLEAR).length !== 7) throw new Error(`not all six requests were answered: ${stderr}`)
  })
}

/** Sends requests to the published port of each node. The result waits for 20 more answers, and tells what was lost. */
function startLoad(t: Test): () => Promise<readonly LostRequest[]> {
  const load = steadyLoad(lab)
  t.teardown(() => load.end())
  const counts = () => load.aimAt(lab.hosts.map(({ address }) => `http://${address}:8080/`))
  return async () => {
    const { answered } = await counts()
    await net.until('more requests are answered', async () => (await counts()).answered > answered + 20)
    return (await counts()).lost
  }
}

t.test('the cluster switches under load without a lost request, and then sends nothing in clear', async (t) => {
  await net.whole()
  const containers = await net.containerIds()
  t.match(await onTheWire(), CLEAR, 'the capture shows answers in clear')
  const lost = startLoad(t)
  await lost()
  await switchTo('on')
  t.match(await ask('on'), 'The traffic between nodes is encrypted.')
  t.same(await lost(), [])
  t.notMatch(await onTheWire(), CLEAR)
  t.ok(await net.whole(), 'packets of full size pass')
  await switchTo('off')
  t.same(await lost(), [])
  t.same(await net.containerIds(), containers)
})

t.test('no program on a node can send frames into an encrypted overlay', async (t) => {
  await net.whole()
  const bytes = 1200
  const wireguard = /100\.97\.[\d.]+/.exec(await shell(n2, 'ip -4 address show swc-wg0a'))?.[0] ?? ''
  const broadcast = n2.address.replace(/\d+$/, '255')
  for (const [network, port, ways] of variants([
    [
      'sealed',
      5789,
      [
        [n1, wireguard],
        [n2, '127.0.0.1'],
        [n2, n2.address],
        [n1, broadcast],
        ['container', wireguard],
      ],
    ],
    [
      'plain',
      4789,
      [
        [n1, n2.address],
        [n1, wireguard],
        [n2, n2.address],
        [n1, broadcast],
      ],
    ],
  ])) {
    if (network === 'plain') await switchTo('on')
    const [from, to] = await net.tasks(network)
    const vni = Number(/vxlanid_list": "(\d+)/.exec(await net.swarmctl(`network inspect ${network}`))?.[1])
    const address = (await addressesOf(to!)).find((one) => one.startsWith('10.0.')) ?? ''
    const received = async (): Promise<number> =>
      JSON.parse(await shell(n2, `ip -n swarmctl -json -statistics link show vx${vni}`))[0].stats64.rx.bytes
    for (const [sender, target] of ways) {
      // a VXLAN header, and a frame between two made-up MAC addresses
      const script = `const packet = Buffer.alloc(${bytes}); packet[0] = 8; packet.writeUIntBE(${vni}, 4, 3)
        packet.write('02000000000102000000000288b5', 8, 'hex')
        const socket = require('dgram').createSocket('udp4').bind(() => {
          socket.setBroadcast(true); socket.send(packet, ${port}, '${target}', () => socket.close()) })`
      const before = await received()
      const { code, stderr } = await (sender === 'container'
        ? n1.docker(['run', '--rm', '--entrypoint', 'node', 'hello:1', '-e', script])
        : sender.exec([process.execPath, '-e', `process.setuid(65534); ${script}`]))
      if (code !== 0) throw new Error(stderr)
      await net.until('a later packet of a task has arrived', () => pings(from, address))
      const who = sender === 'container' ? 'a plain container' : `a user of ${sender.name}`
      t.ok((await received()) - before < bytes / 2, `${who} to ${target}:${port}`)
    }
    if (network === 'plain') await switchTo('off')
  }
})

soakTest('a closed port holds the change and is named, and traffic goes on', async (t) => {
  await shell(n2, 'iptables -I INPUT -p udp --dport 51833:51834 -j DROP')
  await net.swarmctl('service rm sealed')
  await net.swarmctl('network rm sealed')
  await net.until('WireGuard is down', async () => !(await shell(n2, 'ip link')).includes('swc-wg'))
  const lost = startLoad(t)
  t.match(await n1.swarmctl(['swarm', 'update', '--label-add', 'io.swarmctl.encryption=on']), {
    code: 0,
    stderr: /encryption is not on yet/,
  })
  const isNamed = /waits for node n2.*\n.*no WireGuard handshake with n1.*UDP 51833 and 51834/
  await net.until('status names the port', async () => isNamed.test((await n1.swarmctl(['status'])).stdout))
  t.equal((await status()).Stage, 'handshakes')
  await shell(n2, 'iptables -D INPUT -p udp --dport 51833:51834 -j DROP')
  await net.until('encryption is on', async () => (await status()).Stage === 'on')
  t.same(await lost(), [])
})

soakTest('traffic returns after every link has got a strict reverse path filter', async (t) => {
  for (const host of lab.hosts)
    await shell(host, 'for link in swc-wg0a default; do sysctl -qw net.ipv4.conf.$link.rp_filter=1; done')
  t.ok(await net.until('all links work', async () => (await net.check()).Problems.length === 0))
})

soakTest('a firewall behind WireGuard and a link that does not forward are named', async (t) => {
  const said = async (...words: string[]): Promise<string> => {
    const { stdout, stderr } = await n1.swarmctl(words)
    return `${stdout}${stderr}`
  }
  await shell(n2, `nft 'table inet own { chain in { type filter hook input priority 10; udp dport 4789 reject; }; }'`)
  const isNamed = /n2 has a firewall that drops the encrypted.*\n.*chain inet own in drops UDP 4789/
  await net.until('status names the chain', async () => isNamed.test(await said('status')))
  const checked = await said('network', 'check')
  t.match(checked, 'the firewall of n2 drops tunnel packets on its links swc-wg*')
  t.notMatch(checked, '51833')
  await shell(n2, 'nft delete table inet own; sysctl -qw net.ipv4.conf.eth0.forwarding=0')
  await net.until('status names the link', async () => (await said('status')).includes('eth0.forwarding=1'))
  await shell(n2, 'sysctl -qw net.ipv4.conf.eth0.forwarding=1')
  await net.until('all links work', async () => (await net.check()).Problems.length === 0)
})

soakTest('switching off says at once that plain tunnels do not pass', async (t) => {
  const rule = 'INPUT -i eth0 -p udp --dport 4789 -j DROP'
  await shell(n2, `iptables -I ${rule}`)
  const { stderr } = await n1.swarmctl(['swarm', 'update', '--label-add', 'io.swarmctl.encryption=off'])
  t.match(stderr, /4789.*encrypt again/s)
  await shell(n2, `iptables -D ${rule}`)
  await switchTo('on')
})

soakTest('nothing goes in clear after a lost device, lost rules, new keys and a power cut', async (t) => {
  const works = () => net.until('all links work', async () => (await net.check()).Problems.length === 0)
  const wire = await captured(lab.name, 'udp port 4789', async () => {
    const lost = startLoad(t)
    await lost()
    await shell(n2, 'ip link delete swc-wg0a; nft flush ruleset')
    await works()
    await net.swarmctl('network rotate-keys')
    await net.until('the new key is in use', async () => (await shell(n2, 'ip route')).includes('swc-wg0b'))
    await n2.powerOff()
    await n2.powerOn()
    await net.tasks('plain')
    await works()
  })
  t.ok(wire.length < 100, `the capture is empty but for its header: ${wire.length} bytes`)
})

/** Addresses for documentation, on the lab's own switch. */
const publicOf = ({ plan }: LabHost): string => `203.0.113.${10 + plan.number}`
const problems = async (): Promise<string> => (await n1.swarmctl(['status'])).stdout
const firewall = (rule: string): string =>
  `nft 'table inet own; delete table inet own; table inet own { chain in { type filter hook input priority 10; ${rule}; }; }'`
const SMALL_ONLY = 'udp dport 51833-51834 meta length > 1000 drop'

soakTest('on public addresses, traffic moves by itself, but only through tunnels that carry it', async (t) => {
  await leaveAll(lab)
  for (const host of lab.hosts) await shell(host, `ip addr add ${publicOf(host)}/24 dev eth0`)
  await shell(n2, firewall(SMALL_ONLY))
  net = await NetworkLab.form(lab, 'worker', publicOf)
  // This MTU does not fall with the others.
  await net.swarmctl('network create -d overlay --opt com.docker.network.driver.mtu=1450 wide')
  await net.swarmctl(
    'service create -d --no-resolve-image -l io.swarmctl.pull-policy=never --name wide --mode global --network wide hello:1',
  )
  const [from, to] = await net.tasks('wide')
  const containers = await net.containerIds()
  const lost = startLoad(t)
  for (const [rule, cause] of [
    [SMALL_ONLY, /in clear.*\n.*only small packets/],
    ['iifname "swc-wg*" udp dport 4789 drop', /in clear.*\n.*no overlay packet.*UDP 4789/],
  ] as const) {
    await shell(n2, firewall(rule))
    await net.until('status names the cause', async () => cause.test(await problems()))
    t.equal((await status()).Stage, 'handshakes')
  }
  await ask('off')
  t.notMatch(await problems(), 'in clear')
  await shell(n2, firewall('iifname "swc-wg*" udp dport 4789 ct state != new drop'))
  await net.swarmctl('swarm update --label-rm io.swarmctl.encryption')
  await net.until('encryption is on', async () => (await status()).Stage === 'on')
  t.same(await lost(), [])
  t.same(await net.containerIds(), containers)
  t.notMatch(await onTheWire(), CLEAR)
  const address = (await addressesOf(to!)).find((one) => one.startsWith('10.0.')) ?? ''
  t.match(
    await from.exec('busybox', 'ping', '-c', '3', '-s', '1422', address),
    { code: 0 },
    'packets of 1450 bytes pass',
  )
})

soakTest('nodes with IPv6 addresses encrypt too', async (t) => {
  await leaveAll(lab)
  const addressOf = ({ plan }: LabHost): string => `fd99::${plan.number}`
  for (const host of lab.hosts)
    await shell(host, `sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0; ip addr add ${addressOf(host)}/64 dev eth0 nodad`)
  net = await NetworkLab.form(lab, 'worker', addressOf)
  await net.whole()
  const lost = startLoad(t)
  await lost()
  await switchTo('on')
  t.same(await lost(), [])
  t.notMatch(await onTheWire(), CLEAR)
  t.ok(await net.whole())
})
