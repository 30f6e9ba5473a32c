// Tunnels pass a host's firewall that decides by conntrack's states, and cost the host few entries for each peer. The hosts are
// network namespaces without engines.

import t, { type Test } from 'tap'
import { elementsBySet } from '../../../src/overlay/rules/host-table.ts'
import { namesOf, TUNNEL_WAYS } from '../../../src/overlay/rules/tunnel-tracking.ts'
import { inNamespace, KernelLab, pings, type RunningHost, type Underlay } from '../../e2e/support/kernel-hosts.ts'
import { FILE_TIMEOUT_MS } from '../../e2e/support/shared-lab.ts'
import { network } from '../../overlay/support/records.ts'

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

function trackedWays(on: RunningHost): string {
  const sizes = elementsBySet(shell(on, `nft list table inet ${on.host.config.hostTable}`))
  return TUNNEL_WAYS.filter((way) => sizes.get(namesOf(way).tracked)).join(' ')
}

/** Pings in place of the probes. Resolves with whether they come to be answered, and the second host then tracks just these ways. */
async function settlesOn(ways: string, from: RunningHost, to: RunningHost): Promise<boolean> {
  for (let attempt = 0; attempt < 20; attempt++) {
    if (await pings(from.container, FAR)) return trackedWays(to) === ways
    const decided = to.dataPlane.checkTracking().then(() => true)
    while (!(await Promise.race([decided, pings(from.container, FAR, 2).then(() => false)])));
  }
  return false
}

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

    const stateNew = firewalls(underlay)['ct state new']!
    const passes = (): Promise<boolean> => pings(one.container, FAR)
    const settles = (ways: string): Promise<boolean> => settlesOn(ways, one, two)

    await t.test('are untracked by default', async (t) => {
      t.ok(await settles(''))
      t.same([...flows(one, underlay), ...flows(two, underlay)], [])
    })

    await t.test('are tracked only in the direction that needs it', async (t) => {
      const input = `type filter hook input priority 0; udp dport ${port} ct state != new drop`
      shell(two, `nft 'table inet own { chain input { ${input}; }; }'`)
      t.ok(await settles('in'))
      shell(two, stateNew.remove)
    })

    for (const [name, { load, remove }] of Object.entries(firewalls(underlay))) {
      await t.test(`pass a firewall with ${name} only if it opens the port`, async (t) => {
        shell(two, load(port, port))
        t.ok(await settles('in out'))
        for (const [input, output] of [
          [port + 1, port],
          [port, port + 1],
        ] as const) {
          shell(two, `${remove}; ${load(input, output)}`)
          t.notOk(await passes(), `${input} in, ${output} out`)
        }
        shell(two, remove)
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

    await t.test('take two entries for 20,000 connections, whose ports the firewall sees', async (t) => {
      const chain = `chain c { type filter hook input priority 0; udp dport ${port} add @ports { udp sport }; }`
      shell(two, `nft 'table inet seen { set ports { type inet_service; flags dynamic; }; ${chain}; }'`)
      inNamespace(one.container, 'bash', '-c', `for i in {1..20000}; do : <>/dev/tcp/${FAR}/$i; done 2>/dev/null; :`)
      t.same([flows(one, underlay).length, flows(two, underlay).length], [0, 2])
      t.ok(shell(two, 'nft list set inet seen ports').split(',').length > 1000)
    })

    await t.test('stay tracked in a ruleset that was saved and loaded again, or flushed and repaired', async (t) => {
      shell(two, `{ echo flush ruleset; nft list table inet ${two.host.config.hostTable}; } | nft -f -`)
      shell(two, stateNew.load(port, port))
      t.ok(await passes())
      shell(two, `nft flush ruleset; ${stateNew.load(port, port)}`)
      await two.dataPlane.audit()
      t.equal(trackedWays(two), 'in out')
      t.ok(await passes())
    })

    await t.test('stay tracked over a restart, and become untracked if the firewall demands that', async (t) => {
      await two.dataPlane.close()
      const restarted = { ...two, dataPlane: two.host.dataPlane() }
      await restarted.dataPlane.open(two.store.state, [two.local])
      t.equal(trackedWays(two), 'in out')
      t.ok(await passes())
      shell(two, `${stateNew.remove}; ${nftables(() => 'ct state untracked accept').load(port, port)}`)
      t.ok(await settlesOn('', one, restarted))
    })
  })
}

t.test('a nearly full conntrack table may not delete the flows of tunnels, which stay new', async (t) => {
  const [one, two] = await twoHosts(t, UNDERLAYS[0])
  shell(two, firewalls(UNDERLAYS[0])['ct state new']!.load(4789, 4789))
  t.ok(await settlesOn('in out', one, two))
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
