// The kernel's part of the data plane on hosts that are network namespaces. Needs root, but no engine.

import { execFileSync, spawn } from 'node:child_process'
import t from 'tap'
import { type DataPlaneKey, type DataPlaneRecord, dataPlaneKey } from '../../src/api/networks/data-plane.ts'
import { hostCommand } from '../../src/overlay/kernel/commands.ts'
import { KernelDataPlane } from '../../src/overlay/kernel/kernel-data-plane.ts'
import { bridgePort, containerPort, dataPlaneConfig, peerMark } from '../../src/overlay/records/data-plane-config.ts'
import { DesiredStore } from '../../src/overlay/records/desired-state.ts'
import { forwardProblems } from '../../src/overlay/report/forward-policy.ts'
import { BALANCED_TABLE } from '../../src/overlay/rules/balanced-replies.ts'
import { endpoint, INGRESS, localOf, network, peer } from '../overlay/support/records.ts'
import { firstOrRest, quickTest, soakTest } from '../support/soak.ts'
import { inNamespace, ip, type KernelHost, KernelLab, pings } from './support/kernel-hosts.ts'
import { FILE_TIMEOUT_MS } from './support/shared-lab.ts'
import { waitFor } from './support/wait-for.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const front = network('front', 4097, {
  subnets: [
    { subnet: '10.0.1.0/24', gateway: '10.0.1.1' },
    { subnet: 'fd00:1::/64', gateway: 'fd00:1::1' },
  ],
})
const FORWARDING = ['net.ipv4.ip_forward', 'net.ipv6.conf.all.forwarding']
const addresses = ({ number }: { readonly number: number }) => [`10.0.1.${number + 4}`, `fd00:1::${number + 4}`]

quickTest('containers on two nodes reach each other over an overlay with IPv4 and IPv6', async (t) => {
  const lab = new KernelLab('a', [1, 2])
  t.teardown(() => lab.down())
  const [one, two] = await lab.overlay(front, addresses)
  if (!one || !two) throw new Error('no hosts')
  const neighbour = localOf(endpoint('n', 'front', 1, ['10.0.1.77', 'fd00:1::77']))
  const beside = localOf(endpoint('b', 'front', 1, ['10.0.1.78']))
  const second = localOf(endpoint('s', 'front', 1, ['10.0.1.79']))
  const [{ device, mtu }] = await Promise.all([one.dataPlane.attach(neighbour), one.dataPlane.attach(beside)])
  const refused = localOf(endpoint('r', 'front', 1, ['10.0.1.80']))
  ip('-n', one.host.namespace, 'link', 'add', containerPort(refused.endpointId), 'type', 'bridge')
  await Promise.all([
    t.rejects(one.dataPlane.attach(refused), { code: 'KERNEL_REFUSED' }, 'the name of its link is taken'),
    one.dataPlane.attach(second),
  ])
  for (const local of [beside, second]) {
    const container = lab.container(one.host, containerPort(local.endpointId), local, 24)
    t.ok(await pings(container, '10.0.1.5'), 'a link that was asked for together with another works')
  }
  t.equal(mtu, 1450)
  t.same(await one.dataPlane.attach(neighbour), { device, mtu }, 'a repeated call has the same result')
  lab.container(one.host, device, neighbour, 24)
  t.ok(await pings(one.container, '10.0.1.6'), 'to the other node')
  t.ok(await pings(two.container, '10.0.1.5'), 'and back')
  t.ok(await pings(one.container, '10.0.1.77'), 'on one node')
  t.ok(await pings(one.container, '10.0.1.1'), 'the gateway')
  t.ok(await pings(one.container, 'fd00:1::6'), 'IPv6 to the other node')
  t.ok(await pings(one.container, 'fd00:1::77'), 'IPv6 on one node')
  t.ok(await pings(one.container, 'fd00:1::1'), 'IPv6 gateway')
  for (const namespace of [one.host.namespace, one.host.config.namespace]) {
    const seconds = inNamespace(namespace, 'sysctl', '-n', 'net.netfilter.nf_conntrack_tcp_timeout_close_wait')
    t.equal(seconds, '3600\n', 'a half-closed connection stays for an hour')
  }
  for (const { dataPlane } of [one, two]) t.same(await dataPlane.audit(), [], 'nothing to repair')
  await one.dataPlane.detach(neighbour.endpointId)
  await one.dataPlane.detach(neighbour.endpointId)
  const out = localOf({ networkId: 'egress', addresses: ['100.96.0.9'] })
  await one.dataPlane.attach(out)
  await one.dataPlane.detach(out.endpointId)
  await one.dataPlane.apply(one.store.state, undefined)
  t.same(await one.dataPlane.audit(), [], 'also after end points were removed')
  t.match(
    ip('-n', one.host.config.namespace, 'link', 'show', 'brg'),
    'mtu 1450',
    'a bridge without ports keeps its MTU',
  )
})

soakTest("the two ends of a container's link never have the same index, which would delay its carrier", async (t) => {
  const lab = new KernelLab('i', [1])
  t.teardown(() => lab.down())
  const [one] = await lab.overlay(front, addresses)
  if (!one) throw new Error('no host')
  const { namespace } = one.host
  // both namespaces then continue to count from the same number
  for (const each of [namespace, one.host.config.namespace]) {
    for (let number = 0; !/^20:/m.test(ip('-n', each, '-o', 'link', 'show')); number++) {
      ip('-n', each, 'link', 'add', `counted${number}`, 'type', 'bridge')
    }
  }
  const { device } = await one.dataPlane.attach({
    ...one.local,
    endpointId: 'd'.repeat(64),
    mac: '',
    addresses: ['10.0.1.77'],
  })
  const [, own, other] = /^(\d+): \S+@if(\d+)/.exec(ip('-n', namespace, '-o', 'link', 'show', device)) ?? []
  t.not(own, other)
})

soakTest('a node behind a 1:1 NAT reaches the others', async (t) => {
  const lab = new KernelLab('n', [1, 2])
  t.teardown(() => lab.down())
  const [one, two] = await lab.overlay(front, addresses)
  if (!one || !two) throw new Error('no hosts')
  lab.putBehindNat(two.host, '10.78.0.52')
  const tunnel = () => ip('-n', two.host.config.namespace, '-d', '-o', 'link', 'show', 'vxg')
  await two.dataPlane.audit()
  t.match(tunnel(), `local ${two.host.address}`, 'an address that is lost stays the source, as it may belong to a VPN')
  await two.dataPlane.close()
  const behind = two.host.dataPlane()
  await behind.open(two.store.state, [two.local])
  t.ok(await pings(two.container, '10.0.1.5'), 'on an overlay')
  t.ok(await pings(one.host.config.namespace, '100.64.4.1'), 'on the ingress network')
  const before = tunnel()
  await behind.close()
  await two.host.dataPlane().open(two.store.state, [two.local])
  t.equal(tunnel(), before, 'a restart keeps the tunnels')
})

soakTest('a node with a smaller MTU changes the MTU everywhere, also in running containers', async (t) => {
  const lab = new KernelLab('m', [1, 2])
  t.teardown(() => lab.down())
  const running = await lab.overlay(front, addresses)
  const mtuOf = (namespace: string, device: string) =>
    /mtu (\d+)/.exec(ip('-n', namespace, 'link', 'show', device))?.[1]
  for (const [underlay, mtu] of [
    [1400, '1350'],
    [9001, '8951'],
    [1450, '1400'],
  ] as const) {
    lab.setUnderlayMtu(underlay)
    for (const { host, dataPlane, store, container } of running) {
      const set = lab.hosts.map(({ peer: one }) => ({ kind: 'peer' as const, peer: { ...one, mtu: underlay } }))
      const changed = store.apply({ self: host.self, revision: 2, complete: false, set, removed: [] })
      await dataPlane.apply(store.state, changed)
      t.equal(mtuOf(container, 'eth0'), mtu, `at ${underlay}`)
      t.same(await dataPlane.audit(), [])
    }
    // with 28 bytes of ICMP and IPv4 headers the packet fills the MTU; it must pass without fragmentation
    const [one] = running
    const size = String(Number(mtu) - 28)
    const out = inNamespace(one?.container ?? '', 'busybox', 'ping', '-c', '1', '-W', '2', '-s', size, '10.0.1.6')
    t.match(out, ' 0% packet loss')
  }
})

t.test('damage by other programs is repaired at once', async (t) => {
  const lab = new KernelLab('d', [1, 2])
  t.teardown(() => lab.down())
  const [one] = await lab.overlay(front, addresses)
  if (!one) throw new Error('no host')
  const { namespace: dataPlane } = one.host.config
  const breaks: Readonly<Record<string, () => void>> = {
    'a tunnel is deleted': () => void ip('-n', dataPlane, 'link', 'del', 'vx4097'),
    'a bridge is deleted': () => void ip('-n', dataPlane, 'link', 'del', 'br4097'),
    'a bridge is down': () => void ip('-n', dataPlane, 'link', 'set', 'br4097', 'down'),
    'the rules are flushed': () => void inNamespace(dataPlane, 'nft', 'flush', 'ruleset'),
    'a chain is flushed': () => void inNamespace(dataPlane, 'nft', 'flush', 'chain', 'inet', 'swarmctl', 'forward'),
    'neighbours are flushed': () => void ip('-n', dataPlane, 'neigh', 'flush', 'dev', 'vx4097', 'nud', 'permanent'),
    'a tunnel entry is deleted': () =>
      void inNamespace(dataPlane, 'bridge', 'fdb', 'del', '02:42:0a:00:01:06', 'dev', 'vx4097', 'self'),
    'a route of replies is deleted': () => void ip('-n', dataPlane, 'route', 'flush', 'table', '10002'),
    "a container's link is deleted": () => void ip('-n', dataPlane, 'link', 'del', bridgePort(one.local.endpointId)),
    'the link to the host is deleted': () => void ip('-n', one.host.namespace, 'link', 'del', one.host.config.hostLink),
    "the host's rules are flushed": () => void inNamespace(one.host.namespace, 'nft', 'flush', 'ruleset'),
    "a chain of the host's is deleted": () => {
      const chain = `chain inet ${one.host.config.hostTable} forward`
      inNamespace(one.host.namespace, 'nft', `flush ${chain}; delete ${chain}`)
    },
    "a chain of the host's is flushed": () =>
      void inNamespace(one.host.namespace, 'nft', 'flush', 'chain', 'inet', one.host.config.hostTable, 'forward'),
    "a rule of the host's is deleted": () => {
      const chain = ['chain', 'inet', one.host.config.hostTable, 'input']
      const rule = / # handle (\d+)\n\t}/.exec(inNamespace(one.host.namespace, 'nft', '-a', 'list', ...chain))
      inNamespace(one.host.namespace, 'nft', 'delete', 'rule', ...chain.slice(1), 'handle', rule?.[1] ?? '')
    },
    "a set of the host's is flushed": () =>
      void inNamespace(one.host.namespace, 'nft', 'flush', 'set', 'inet', one.host.config.hostTable, 'nodes4'),
    "the host's table is flushed": () =>
      void inNamespace(one.host.namespace, 'nft', 'flush', 'table', 'inet', one.host.config.hostTable),
    'the table of balanced connections is flushed': () =>
      void inNamespace(dataPlane, 'nft', 'flush', 'table', 'bridge', BALANCED_TABLE),
    "the host's table is deleted": () =>
      void inNamespace(one.host.namespace, 'nft', 'delete', 'table', 'inet', one.host.config.hostTable),
    'the namespace has lost its name': () => void ip('netns', 'del', dataPlane),
  }
  for (const [what, breakIt] of firstOrRest(Object.entries(breaks))) {
    one.drift.length = 0
    const { repairs } = one.dataPlane
    breakIt()
    if (what.startsWith('the namespace')) one.drift.push(...(await one.dataPlane.audit()))
    // without an audit, since nothing calls it here
    await waitFor(`noticed: ${what}`, () => Promise.resolve(one.drift.length > 0), 10_000)
    t.ok(one.dataPlane.repairs > repairs, 'counted')
    t.ok(await pings(one.container, '10.0.1.6'), `${what}: ${one.drift[0]?.what}`)
    t.same(await one.dataPlane.audit(), [], 'nothing left to repair')
  }
  ip('netns', 'del', dataPlane)
  const more = localOf(endpoint('more', 'front', 1, ['10.0.1.40']))
  await t.rejects(one.dataPlane.attach(more), { code: 'KERNEL_REFUSED' }, 'refused while the namespace is missing')
  await waitFor('mended', async () => (await one.dataPlane.attach(more)).device, 10_000)
  await one.dataPlane.detach(more.endpointId)
  t.ok(await pings(one.container, '10.0.1.6'), 'the other container is still reachable')
  t.same(await one.dataPlane.audit(), [])
})

quickTest('what a host changes is repaired or named', async (t) => {
  const lab = new KernelLab('h', [1])
  t.teardown(() => lab.down())
  const [one] = await lab.overlay(front, addresses)
  if (!one) throw new Error('no hosts')
  const { dataPlane, store, host } = one
  const onHost = (...argv: readonly string[]): string => inNamespace(host.namespace, ...argv)

  await t.test('an older copy of the table is replaced, also right after a change', async (t) => {
    const table = () => onHost('nft', '-s', 'list', 'table', 'inet', host.config.hostTable)
    const other = { kind: 'peer', id: peer(9, '10.78.0.9').nodeId } as const
    const move = (address: string, revision: number, removed: readonly (typeof other)[] = []) => {
      const set = removed.length > 0 ? [] : [{ kind: 'peer', peer: peer(9, address) } as const]
      return dataPlane.apply(store.state, store.apply({ self: host.self, revision, complete: false, set, removed }))
    }
    for (const [at, start] of ['flush ruleset\n', ''].entries()) {
      await move('10.78.0.9', 3 * at + 2)
      const saved = table()
      await move('', 3 * at + 3, [other])
      await dataPlane.audit()
      await move('10.78.0.10', 3 * at + 4)
      onHost('nft', `${start}${saved}`)
      await dataPlane.audit()
      t.same(table().match(/10\.78\.0\.(9|10)\b/g), ['10.78.0.10'], start || 'without a flush')
    }
    t.same(await dataPlane.audit(), [], 'then nothing is left to repair')
  })

  await t.test('the settings of our links are restored', async (t) => {
    onHost('ip', 'link', 'add', 'swc-wg0b', 'type', 'bridge')
    const [filter, forwarding] = ['net.ipv4.conf.swc-wg0b.rp_filter', 'net.ipv4.conf.fab0.forwarding']
    onHost('sysctl', '-qw', `${filter}=1`, `${forwarding}=0`)
    await dataPlane.audit()
    t.equal(onHost('sysctl', '-n', filter, forwarding), '2\n1\n')
  })

  const tunnels = [{ links: ['swc-wg0a', 'swc-wg0b'], port: 4789, states: ['untracked', 'new'] as const }]
  const problems = () =>
    forwardProblems(hostCommand(`/run/netns/${host.namespace}`), { ...host.config, address: host.address, tunnels })

  await t.test("forwarding on the host's own link is named, and left alone", async (t) => {
    onHost('sysctl', '-qw', 'net.ipv4.conf.eth0.forwarding=0')
    await dataPlane.audit()
    t.match(await problems(), [{ code: 'FORWARDING_OFF', message: 'sysctl -w net.ipv4.conf.eth0.forwarding=1' }])
    onHost('sysctl', '-qw', 'net.ipv4.conf.eth0.forwarding=1')
    t.same(await problems(), [])
    onHost('ip', 'link', 'add', 'spare', 'up', 'type', 'bridge')
    onHost('ip', 'route', 'append', 'default', 'dev', 'eth0', 'metric', '100')
    onHost('ip', 'route', 'add', 'default', 'dev', 'spare', 'metric', '9000')
    onHost('sysctl', '-qw', 'net.ipv4.conf.spare.forwarding=0')
    t.same(await problems(), [], 'a link with a fallback route carries nothing')
  })

  await t.test('an input chain is named only if it certainly drops what comes out of WireGuard', async (t) => {
    const usual = 'policy drop; ct state invalid drop; ct state established,related accept; tcp dport 22 accept'
    for (const [rules, isNamed] of [
      ['udp dport 4789 reject', true],
      [`${usual}; udp dport { 51833, 51834 } accept`, true],
      [`${usual}; iifname "eth0" udp dport 4789 accept`, true],
      [`${usual}; udp dport 4789 accept`, false],
      [`${usual}; ct state new udp dport 4789 accept`, false],
      [`${usual}; ct state untracked accept`, false],
      [`${usual}; udp dport 4000-5000 accept`, false],
      [`${usual}; meta l4proto { tcp, udp } th dport 4789 accept`, false],
      [`${usual}; ip saddr 10.78.0.0/24 accept`, false],
      [`${usual}; iifname "swc-wg*" udp dport { 4789, 5789 } accept`, false],
      ['iifname "eth0" udp dport 4789 drop; udp dport 53 drop; tcp dport 4789 drop', false],
    ] as const) {
      onHost('nft', `table inet own { chain c { type filter hook input priority 0; ${rules}; }; }`)
      t.same(
        (await problems()).map(({ code }) => code),
        isNamed ? ['TUNNEL_DROPPED'] : [],
        rules,
      )
      onHost('nft', 'delete table inet own')
    }
  })
})

quickTest("the guard of the tunnels spares the host's own traffic", async (t) => {
  const lab = new KernelLab('u', [1, 2])
  t.teardown(() => lab.down())
  const [one, two] = await lab.overlay(front, addresses)
  if (!one || !two) throw new Error('no hosts')
  const { dataPlane, store, host } = one
  /** The kernel tells the sender at once if a rule drops its datagram. */
  const send = (address: string, port: number): string =>
    inNamespace(host.namespace, 'bash', '-c', `echo 2>&1 >/dev/udp/${address}/${port} && echo sent || :`).trim()

  await t.test('a VXLAN of the host may use the port of unencrypted overlays', async (t) => {
    for (const { namespace, number } of lab.hosts) {
      const other = number === 1 ? two.host : host
      ip('-n', namespace, ...`link add own up type vxlan id 7 remote ${other.address} dstport 4789`.split(' '))
      ip('-n', namespace, 'addr', 'add', `192.168.7.${number}/24`, 'dev', 'own')
    }
    t.ok(await pings(host.namespace, '192.168.7.2'))
  })

  await t.test('programs may use the port of encrypted networks on loopback while nothing is encrypted', async (t) => {
    let revision = 1
    const change = (set: readonly DataPlaneRecord[], removed: readonly DataPlaneKey[]) =>
      dataPlane.apply(
        store.state,
        store.apply({ self: host.self, revision: ++revision, complete: false, set, removed }),
      )
    t.equal(send('127.0.0.1', 5789), 'sent')
    t.not(send(two.host.address, 5789), 'sent', 'another node may have an encrypted network')
    const subnets = [{ subnet: '10.0.2.0/24', gateway: '10.0.2.1' }]
    for (const record of [
      { kind: 'overlay-network', network: network('sealed', 4098, { encrypted: true, subnets }) },
      { kind: 'end-point', endpoint: endpoint('far', 'ingress', 2, ['100.64.4.9'], { encrypted: true }) },
    ] as const) {
      await change([record], [])
      t.not(send('127.0.0.1', 5789), 'sent', `an encrypted ${record.kind}`)
      await change([], [dataPlaneKey(record)])
      t.equal(send('127.0.0.1', 5789), 'sent')
    }
  })
})

soakTest('after the monitor of the rules was killed, changes by other programs are still repaired', async (t) => {
  const lab = new KernelLab('w', [1])
  t.teardown(() => lab.down())
  const [one] = await lab.overlay(front, addresses)
  if (!one) throw new Error('no host')
  const { namespace: dataPlane } = one.host.config
  for (const pid of execFileSync('pgrep', ['-P', String(process.pid), '-x', 'nft'], { encoding: 'utf8' }).split('\n')) {
    if (pid !== '') process.kill(Number(pid), 'SIGKILL')
  }
  const flush = () => void inNamespace(dataPlane, 'nft', 'flush', 'chain', 'inet', 'swarmctl', 'forward')
  const isWhole = () =>
    inNamespace(dataPlane, 'nft', 'list', 'chain', 'inet', 'swarmctl', 'forward').includes('overlays')
  for (const when of ['meanwhile', 'afterwards']) {
    one.drift.length = 0
    flush()
    await waitFor(`mended ${when}`, () => Promise.resolve(isWhole() && one.drift.length > 0), 10_000)
  }
  t.same(await one.dataPlane.audit(), [])
})

quickTest('a restart takes over the existing links and rules without losing a packet', async (t) => {
  const lab = new KernelLab('r', [1, 2])
  t.teardown(() => lab.down())
  const [one] = await lab.overlay(front, addresses)
  if (!one) throw new Error('no host')
  const lost = localOf(endpoint('lost', 'front', 1, ['10.0.1.99']))
  const { device } = await one.dataPlane.attach(lost)
  const back = network('back', 4098, { subnets: [{ subnet: '10.0.2.0/24', gateway: '10.0.2.1' }] })
  const change = { self: one.host.self, revision: 2, complete: false, removed: [] }
  const added = one.store.apply({ ...change, set: [{ kind: 'overlay-network', network: back }] })
  await one.dataPlane.apply(one.store.state, added)
  const ping = spawn('nsenter', [`--net=/run/netns/${one.container}`, ...['busybox', 'ping', '-i', '0.01', '10.0.1.6']])
  t.teardown(() => ping.kill('SIGKILL'))
  let output = ''
  ping.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString()
  })
  const ended = new Promise((resolve) => ping.on('close', resolve))
  await waitFor('traffic', () => Promise.resolve(output.includes('seq=10')), 10_000)
  await one.dataPlane.close()
  one.store.apply({ ...change, set: [], removed: [{ kind: 'overlay-network', id: 'back' }] })
  const again = one.host.dataPlane()
  await again.open(one.store.state, [one.local])
  t.same(await again.audit(), [])
  const replies = output.length
  await waitFor('more traffic', () => Promise.resolve(output.length > replies + 500), 10_000)
  ping.kill('SIGKILL') // after SIGINT, busybox may print its last line twice
  await ended
  const answered = [...output.matchAll(/ seq=(\d+) /g)].map((match) => Number(match[1]))
  t.strictSame(
    answered,
    answered.map((_, at) => at),
    'every request is answered, except one that may have been in transit at the end',
  )
  const links = ip('-n', one.host.config.namespace, '-br', 'link', 'show')
  t.notMatch(links, 'br4098', 'a network that was removed meanwhile is gone')
  t.throws(
    () => ip('-n', one.host.namespace, 'link', 'show', device),
    "a container's link that nobody knows is removed",
  )
})

soakTest('after its complete removal the data plane comes back, with the links of running containers', async (t) => {
  const lab = new KernelLab('g', [1, 2])
  t.teardown(() => lab.down())
  const [one] = await lab.overlay(front, addresses)
  if (!one) throw new Error('no host')
  const out = localOf({ networkId: 'egress', addresses: ['100.96.0.9'] })
  const egress = { ...out, sandbox: `/run/netns/${one.container}` }
  const { device } = await one.dataPlane.attach(egress)
  ip('-n', one.host.namespace, 'link', 'set', device, 'netns', one.container, 'name', 'eth1', 'address', out.mac)
  await one.dataPlane.close()
  await KernelDataPlane.remove(one.host.config, `/run/netns/${one.host.namespace}`)
  await KernelDataPlane.remove(one.host.config, `/run/netns/${one.host.namespace}`)
  t.notOk(await pings(one.container, '10.0.1.6'))
  t.notMatch(inNamespace(one.host.namespace, 'ip', '-br', 'link'), 'fab0', 'nothing is left on the host')
  t.equal(inNamespace(one.host.namespace, 'nft', 'list', 'tables').includes('swarmctl'), false)
  t.notMatch(inNamespace(one.host.namespace, 'iptables', '-S', 'FORWARD'), 'fab0')
  const again = one.host.dataPlane()
  await again.open(one.store.state, [one.local, egress, localOf(endpoint('dead', 'front', 1, ['10.0.1.50']))])
  t.ok(await pings(one.container, '10.0.1.6'))
  t.ok(await pings(one.container, 'fd00:1::6'))
  t.ok(await pings(one.container, one.host.address), 'also the host through the gateway')
  t.same(await again.audit(), [])
})

quickTest(
  'a host that did not forward packets forwards those of the data plane only; other hosts continue; a foreign link is left alone',
  async (t) => {
    const lab = new KernelLab('h', [1, 2, 3])
    t.teardown(() => lab.down())
    const [closed, open, taken] = lab.hosts
    if (!closed || !open || !taken) throw new Error('no hosts')
    const forwards = (host: KernelHost) =>
      inNamespace(host.namespace, 'sysctl', '-n', ...FORWARDING)
        .split('\n')
        .join(' ')
    for (const [host, value] of [
      [closed, 0],
      [open, 1],
    ] as const) {
      inNamespace(host.namespace, 'sysctl', '-qw', ...FORWARDING.map((name) => `${name}=${value}`))
      const [near, beside, far] = [
        lab.neighbour(host, 'lan', 1, 2),
        lab.neighbour(host, 'lan', 1, 3),
        lab.neighbour(host, 'wan', 2, 2),
      ]
      const reaches = (other: typeof near) => Promise.all(other.addresses.map((one) => pings(near.namespace, one)))
      const dataPlane = host.dataPlane()
      await dataPlane.open(new DesiredStore().state, [])
      t.same(await reaches(beside), [true, true], `within a bridge, where it was ${value}`)
      t.same(await reaches(far), [value === 1, value === 1], `between two links, where it was ${value}`)
      for (const tool of ['iptables', 'ip6tables']) inNamespace(host.namespace, tool, '-A', 'FORWARD', '-j', 'ACCEPT')
      await dataPlane.audit()
      t.same(await reaches(far), [true, true], 'with a later rule of the owner')
      t.equal(forwards(host).trim(), '1 1')
    }
    ip('-n', taken.namespace, 'link', 'add', 'fab0', 'type', 'bridge')
    await t.rejects(taken.dataPlane().open(new DesiredStore().state, []), { code: 'LINK_TAKEN' })
    t.match(ip('-n', taken.namespace, 'link', 'show', 'fab0'), 'fab0')
  },
)

soakTest(
  'a network that the kernel refuses is reported, does not affect others, and works as soon as possible',
  async (t) => {
    const lab = new KernelLab('c', [1, 2])
    t.teardown(() => lab.down())
    const [one] = await lab.overlay(front, addresses)
    if (!one) throw new Error('no host')
    inNamespace(one.host.namespace, ...'ip link add foreign type vxlan id 4098 local 10.78.0.1 dstport 4789'.split(' '))
    ip('-n', one.host.namespace, 'link', 'set', 'foreign', 'up')
    const back = network('back', 4098, { subnets: [{ subnet: '10.0.2.0/24', gateway: '10.0.2.1' }] })
    const other = endpoint('x', 'back', 2, ['10.0.2.9'])
    const set: readonly DataPlaneRecord[] = [
      { kind: 'overlay-network', network: back },
      { kind: 'end-point', endpoint: other },
    ]
    const changed = one.store.apply({ self: one.host.self, revision: 2, complete: false, set, removed: [] })
    await one.dataPlane.apply(one.store.state, changed)
    t.ok(await pings(one.container, '10.0.1.6'), 'other networks work')
    t.match(one.dataPlane.problems, [
      {
        code: 'NETWORK_UNUSABLE',
        subject: 'back',
        message: /^cannot create network back on this node: .*already exists/,
      },
    ])
    const place = localOf(endpoint('y', 'back', 1, ['10.0.2.8']))
    await t.rejects(one.dataPlane.attach(place), { code: 'NETWORK_UNUSABLE' })
    t.same(await one.dataPlane.audit(), [], 'reported once')
    ip('-n', one.host.namespace, 'link', 'del', 'foreign')
    t.match(await one.dataPlane.audit(), [{ what: /^link vx4098/, repaired: true }, Object, Object, Object, Object])
    t.same(one.dataPlane.problems, [])
    await one.dataPlane.attach(place)
  },
)

soakTest('nothing remains of a container whose link the kernel refused', async (t) => {
  const lab = new KernelLab('l', [1])
  t.teardown(() => lab.down())
  const [one] = await lab.overlay(front, addresses)
  if (!one) throw new Error('no host')
  const { namespace, config } = one.host
  const ports = [{ protocol: 'tcp', published: 8080, target: 80 }] as const
  const local = { ...localOf(endpoint('x', 'ingress', 1, ['100.64.2.9'])), ports }
  const published = () => inNamespace(namespace, 'nft', 'list', 'set', 'inet', config.hostTable, 'ports')
  ip('-n', namespace, 'link', 'add', containerPort(local.endpointId), 'type', 'bridge')
  await t.rejects(one.dataPlane.attach(local), { code: 'KERNEL_REFUSED', message: /File exists/ })
  t.notMatch(published(), '8080', 'its port is not published')
  ip('-n', namespace, 'link', 'del', containerPort(local.endpointId))
  await one.dataPlane.attach(local)
  t.match(published(), '8080')
  await one.dataPlane.detach(local.endpointId)
  t.notMatch(published(), '8080')
  t.same(await one.dataPlane.audit(), [])
})

soakTest("1,000 nodes and 10,000 end points, with node numbers around the kernel's own routing tables", async (t) => {
  const lab = new KernelLab('s', [300])
  t.teardown(() => lab.down())
  const [host] = lab.hosts
  if (!host) throw new Error('no host')
  const numbers = Array.from({ length: 1000 }, (_, at) => at + 1)
  const wide = network('wide', 4097, { subnets: [{ subnet: '10.0.0.0/16', gateway: '10.0.0.1' }] })
  const addressOf = (at: number) => `10.0.${16 + (at >> 8)}.${at & 255}`
  const set: readonly DataPlaneRecord[] = [
    ...numbers.map((number) => ({
      kind: 'peer' as const,
      peer: number === 300 ? host.peer : peer(number, `10.79.${number >> 8}.${number & 255}`),
    })),
    { kind: 'overlay-network', network: INGRESS },
    { kind: 'overlay-network', network: wide },
    ...Array.from({ length: 10_000 }, (_, at) => ({
      kind: 'end-point' as const,
      endpoint: endpoint(`t${at}`, 'wide', (at % 1000) + 1, [addressOf(at)]),
    })),
  ]
  const store = new DesiredStore()
  const dataPlane = host.dataPlane()
  await dataPlane.open(store.state, [])
  const changed = store.apply({ self: host.self, revision: 1, complete: true, set, removed: [] })
  const startMs = performance.now()
  await dataPlane.apply(store.state, changed)
  t.comment(`all: ${Math.round(performance.now() - startMs)} ms`)
  t.same(await dataPlane.audit(), [], 'nothing to repair')
  const times: number[] = []
  for (let round = 0; round < 10; round++) {
    const moved = endpoint('t1', 'wide', 153 + round, [addressOf(1)])
    const keys = store.apply({
      self: host.self,
      revision: 2 + round,
      complete: false,
      set: [{ kind: 'end-point', endpoint: moved }],
      removed: [],
    })
    const beganMs = performance.now()
    await dataPlane.apply(store.state, keys)
    times.push(performance.now() - beganMs)
  }
  times.sort((a, b) => a - b)
  t.comment(`one change: median ${times[5]?.toFixed(1)} ms, most ${times.at(-1)?.toFixed(1)} ms`)
  t.same(await dataPlane.audit(), [], 'also after changes')
  const { namespace } = host.config
  for (const number of [153, 154, 155, 1, 1000]) {
    const mark = `0x${peerMark(number).toString(16)}`
    const route = ip('-n', namespace, 'route', 'get', '198.51.100.9', 'mark', mark)
    t.match(
      route,
      `via 100.${64 + (number >> 7)}.${(number * 2) & 255}.1 dev vxg table ${10_000 + number}`,
      `node ${number}`,
    )
  }
  t.match(
    ip('-n', namespace, 'route', 'get', '198.51.100.9'),
    'dev up0',
    'packets without a mark leave through the host',
  )
  const auditMs = performance.now()
  await dataPlane.apply(store.state, undefined)
  t.comment(`everything compared and loaded anew: ${Math.round(performance.now() - auditMs)} ms`)
})

soakTest('two nodes in one host namespace share a network, each with its own data plane and port', async (t) => {
  const lab = new KernelLab('t', [1])
  t.teardown(async () => {
    for (const { config } of nodes) ip('netns', 'del', config.namespace)
    await lab.down()
  })
  const [host] = lab.hosts
  if (!host) throw new Error('no host')
  const nodes = [0, 1].map((instance) => {
    const number = instance + 1
    const port = 4789 + 10 * instance
    const namespace = `${host.namespace}i${instance}`
    const config = dataPlaneConfig({ instance, dataPathPort: port, namespace })
    const own = endpoint(`t${number}`, 'front', number, addresses({ number }))
    return { config, peer: peer(number, host.address, { port }), own, dataPlane: host.dataPlane({ config }) }
  })
  const set: readonly DataPlaneRecord[] = [
    ...nodes.map((node) => ({ kind: 'peer', peer: node.peer }) as const),
    { kind: 'overlay-network', network: INGRESS },
    { kind: 'overlay-network', network: front },
    ...nodes.map(({ own }) => ({ kind: 'end-point', endpoint: own }) as const),
  ]
  const containers: string[] = []
  for (const { own: placed, dataPlane, peer: self } of nodes) {
    const store = new DesiredStore()
    await dataPlane.open(store.state, [])
    const { number, nodeId } = self
    const own = { nodeId, number, address: host.address, dataPathPort: 4789 }
    const changed = store.apply({ self: own, revision: 1, complete: true, set, removed: [] })
    await dataPlane.apply(store.state, changed)
    const local = localOf(placed)
    const { device } = await dataPlane.attach(local)
    containers.push(lab.container(host, device, local, 24))
  }
  t.ok(await pings(containers[0] ?? '', '10.0.1.6'))
  t.ok(await pings(containers[1] ?? '', 'fd00:1::5'))
  for (const { dataPlane } of nodes) t.same(await dataPlane.audit(), [])
})
