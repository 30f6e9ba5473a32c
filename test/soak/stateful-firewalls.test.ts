// Tunnels pass a host's firewall that decides by conntrack's states, and cost the host few entries for each peer. The hosts are
// network namespaces without engines.

import t, { type Test } from 'tap'
import { inNamespace, KernelLab, pings, type RunningHost, type Underlay } from '../e2e/support/kernel-hosts.ts'
import { FILE_TIMEOUT_MS } from '../e2e/support/shared-lab.ts'
import { network } from '../overlay/support/records.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const front = network('front', 4097, { subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }] })
const FAR = '10.0.1.6'
const UNDERLAYS = [
  { family: 4, port: 4789 },
  { family: 6, port: 7789 },
] as const

interface Firewall {
  /** A script that accepts new UDP flows to the ports, and refuses the rest. */
  readonly load: (input: number, output: number) => string
  readonly remove: string
}

function iptables(tool: string, state: string): Firewall {
  const chain = (name: string, port: number): string =>
    [
      `${state} INVALID -p udp -j DROP`,
      `${state} RELATED,ESTABLISHED -j ACCEPT`,
      '-p icmpv6 -j ACCEPT',
      `${state} NEW -p udp --sport 1024: --dport ${port} -j ACCEPT`,
      '-j REJECT',
    ]
      .map((rule) => `${tool} -A ${name} ${rule}`)
      .join('\n')
  return {
    load: (input, output) => `${chain('INPUT', input)}\n${chain('OUTPUT', output)}`,
    remove: `${tool} -F INPUT; ${tool} -F OUTPUT`,
  }
}

function nftables(rules: (port: number) => string): Firewall {
  const chain = (hook: string, port: number): string =>
    `chain ${hook} { type filter hook ${hook} priority 0; policy drop; meta l4proto icmpv6 accept; ${rules(port)}; }`
  return {
    load: (input, output) => `nft 'table inet own { ${chain('input', input)}; ${chain('output', output)}; }'`,
    remove: 'nft delete table inet own',
  }
}

function firewalls({ family }: Underlay): Readonly<Record<string, Firewall>> {
  const tool = family === 4 ? 'iptables' : 'ip6tables'
  return {
    '--state NEW': iptables(`${tool}-nft`, '-m state --state'),
    'legacy --ctstate NEW': iptables(`${tool}-legacy`, '-m conntrack --ctstate'),
    'ct state new': nftables(
      (port) => `ct state invalid drop; ct state established,related accept; ct state new udp dport ${port} accept`,
    ),
    'ct state vmap': nftables(
      (port) => `ct state vmap { established : accept, invalid : drop, untracked : drop }; udp dport ${port} accept`,
    ),
  }
}

const shell = ({ host }: RunningHost, script: string): string => inNamespace(host.namespace, 'sh', '-ec', script)

const flows = (on: RunningHost, { family, port }: Underlay): readonly string[] =>
  shell(on, `conntrack -L -f ipv${family} -p udp --dport ${port}`).split('\n').filter(Boolean)

async function twoHosts(t: Test, underlay: Underlay): Promise<readonly [RunningHost, RunningHost]> {
  const lab = new KernelLab('w', [1, 2], underlay)
  t.teardown(() => lab.down())
  const [one, two] = await lab.overlay(front, ({ number }) => [`10.0.1.${number + 4}`])
  if (!one || !two) throw new Error('no hosts')
  return [one, two]
}

for (const underlay of UNDERLAYS) {
  const { family, port } = underlay

  t.test(`tunnels over IPv${family} on port ${port}`, async (t) => {
    const [one, two] = await twoHosts(t, underlay)

    for (const [name, { load, remove }] of Object.entries(firewalls(underlay))) {
      await t.test(`pass a firewall with ${name} only if it opens the port`, async (t) => {
        for (const [input, output, passes] of [
          [port, port, true],
          [port + 1, port, false],
          [port, port + 1, false],
        ] as const) {
          shell(two, load(input, output))
          t.equal(await pings(one.container, FAR), passes, `${input} in, ${output} out`)
          shell(two, remove)
        }
      })
    }

    await t.test("are not translated by the host's own rules", async (t) => {
      const [ip, other] = family === 4 ? ['ip', '10.78.0.99'] : ['ip6', 'fd78::99']
      const chain = (hook: string, nat: string): string =>
        `chain ${hook} { type nat hook ${hook} priority -100; meta l4proto udp ${nat} to ${other}; }`
      const chains = [chain('prerouting', 'dnat'), chain('output', 'dnat'), chain('postrouting', 'snat')]
      shell(two, `nft 'table ${ip} own { ${chains.join('; ')}; }'; conntrack -F`)
      t.ok(await pings(one.container, FAR))
      shell(two, `nft delete table ${ip} own`)
    })

    const connect = (): string =>
      inNamespace(one.container, 'bash', '-c', `for i in {1..20000}; do : <>/dev/tcp/${FAR}/$i; done 2>/dev/null; :`)

    await t.test('take at most 32 entries for 20,000 connections', async (t) => {
      connect()
      // Some kernels leave out the last port of the range.
      for (const host of [one, two]) t.match(String(flows(host, underlay).length), /^3[02]$/)
    })

    await t.test(
      'take one more if an older version has created the VXLAN, whose ports the firewall sees',
      async (t) => {
        await one.dataPlane.close()
        const { namespace, address, config } = one.host
        const [mac, vxlan] = [two.local.mac, `vxlan id 4097 local ${address} dstport ${port} nolearning`]
        inNamespace(config.namespace, 'ip', 'link', 'del', 'vx4097')
        inNamespace(namespace, 'sh', '-ec', `ip link add vx4097 netns ${config.namespace} type ${vxlan}`)
        const wire = `ip link set vx4097 master br4097 up; bridge fdb add ${mac} dev vx4097 dst ${two.host.address} self`
        inNamespace(config.namespace, 'sh', '-ec', wire)
        const chain = `chain c { type filter hook input priority 0; udp dport ${port} add @ports { udp sport }; }`
        shell(two, `nft 'table inet seen { set ports { type inet_service; flags dynamic; }; ${chain}; }'`)
        t.ok(await pings(one.container, FAR))
        connect()
        t.ok([one, two].every((host) => flows(host, underlay).length <= 33))
        t.ok(shell(two, 'nft list set inet seen ports').split(',').length > 1000)
      },
    )

    await t.test('work with a ruleset that was saved and loaded again', async (t) => {
      shell(two, `{ echo flush ruleset; nft list table inet ${two.host.config.hostTable}; } | nft -f -`)
      t.ok(await pings(one.container, FAR))
    })
  })
}

t.test('a nearly full conntrack table may not delete the flows of tunnels, which stay new', async (t) => {
  const [one, two] = await twoHosts(t, UNDERLAYS[0])
  shell(
    two,
    `awk -v n="$(sysctl -n net.netfilter.nf_conntrack_max)" 'BEGIN { for (i = 0; i < 0.96 * n; i++)
          printf "-I -p udp -s 192.0.2.1 -d 198.51.100.1 --sport %d --dport %d -u SEEN_REPLY,ASSURED -t 600\\n", i % 50000 + 1, i / 50000 + 1
        }' | conntrack -R -`,
  )
  await pings(one.container, FAR)
  await two.dataPlane.readConnectionTable()
  t.match(flows(two, UNDERLAYS[0]), [/UNREPLIED.*ASSURED/, /UNREPLIED.*ASSURED/])
})
