// The decisions of `cluster create`, `add` and `remove`. release-check/cluster-create.test.ts runs them on machines.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import type { NodeJson } from '../../src/api/responses/docker-json.ts'
import { SSH_LABEL } from '../../src/api/settings/written.ts'
import type { BlockerJson } from '../../src/api/volumes/retirement.ts'
import { type HostAddress, type HostFacts, parseFacts } from '../../src/cli/commands/cluster/hosts/host-facts.ts'
import { loginText, parseLogin } from '../../src/cli/commands/cluster/hosts/login.ts'
import { likelyLogins } from '../../src/cli/commands/cluster/hosts/node-logins.ts'
import { findNode, planRemoval } from '../../src/cli/commands/cluster/remove/plan-removal.ts'
import { readContext, saveContext } from '../../src/cli/commands/cluster/saved-context.ts'
import type { AddressPool } from '../../src/cli/commands/cluster/setup/address-pool.ts'
import { chooseAddresses } from '../../src/cli/commands/cluster/setup/choose-addresses.ts'
import { planSetup, type SetupStep, type Situation } from '../../src/cli/commands/cluster/setup/plan-setup.ts'
import type { Reach } from '../../src/cli/commands/cluster/setup/reach.ts'
import { resolveAddress } from '../../src/cli/docker/address.ts'
import { contextFile, readDockerConfig } from '../../src/cli/docker/docker-config.ts'
import { Flags } from '../../src/cli/line/flags.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { swarmctl } from './compose-run.ts'

const SEEDS = 300
const VERSION = '1.0.0'

function address(device: string, subnet: string, hasDefaultRoute = false, ...routes: readonly string[]): HostAddress {
  return { device, address: subnet.split('/')[0]!, networks: [subnet, ...routes], hasDefaultRoute }
}

function host(n: number, changes: Partial<HostFacts> = {}): HostFacts {
  return {
    login: `root@n${n}`,
    hostname: `n${n}`,
    machineId: `machine${n}`,
    bootId: `boot${n}`,
    system: 'Linux',
    architecture: 'amd64',
    is32Bit: false,
    kernel: '6.1.0-37-amd64',
    missingModules: { refused: [], unlisted: [] },
    glibc: '2.36',
    hasSystemd: true,
    userWithoutAccess: '',
    packager: 'apt',
    missingPrograms: [],
    freeBytes: 1e10,
    engine: undefined,
    hasSnapEngine: false,
    version: '',
    isSwarmdRunning: false,
    isInstalling: false,
    membership: { kind: 'none' },
    usedPorts: [],
    addresses: [address('eth0', `10.0.0.${n}/24`, true)],
    clockAheadMs: { least: -500, most: 500 },
    ...changes,
  }
}

function node(n: number, role: 'manager' | 'worker', state: 'ready' | 'down' = 'ready'): NodeJson {
  const ManagerStatus = { Reachability: state === 'ready' ? 'reachable' : 'unreachable' }
  return {
    ID: `id${n}`,
    Spec: { Role: role },
    Description: { Hostname: `n${n}` },
    Status: { State: state, Addr: `10.0.0.${n}` },
    ...(role === 'manager' && { ManagerStatus }),
  } as NodeJson
}

function plan(hosts: readonly HostFacts[], changes: Partial<Situation> = {}): ReturnType<typeof planSetup> {
  const goal = { kind: 'create', name: 'prod', managers: undefined } as const
  const rest = { failures: [], cluster: undefined, context: undefined, advertise: [], files: [], version: VERSION }
  return planSetup({ goal, hosts, ...rest, ...changes })
}

function clusterOf(name: string | undefined, nodes: readonly NodeJson[]): Situation['cluster'] {
  return { name, level: 18, nodes, dataPort: undefined, clockAheadMs: { least: 0, most: 0 } }
}

t.test('each obstacle is a finding, and all come at once', async (t) => {
  const cases: readonly (readonly [Partial<HostFacts>, RegExp])[] = [
    [{ system: 'FreeBSD' }, /nodes need Linux/],
    [{ architecture: 'riscv64' }, /need amd64 or arm64/],
    [{ glibc: '' }, /no glibc/],
    [{ glibc: '2.9' }, /has glibc 2.9/],
    [{ hasSystemd: false }, /systemd/],
    [{ userNamespace: 'refused' }, /user namespace.* refuses the rules/],
    [{ userNamespace: 'untried' }, /user namespace.* install nftables/],
    [{ packager: 'rpm' }, /no Docker Engine/],
    [{ packager: 'rpm', engine: { version: '28.1', isInSwarm: false }, missingPrograms: ['nft'] }, /lacks nft/],
    [{ engine: { version: '19.03', isInSwarm: false } }, /upgrade it to 20.10/],
    [{ engine: { version: '28.1', isInSwarm: true }, usedPorts: ['2377/tcp'] }, /in a Docker Swarm/],
    [{ usedPorts: ['4789/udp'] }, /listens on 4789\/udp/],
    [{ freeBytes: 1e8 }, /less than 1 GiB/],
    [{ clockAheadMs: { least: -91_000, most: -90_500 } }, /90 s behind/],
    [{ hostname: 'n1' }, /same name, n1/],
    [{ machineId: 'machine2' }, /same machine id/],
    [{ hostname: 'n3', machineId: 'machine3', bootId: 'boot3' }, /are one host/],
    [{ membership: { kind: 'worker', nodeId: 'x' } }, /no listed host manages/],
    [{ membership: { kind: 'joining' } }, /still joining/],
    [{ membership: { kind: 'unusable', why: 'it is locked' } }, /it is locked/],
    [{ addresses: [] }, /has no address/],
  ]
  const good = [host(1), host(2), host(3)]
  for (const [changes, text] of cases) {
    const { findings, steps } = plan([...good, host(4, changes)])
    t.ok(findings.length === 1 && text.test(findings[0]!) && steps.length === 0, `${text}: ${findings.join('; ')}`)
  }
  t.equal(plan([...good, ...cases.map(([changes], at) => host(at + 4, changes))]).findings.length, cases.length)
  t.same(plan([...good, host(4, { clockAheadMs: { least: -90_000, most: 0 } })]).findings, [], 'a slow login')
  t.match(plan([host(1, { usedPorts: ['443/tcp'] })]), { findings: { length: 0 }, warnings: [/443\/tcp/] })
  const files = [{ path: 'a.deb', packager: 'apt', architecture: 'amd64' }] as const
  t.match(plan([host(1), host(2, { architecture: 'arm64' })], { files }).findings, [/n2: .* \.deb file for arm64/])
})

t.test('create takes over no other cluster and no other context, and add no reinstalled node', async (t) => {
  const hosts = [host(1, { membership: { kind: 'manager', nodeId: 'id1' } }), host(2)]
  const nodes = [node(1, 'manager')]
  t.match(plan(hosts, { cluster: clusterOf(undefined, nodes) }).findings, [/another cluster.*cluster add/])
  t.match(plan(hosts, { cluster: clusterOf('test', nodes) }).findings, [/the cluster test/])
  for (const logins of [[], ['root@n9'], ['root@n2', 'root@n9']]) {
    t.match(plan([host(2)], { context: { folder: '/c', logins } }).findings, [/the context prod exists/])
  }
  const add = { goal: { kind: 'add', role: 'worker' }, cluster: clusterOf(undefined, nodes) } as const
  t.match(plan([host(1, { addresses: host(5).addresses })], add).findings, [/cluster remove n1/])
  t.match(plan([host(2, { membership: { kind: 'worker', nodeId: 'x' } })], add).findings, [/another cluster/])
  t.match(plan([host(2, { clockAheadMs: { least: 60_000, most: 61_000 } })], add).findings, [
    /ahead of that of the cluster/,
  ])
  t.match(plan([host(2), host(3)], add).warnings, [/one manager/])
})

t.test('a host does not advertise a floating address that the kernel lists before its own', async (t) => {
  const chosen = (subnets: readonly string[], ...wanted: string[]) => {
    const lines = [...subnets.map((subnet) => `address eth0 ${subnet}`), 'leased 10.0.0.1/24', 'route default dev eth0']
    return chooseAddresses([parseFacts('n1', lines.join('\n'), 0, 0)], [], wanted).addresses.get('n1')
  }
  const floatingFirst = ['10.0.0.100/32', '10.0.0.1/24']
  t.equal(chosen(floatingFirst), '10.0.0.1')
  t.equal(chosen(floatingFirst, 'eth0'), '10.0.0.1')
  t.equal(chosen(floatingFirst, '10.0.0.100'), '10.0.0.100', 'unless the user names it')
  t.equal(chosen(['203.0.113.1/32', '203.0.113.100/24']), '203.0.113.1', 'a /32 outside a leased subnet is its own')
})

t.test('a host does not advertise an address of the shared range that leads nowhere', async (t) => {
  const withoutIpv4 = [
    'address eth0 100.65.9.93/32',
    'address eth0 2001:db8::1/64',
    'route 169.254.169.254 via 172.31.1.1 dev eth0 proto dhcp src 100.65.9.93 metric 100',
    'route 172.31.1.1 dev eth0 proto dhcp scope link src 100.65.9.93 metric 100',
    'route6 default via fe80::1 dev eth0 metric 1024 onlink pref medium',
  ]
  const chosen = (more: readonly string[], ...advertise: string[]) => {
    const { addresses } = parseFacts('n1', [...withoutIpv4, ...more].join('\n'), 0, 0)
    const reach = { listeners: ['root@n1'], senders: ['root@n1'], answers: [] }
    return plan([host(1, { addresses })], { reach, advertise }).steps.find((step) => step.kind === 'init')?.address
  }
  t.equal(chosen(['address enp7s0 10.0.0.2/32', 'route 10.0.0.0/16 via 10.0.0.1 dev enp7s0']), '10.0.0.2')
  t.equal(chosen([]), '2001:db8::1')
  t.equal(chosen([], 'eth0'), '2001:db8::1')
  t.equal(chosen([], '100.65.9.93'), '100.65.9.93', 'unless the user names it')
  t.equal(chosen(['address tailscale0 100.101.1.2/32']), '100.101.1.2', 'Tailscale has its routes in another table')
  for (const target of ['default', '100.65.0.0/16', '100.65.9.94'])
    t.equal(chosen([`route ${target} via 172.31.1.1 dev eth0`]), '100.65.9.93', `with a route to ${target}`)
})

t.test('the address pool goes to a new cluster, and a second run cannot change it', async (t) => {
  const pool = { DefaultAddrPool: ['10.200.0.0/16'], SubnetSize: 26 }
  const goal = (asked: AddressPool) => ({ kind: 'create', name: 'prod', managers: undefined, pool: asked }) as const
  t.same(plan([host(1)], { goal: goal(pool) }).steps.find((step) => step.kind === 'init')?.pool, pool)
  const member = host(1, { membership: { kind: 'manager', nodeId: 'id1' } })
  const cluster = { ...clusterOf('prod', [node(1, 'manager')])!, pool }
  const again = (asked: AddressPool) => plan([member], { goal: goal(asked), cluster }).findings
  for (const same of [pool, {}, { SubnetSize: 26 }]) t.same(again(same), [])
  for (const other of [{ DefaultAddrPool: ['10.201.0.0/16'] }, { SubnetSize: 24 }])
    t.match(again(other), [/exists with --default-addr-pool 10.200.0.0\/16 and .* 26, which cannot change/])
})

t.test('a bad address pool is refused before any login', async (t) => {
  const environment = { HOME: t.testdir(), PATH: '/nonexistent' }
  const create = (...flags: string[]) => swarmctl(['cluster', 'create', ...flags, 'prod', 'root@n1'], environment)
  t.match(await create('--default-addr-pool', '10.200.0.0'), { stderr: /invalid string being converted to CIDR/ })
  t.match(await create('--default-addr-pool', '10.1.0.0/16,10.2.0.0/25'), { stderr: /too small for pool: 24/ })
  t.match(await create('--default-addr-pool-mask-length', '31'), { stderr: /subnet size is out of range: 31/ })
})

t.test('hosts advertise the network that they share', async (t) => {
  const chosen = (of: (n: number) => readonly HostAddress[], members: readonly string[] = [], ...wanted: string[]) => {
    const hosts = [1, 2].map((n) => ({ login: `n${n}`, addresses: of(n) }))
    const { addresses, findings } = chooseAddresses(hosts, members, wanted)
    return [...addresses.values(), ...findings].join(' ')
  }
  const open = (n: number) => address('eth0', `203.0.113.${n}/24`, true)
  const docker = address('docker0', '172.17.0.1/16')
  const both = (n: number) => [open(n), docker, address('eth1', `10.1.0.${n}/16`)]
  t.equal(chosen(both), '10.1.0.1 10.1.0.2', 'a private one before a public one')
  t.equal(chosen(both, ['203.0.113.9']), '203.0.113.1 203.0.113.2', 'the one of the cluster')
  t.equal(chosen(both, [], 'eth0'), '203.0.113.1 203.0.113.2')
  t.equal(chosen(both, [], '10.1.0.1', '203.0.113.0/24'), '10.1.0.1 203.0.113.2')
  t.match(chosen(both, [], 'wg0'), /no --advertise-addr fits it. It has 203.0.113.1 on eth0/)
  const routed = (n: number) => [open(n), address('eth1', `10.1.0.${n}/32`, false, '10.1.0.0/16')]
  t.equal(chosen(routed), '10.1.0.1 10.1.0.2', 'one that a route leads to')
  const anchored = (n: number) => [open(n), address('eth0', `10.10.0.${n}/16`, true)]
  t.equal(chosen(anchored), '203.0.113.1 203.0.113.2', 'not the second address of a device')
  const nat = address('eth0', '10.0.2.15/24', true)
  t.equal(
    chosen((n) => [nat, address('eth1', `192.168.56.${n}/24`)]),
    '192.168.56.1 192.168.56.2',
    'not one that both have',
  )
  t.match(
    chosen(() => [nat]),
    /it has the address 10.0.2.15 like n1/,
  )
  const apart = (n: number) => [address('eth0', `198.51.10${n}.1/24`, true), address('eth1', `10.${n}.0.1/24`)]
  t.equal(chosen(apart), '198.51.101.1 198.51.102.1', 'without a shared one, that of the default route')
  t.equal(
    chosen((n) => [address('eth0', `2001:db8::${n}/64`, true)]),
    '2001:db8::1 2001:db8::2',
  )
})

t.test('the facts of a host are read from its lines', async (t) => {
  const lines = `machine aarch64\nengine yes\ndockerd Docker version 26.1.5+dfsg1, build a72d7cd\nengine-swarm inactive\nstate yes\ntcp 0949
address eth1 10.0.0.2/32\nroute default via 10.9.9.1 dev eth10\nroute 10.0.0.0/16 via 10.0.0.1 dev eth1\ntime 100\n`
  t.has(parseFacts('n1', lines, 10_000, 12_000), {
    architecture: 'arm64',
    engine: { version: '26.1', isInSwarm: false },
    membership: { kind: 'unusable' },
    usedPorts: ['2377/tcp'],
    addresses: [address('eth1', '10.0.0.2/32', false, '10.0.0.0/16')],
    clockAheadMs: { least: 88_000, most: 91_000 },
  })
})

/** Hosts, their clusters and one context. A step changes them as its driver would. */
class World {
  readonly hosts: HostFacts[]
  readonly clusters: NodeJson[][] = []
  context: readonly string[] | undefined

  constructor(count: number) {
    this.hosts = Array.from({ length: count }, (_, at) => host(at + 1, { userWithoutAccess: at % 2 ? 'deploy' : '' }))
  }

  plan(listed: readonly number[], away: readonly number[]): ReturnType<typeof planSetup> {
    const hosts = listed.filter((at) => !away.includes(at)).map((at) => this.hosts[at]!)
    const manager = hosts.find(({ membership }) => membership.kind === 'manager')
    const nodes = this.clusters.find((one) =>
      one.some(({ Description }) => Description?.Hostname === manager?.hostname),
    )
    return plan(hosts, {
      failures: away.map((at) => `n${at + 1} does not answer`),
      cluster: nodes && clusterOf('prod', nodes),
      context: this.context && { folder: '', logins: this.context },
    })
  }

  take(step: SetupStep): void {
    const at = this.hosts.findIndex(({ login }) => login === step.host.login)
    const change = (changes: Partial<HostFacts>): void => {
      this.hosts[at] = { ...this.hosts[at]!, ...changes }
    }
    const nodes = this.clusters[0] ?? []
    const place = nodes.findIndex(({ ID }) => ID === `id${at + 1}`)
    const becomes = (role: 'manager' | 'worker'): NodeJson => {
      if (!this.hosts[at]!.isSwarmdRunning) throw new Error(`${step.kind} before the installation`)
      change({ membership: { kind: role, nodeId: `id${at + 1}` } })
      return node(at + 1, role)
    }
    if (step.kind === 'install')
      change({ version: VERSION, isSwarmdRunning: true, engine: { version: '28', isInSwarm: false } })
    else if (step.kind === 'reserve') this.context = [step.host.login]
    else if (step.kind === 'init') this.clusters.push([becomes('manager')])
    else if (step.kind === 'join') nodes.push(becomes(step.role))
    else if (step.kind === 'promote')
      nodes[place] = { ...becomes('manager'), Spec: { ...nodes[place]!.Spec, Role: 'manager' } }
    else if (step.kind === 'grant') change({ userWithoutAccess: '' })
    else nodes[place] = { ...nodes[place]!, Spec: { ...nodes[place]!.Spec, Labels: { [SSH_LABEL]: step.host.login } } }
  }
}

t.test('runs that are killed at any step, with any order and part of the hosts, make one whole cluster', async (t) => {
  const killedAt = new Set<string>()
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed)
    const world = new World(1 + random.below(6))
    const shuffled = () =>
      [...world.hosts.keys()]
        .map((at) => [random.float(), at] as const)
        .sort(([a], [b]) => a - b)
        .map(([, at]) => at)
    for (let run = 0; run < 8; run++) {
      const listed = shuffled().slice(random.below(3) === 0 ? random.below(world.hosts.length) : 0)
      const away = listed.filter(() => random.below(10) === 0)
      const { steps } = world.plan(listed, away)
      if (away.length > 0 && steps.length > 0) t.fail(`seed ${seed}: steps while a host is away`)
      const taken = random.below(steps.length + 1)
      for (const step of steps.slice(0, taken)) world.take(step)
      killedAt.add(steps[taken]?.kind ?? 'end')
    }
    const { findings, steps, contextLogins } = world.plan(shuffled(), [])
    for (const step of steps) world.take(step)
    world.context = contextLogins
    const managers = world.hosts.filter(({ membership }) => membership.kind === 'manager')
    const outcome = {
      findings,
      sizes: world.clusters.map(({ length }) => length),
      managers: managers.length,
      context: contextLogins.toSorted(),
      withoutAccess: managers.filter(({ userWithoutAccess }) => userWithoutAccess !== ''),
      stepsLeft: world.plan(shuffled(), []).steps,
    }
    const wanted = {
      findings: [],
      sizes: [world.hosts.length],
      managers: world.hosts.length >= 3 ? 3 : 1,
      context: managers.map(({ login }) => login),
      withoutAccess: [],
      stepsLeft: [],
    }
    if (JSON.stringify(outcome) !== JSON.stringify(wanted)) return void t.same(outcome, wanted, `seed ${seed}`)
  }
  t.same([...killedAt].sort(), ['end', 'grant', 'init', 'install', 'join', 'promote', 'remember', 'reserve'])
})

t.test('the first hosts become managers, as many as --managers says', async (t) => {
  const roles = (count: number, managers?: number) =>
    plan(
      Array.from({ length: count }, (_, at) => host(count - at)),
      { goal: { kind: 'create', name: 'prod', managers } },
    ).steps.flatMap((step) => (step.kind === 'join' ? [`${step.host.hostname} ${step.role}`] : []))
  t.same(roles(2), ['n1 worker'])
  t.same(roles(4), ['n3 manager', 'n4 manager', 'n1 worker'])
  t.same(roles(3, 1), ['n2 worker', 'n1 worker'])
})

t.test('create takes a manager that has left out of the context', async (t) => {
  const cluster = clusterOf('prod', [node(2, 'manager'), node(3, 'manager'), node(4, 'worker')])
  const context = { folder: '', logins: ['root@n1', 'root@n2', 'root@n3', 'root@n4'] }
  const listed = [host(2, { membership: { kind: 'manager', nodeId: 'id2' } })]
  t.same(plan(listed, { cluster, context }).contextLogins, ['root@n2', 'root@n3'])
})

t.test('another admin’s run leaves the stored logins alone', async (t) => {
  const stored = { ...node(1, 'manager'), Spec: { Role: 'manager', Labels: { [SSH_LABEL]: 'deploy@n1' } } } as NodeJson
  const listed = [host(1, { membership: { kind: 'manager', nodeId: 'id1' } })]
  t.match(plan(listed, { cluster: clusterOf('prod', [stored]) }), { findings: { length: 0 }, steps: { length: 0 } })
})

t.test('a host in the place of the cluster’s name is refused', async (t) => {
  // Without a PATH, no ssh could start.
  const environment = { HOME: t.testdir(), PATH: '/nonexistent' }
  t.match(await swarmctl(['cluster', 'create', 'n1', 'root@n2', 'n13'], environment), { stderr: /looks like a host/ })
})

t.test('a run founds the cluster on the host on which a killed run may still be doing so', async (t) => {
  const founder = (changes: Partial<Situation>, ...order: number[]) =>
    plan(
      order.map((n) => host(n)),
      changes,
    ).steps.find(({ kind }) => kind === 'init')?.host.hostname
  t.equal(founder({}, 3, 2, 1), 'n1')
  t.equal(founder({ context: { folder: '', logins: ['root@n4'] } }, 1, 2, 3, 4), 'n4')
})

t.test('removals that are killed at any step cost neither the majority nor data, and end', async (t) => {
  const killedAt = new Set<string>()
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed)
    const [target, ...others] = Array.from({ length: 1 + random.below(6) }, (_, at) =>
      node(at + 1, random.below(3) > 0 ? 'manager' : 'worker', random.below(4) > 0 ? 'ready' : 'down'),
    )
    const isForced = random.below(3) === 0
    const mayLoseData = isForced && target!.Status?.State === 'down'
    let current = target
    let [hasSsh, isEmpty, isBegun] = [random.below(4) > 0, false, false]
    const demand = (isTrue: boolean, what: string): void => void (isTrue || t.fail(`seed ${seed}: ${what}`))
    while (current) {
      const sshFailure = hasSsh ? undefined : 'no ssh'
      const planned = planRemoval({ obstacles: [], node: current, nodes: [current, ...others], sshFailure, isForced })
      if (planned.kind === 'refusal') {
        demand(!isBegun, 'a second run refuses')
        break
      }
      const taken = random.below(planned.steps.length + 1)
      killedAt.add(planned.steps[taken] ?? 'end')
      for (const step of planned.steps.slice(0, taken)) {
        isBegun = true
        const state = current?.Status?.State === 'down' ? 'down' : 'ready'
        if (step === 'drain') isEmpty = true
        else if (step === 'demote') {
          const voters = others.filter(({ ManagerStatus }) => ManagerStatus)
          demand(2 * voters.filter(({ Status }) => Status?.State === 'ready').length > voters.length, 'no majority')
          current = node(1, 'worker', state)
        } else {
          demand(current?.ManagerStatus === undefined, `${step} of a manager`)
          demand(isEmpty || mayLoseData, `${step} with data`)
          demand(step !== 'delete' || state === 'down', 'the managers refuse to delete a node that is ready')
          current = step === 'leave' ? node(1, 'worker', 'down') : undefined
          hasSsh = false
        }
      }
    }
  }
  t.same([...killedAt].sort(), ['delete', 'demote', 'drain', 'end', 'force-delete', 'leave'])
})

t.test('data that cannot move stops a removal before the drain, and --force names it', async (t) => {
  const obstacles = [{ ID: 'v', Subject: 'volume data', Passes: false, State: 'stuck', Loss: 'db would lose it' }]
  const remove = (target: NodeJson, isForced: boolean) =>
    planRemoval({ node: target, nodes: [node(1, 'manager'), target], obstacles, sshFailure: undefined, isForced })
  t.match(remove(node(2, 'worker'), true), { kind: 'refusal', message: /volume data: stuck/ })
  t.match(remove(node(2, 'worker', 'down'), false), { kind: 'refusal', message: /With --force/ })
  t.match(remove(node(2, 'worker', 'down'), true), { warnings: [/volume data: without n2, db would lose it/] })
})

t.test('one warning names the volumes that a removal leaves on the node', async (t) => {
  const volume = (Name: string, State: 'unused' | 'in use' | 'unreachable', NodeID = 'id2') => ({
    ID: Name,
    Name,
    NodeID,
    State,
    Copies: [],
  })
  const remove = (
    target: NodeJson,
    volumes: readonly ReturnType<typeof volume>[],
    obstacles: readonly BlockerJson[] = [],
  ) =>
    planRemoval({
      node: target,
      nodes: [node(1, 'manager'), target],
      obstacles,
      volumes,
      sshFailure: undefined,
      isForced: true,
    })
  const unused = Array.from({ length: 12 }, (_, index) => volume(`v${index}`, 'unused'))
  t.hasStrict(remove(node(2, 'worker'), [volume('used', 'in use'), volume('far', 'unused', 'id1'), ...unused]), {
    warnings: [
      'these volumes stay on n2: v0, v1, v2, v3, v4, v5, v6, v7, v8, v9 and 2 more. A service that mounts one of them again waits for that machine: keep the disk, or first run "swarmctl volume move n2/VOLUME NODE"',
    ],
  })
  const needed = { ID: 'data', Subject: 'volume data', Passes: false, State: 'stuck' }
  t.match(remove(node(2, 'worker', 'down'), [volume('data', 'unreachable'), volume('old', 'unreachable')], [needed]), {
    warnings: [/^volume data: /, /^these volumes stay on n2: old\. .*keep the disk$/],
  })
})

t.test('a node is found by its name, id or login, and never by a guess', async (t) => {
  const labelled = { ...node(1, 'worker'), Spec: { Labels: { [SSH_LABEL]: 'deploy@far:2222' } } }
  const nodes = [labelled, node(2, 'worker'), { ...node(2, 'worker', 'down'), ID: 'old' }]
  for (const text of ['n1', 'id1', 'far', 'deploy@far:2222']) t.equal(findNode(nodes, text), labelled, text)
  t.throws(() => findNode(nodes, 'n2'), /fits 2 nodes.*id2 \(ready\), old \(down\)/)
  t.throws(() => findNode(nodes, 'n'), /has no node "n"/)
  t.same(likelyLogins(labelled, 'ada'), ['deploy@far:2222', 'deploy@n1:2222', 'deploy@10.0.0.1:2222'])
  t.same(likelyLogins({ ...node(2, 'worker'), Description: { Hostname: '-oProxyCommand=x' } }, 'ada'), ['ada@10.0.0.2'])
})

t.test('no login reaches ssh as an option or a shell as code', async (t) => {
  for (const text of [
    '',
    '-v',
    'a@-v',
    '-l@a',
    'a b',
    'a;b',
    '$(a)',
    'a`b`',
    "a'",
    'a\nb',
    'a:0',
    'a:70000',
    'a@',
    'a/b',
  ]) {
    t.equal(parseLogin(text), undefined, JSON.stringify(text))
  }
  const texts = {
    'ssh://a@b:22': 'a@b:22',
    'a@2001:db8::1': 'a@[2001:db8::1]',
    '[::1]:22': '[::1]:22',
    'a@corp@b': 'a@corp@b',
  }
  for (const [text, shown] of Object.entries(texts)) t.equal(loginText(parseLogin(text)!), shown)
})

t.test('swarmctl has a current context of its own, until docker is switched to another cluster', async (t) => {
  const folder = t.testdir()
  const config = join(folder, 'config.json')
  const dockerUses = (currentContext?: string) => writeFileSync(config, JSON.stringify({ currentContext }))
  const run = (line: string, more = {}) =>
    swarmctl(line.split(' '), { DOCKER_CONFIG: folder, DOCKER_HOST: '', ...more })
  const used = (environment = {}) =>
    resolveAddress(new Flags(new Map()), environment, readDockerConfig(folder, t.fail)).contextName
  await saveContext(folder, 'prod', ['root@n1', 'n2:2222'])
  t.same(readContext(folder, 'prod')?.logins, ['root@n1', 'n2:2222'])
  for (const name of ['staging', 'old']) await saveContext(folder, name, [`root@${name}`])
  const colima = contextFile(folder, 'colima')
  mkdirSync(dirname(colima))
  writeFileSync(colima, '{"Endpoints":{"docker":{"Host":"unix:///Users/a/.colima/default/docker.sock"}}}')

  dockerUses('old')
  t.equal((await run('context use prod')).stdout, 'swarmctl now uses the context prod; docker stays with old\n')
  t.equal(readFileSync(config, 'utf8'), '{"currentContext":"old"}')
  t.equal(used(), 'prod')
  await saveContext(folder, 'prod', ['root@n1'], 'id')
  await saveContext(folder, 'prod', ['root@n2'])
  t.match(resolveAddress(new Flags(new Map()), {}, readDockerConfig(folder, t.fail)), { clusterId: 'id' })
  t.equal(used({ DOCKER_CONTEXT: 'staging' }), 'staging')
  t.equal(used({ DOCKER_CONTEXT: 'default' }), 'default')
  t.equal(used({ DOCKER_HOST: 'tcp://127.0.0.1' }), 'default')
  for (const [dockers, ours] of [
    ['staging', 'staging'],
    ['colima', 'prod'],
    [undefined, 'prod'],
  ]) {
    dockerUses(dockers)
    t.equal(used(), ours, `docker uses ${dockers}`)
  }
  t.match(
    (await run('context use prod', { DOCKER_CONTEXT: 'old' })).stderr,
    /DOCKER_CONTEXT overrides the context prod/,
  )
  t.match(await run('context use absent'), { exitCode: 1, stderr: /does not exist/ })

  dockerUses('colima')
  await run('context use default')
  t.equal(used(), 'colima')
  await run('context use prod')
  rmSync(contextFile(folder, 'prod'))
  t.equal(used(), 'colima', 'after "docker context rm"')
  writeFileSync(join(folder, 'swarmctl.json'), '{')
  t.throws(() => used(), /swarmctl.json: delete that file/)
})

const PORTS = ['2377/tcp', '4789/udp', '51833/udp']

/** The answers of a network in which each host's `addresses` reach each other on all ports but the `closed` ones. */
function reachOf(hosts: readonly HostFacts[], addresses: readonly string[], closed: readonly string[] = []): Reach {
  const logins = hosts.map(({ login }) => login)
  const answers = hosts.flatMap((from, at) =>
    logins.flatMap((by, to) =>
      PORTS.filter((port) => at !== to && !closed.includes(port)).map((port) => {
        const [seenAs, target] = [addresses[at]!, addresses[to]!]
        const source = from.addresses.some(({ address }) => address === seenAs) ? seenAs : ''
        return { from: from.login, by, port, source, target, seenAs }
      }),
    ),
  )
  return { listeners: logins, senders: logins, answers }
}

function addressesOf({ steps }: ReturnType<typeof planSetup>): readonly string[] {
  return steps.flatMap((step) => ('address' in step ? step.address : []))
}

const PUBLIC = ['203.0.113.1', '203.0.113.2']
const publicHost = (n: number, ...more: readonly HostAddress[]): HostFacts =>
  host(n, { addresses: [address('eth0', `203.0.113.${n}/24`, true), ...more] })

t.test('the test of addresses corrects the guess', async (t) => {
  const twins = [1, 2].map((n) => publicHost(n, address('eth1', `10.0.0.${n}/24`)))
  t.same(addressesOf(plan(twins)), ['10.0.0.1', '10.0.0.2'])
  t.same(addressesOf(plan(twins, { reach: reachOf(twins, PUBLIC) })), PUBLIC, 'two private networks with one subnet')

  const seconds = [1, 2].map((n) => publicHost(n, address('eth0', `192.168.7.${n}/17`)))
  const [outer, inner] = [reachOf(seconds, PUBLIC), reachOf(seconds, ['192.168.7.1', '192.168.7.2'])]
  const reach = { ...outer, answers: [...outer.answers, ...inner.answers] }
  t.same(addressesOf(plan(seconds, { reach })), ['192.168.7.1', '192.168.7.2'], "a device's second address")

  const nat = [host(1, { outerAddress: PUBLIC[0] }), publicHost(2)]
  t.same(addressesOf(plan(nat, { reach: reachOf(nat, PUBLIC) })), PUBLIC, 'the address that ssh has used')
  const jumped = [host(1), publicHost(2)]
  t.same(
    addressesOf(plan(jumped, { reach: reachOf(jumped, PUBLIC), advertise: PUBLIC })),
    PUBLIC,
    'a named outer address',
  )
  const lan = [host(1), host(2)]
  const closed = plan(lan, { reach: reachOf(lan, ['10.0.0.1', '10.0.0.2'], ['4789/udp']) })
  t.match(closed.findings[0], 'root@n2: 4789/udp is closed from 10.0.0.2 to 10.0.0.1')
})

t.test(
  'a new cluster on public addresses encrypts if it can, and an existing one gets WireGuard to do so',
  async (t) => {
    const hosts = [publicHost(1), publicHost(2)]
    t.match(plan(hosts).encryption, { setting: 'on', need: 'preferred' })
    t.match(plan([host(1), host(2)]).encryption, { need: 'none' })
    t.match(plan(hosts, { encrypt: false }).encryption, { setting: 'off', need: 'none' })
    const reach = reachOf(hosts, PUBLIC, ['51833/udp'])
    t.match(plan(hosts, { reach }), { encryption: { need: 'automatic' }, warnings: [/IN CLEAR.*51833 and 51834/] })
    t.match(plan(hosts, { reach, encrypt: true }).findings[0], '51833/udp is closed')

    const cluster = clusterOf('prod', [{ ...node(1, 'manager'), Status: { State: 'ready', Addr: PUBLIC[0]! } }])
    const again = [{ ...hosts[0]!, membership: { kind: 'manager', nodeId: 'id1' } } as const, hosts[1]!]
    t.match(plan(again, { cluster }), { encryption: { need: 'automatic' }, warnings: [/not encrypted/] })
    t.match(plan(again, { cluster: { ...cluster!, level: 17 } }), {
      encryption: { need: 'none' },
      warnings: [/encryption=on" encrypts it/],
    })
    const installs = (changes: Partial<Situation>): readonly string[] =>
      plan(again, { cluster, ...changes }).steps.flatMap(({ kind, host }) =>
        kind === 'wireguard' ? host.hostname : [],
      )
    t.same([installs({ encrypt: false }), installs({})], [[], ['n1', 'n2']])
    t.same(installs({ cluster: { ...cluster!, encryption: 'on' } }), ['n2'])
  },
)

t.test('a second run does not ignore a corrected address', async (t) => {
  const cluster = clusterOf('prod', [node(1, 'manager')])
  const member = host(1, { outerAddress: PUBLIC[0], membership: { kind: 'manager', nodeId: 'id1' } })
  t.match(plan([member], { cluster, advertise: PUBLIC }).findings, [
    /at 10.0.0.1, but --advertise-addr names 203.0.113.1/,
  ])
  for (const advertise of [['eth0'], ['10.0.0.0/8'], ['10.9.9.9']])
    t.same(plan([member], { cluster, advertise }).findings, [])
})
