// `service update --…-rm`: all forms of its values, and values without a match.

import t from 'tap'
import type { ContainerSpec, ServiceSpec } from '../../src/api/spec.ts'
import { diffSpecs } from '../../src/api/specs/spec-diff.ts'
import { updateCommandFlags } from '../../src/cli/commands/service/flags.ts'
import { Removals } from '../../src/cli/commands/service/removals.ts'
import { Resolved } from '../../src/cli/commands/service/resolve.ts'
import { updateSpec } from '../../src/cli/commands/service/update-spec.ts'
import { parse } from '../../src/cli/line/parse.ts'

const FILE = { Name: 'f', UID: '0', GID: '0', Mode: 0o444 }
const container: ContainerSpec = {
  Image: 'x',
  Env: ['A=1', 'B'],
  Labels: { tier: 'front' },
  Mounts: [{ Type: 'volume', Source: 'data', Target: '/data/' }],
  Secrets: [{ SecretID: 'abcdef123456', SecretName: 'key', File: FILE }],
  Configs: [{ ConfigID: 'fedcba654321', ConfigName: 'conf', File: FILE }],
  DNSConfig: { Nameservers: ['2001:db8::1'], Search: ['example.org'], Options: ['timeout:3'] },
  Hosts: ['1.2.3.4 one two', '::1 one'],
  Groups: ['docker'],
  Ulimits: [{ Name: 'nofile', Soft: 1, Hard: 1 }],
  Sysctls: { 'net.core.somaxconn': '1' },
}
const service: ServiceSpec = {
  Labels: { a: 'b' },
  TaskTemplate: {
    ContainerSpec: container,
    Placement: { Constraints: ['node.role == manager'], Preferences: [{ Spread: { SpreadDescriptor: 'node.id' } }] },
    Networks: [{ Target: 'net-id' }],
  },
  EndpointSpec: {
    Ports: [
      { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' },
      { Protocol: 'udp', TargetPort: 53, PublishedPort: 53, PublishMode: 'ingress' },
    ],
  },
}
const resolved = new Resolved({
  networks: new Map([
    ['front', 'net-id'],
    ['net', 'net-id'],
    ['other', 'other-id'],
  ]),
  networkNames: new Map([['net', 'front']]),
})

function update(words: readonly string[]): { readonly spec: ServiceSpec; readonly removals: Removals } {
  const { flags } = parse(words, updateCommandFlags, {})
  const removals = new Removals(flags)
  return { spec: updateSpec(service, flags, resolved, removals), removals }
}

const inContainer = (pick: (spec: ContainerSpec) => unknown) => (spec: ServiceSpec) =>
  pick(spec.TaskTemplate?.ContainerSpec ?? {})
const ports = (spec: ServiceSpec) => (spec.EndpointSpec?.Ports ?? []).map(({ TargetPort }) => TargetPort)

t.test('a value of --…-rm can have several forms', async (t) => {
  const cases: readonly (readonly [string, string, (spec: ServiceSpec) => unknown, unknown])[] = [
    ['publish', '80', ports, [53]],
    ['publish', '8080', ports, [53]],
    ['publish', '8080:80/tcp', ports, [53]],
    ['publish', 'target=80,mode=host', ports, [53]],
    ['publish', '53/udp', ports, [80]],
    ['publish', '79-81', ports, [53]],
    ...['key', 'abcdef123456', 'abcdef'].map(
      (value) => ['secret', value, inContainer(({ Secrets }) => Secrets), []] as const,
    ),
    ...['conf', 'fedcba654321', 'fedcb'].map(
      (value) => ['config', value, inContainer(({ Configs }) => Configs), []] as const,
    ),
    ['env', 'A=1', inContainer(({ Env }) => Env), ['B']],
    ['env', 'B', inContainer(({ Env }) => Env), ['A=1']],
    ['label', 'a=b', ({ Labels }) => Labels, {}],
    ['container-label', 'tier', inContainer(({ Labels }) => Labels), {}],
    ...['/data', '/data/', '//data', 'type=volume,source=data,target=/data'].map(
      (value) => ['mount', value, inContainer(({ Mounts }) => Mounts), []] as const,
    ),
    ...['node.role==manager', ' node.role ==  manager'].map(
      (value) => ['constraint', value, (spec: ServiceSpec) => spec.TaskTemplate?.Placement?.Constraints, []] as const,
    ),
    ['placement-pref', 'spread=node.id', (spec) => spec.TaskTemplate?.Placement?.Preferences, []],
    ['dns', '2001:DB8:0::1', inContainer(({ DNSConfig }) => DNSConfig?.Nameservers), undefined],
    ['dns-search', 'Example.org.', inContainer(({ DNSConfig }) => DNSConfig?.Search), undefined],
    ['dns-option', 'timeout', inContainer(({ DNSConfig }) => DNSConfig?.Options), undefined],
    ['host', 'one', inContainer(({ Hosts }) => Hosts), ['1.2.3.4 two']],
    ['host', 'one:1.2.3.4', inContainer(({ Hosts }) => Hosts), ['1.2.3.4 two', '::1 one']],
    ['host', 'one=[::1]', inContainer(({ Hosts }) => Hosts), ['1.2.3.4 one two']],
    ['group', 'docker', inContainer(({ Groups }) => Groups), []],
    ['ulimit', 'nofile=1', inContainer(({ Ulimits }) => Ulimits), []],
    ['sysctl', 'net.core.somaxconn=1', inContainer(({ Sysctls }) => Sysctls), {}],
    ['network', 'front', (spec) => spec.TaskTemplate?.Networks, []],
    ['network', 'net', (spec) => spec.TaskTemplate?.Networks, []],
  ]
  for (const [kind, value, pick, left] of cases) {
    const { spec, removals } = update([`--${kind}-rm`, value])
    t.same(pick(spec), left, `--${kind}-rm ${value}`)
    t.same(removals.warnings(), [], `--${kind}-rm ${value}`)
  }
})

t.test('a value without a match gives a warning, and the other removals apply', async (t) => {
  const absent: readonly (readonly [string, string])[] = [
    ['publish', '81'],
    ['publish', 'target=80,mode=ingress'],
    ['publish', '53/tcp'],
    ['secret', 'ab'],
    ['config', 'other'],
    ['env', 'AA'],
    ['label', 'absent'],
    ['container-label', 'absent'],
    ['mount', '/dat'],
    ['constraint', 'node.role!=manager'],
    ['placement-pref', 'spread=node.labels.x'],
    ['dns', '1.1.1.1'],
    ['dns-search', 'example.com'],
    ['dns-option', 'ndots'],
    ['host', 'three'],
    ['group', 'root'],
    ['ulimit', 'core'],
    ['sysctl', 'net.x'],
    ['network', 'other'],
  ]
  for (const [kind, value] of absent) {
    const name = `--${kind}-rm ${value} matches nothing`
    const { spec, removals } = update([`--${kind}-rm`, value, '--env-rm', 'B'])
    t.match(removals.warnings(), [name])
    t.same(spec.TaskTemplate?.ContainerSpec?.Env, ['A=1'])
  }
  t.same(update(['--publish-rm', '81']).removals.warnings(), [
    '--publish-rm 81 matches nothing: the service has 8080:80/tcp (mode=host), 53:53/udp',
  ])
})

t.test('what a command adds stays, even if the same command removes it', async (t) => {
  const pairs: readonly (readonly [string, string, string])[] = [
    ['publish', '53/udp', '53:53/udp'],
    ['mount', '/data/', 'src=data,dst=/data/'],
    ['dns', '2001:db8::1', '2001:db8::1'],
    ['dns-search', 'example.org', 'example.org'],
    ['dns-option', 'timeout', 'timeout:3'],
    ['group', 'docker', 'docker'],
    ['constraint', 'node.role==manager', 'node.role == manager'],
    ['placement-pref', 'spread=node.id', 'spread=node.id'],
    ['env', 'A', 'A=1'],
    ['label', 'a', 'a=b'],
    ['container-label', 'tier', 'tier=front'],
    ['ulimit', 'nofile', 'nofile=1'],
    ['sysctl', 'net.core.somaxconn', 'net.core.somaxconn=1'],
    ['network', 'front', 'front'],
  ]
  for (const [name, removed, added] of pairs)
    t.same(diffSpecs(service, update([`--${name}-rm`, removed, `--${name}-add`, added]).spec), [], name)
  const { spec } = update(['--generic-resource-rm', 'gpu', '--generic-resource-add', 'gpu=2'])
  t.match(spec.TaskTemplate?.Resources?.Reservations?.GenericResources, [{ DiscreteResourceSpec: { Value: 2 } }])
})

t.test('an addition sorts the name servers or search domains, and no other flag does', async (t) => {
  const DNSConfig = { Nameservers: ['192.0.2.9', '192.0.2.7'], Search: ['z.test', 'b.test'] }
  const lists = (...words: readonly string[]): readonly unknown[] => {
    const { flags } = parse(words, updateCommandFlags, {})
    const spec = updateSpec({ TaskTemplate: { ContainerSpec: { Image: 'x', DNSConfig } } }, flags, resolved)
    const { Nameservers, Search } = spec.TaskTemplate?.ContainerSpec?.DNSConfig ?? {}
    return [Nameservers, Search]
  }
  t.same(lists('--dns-add', '192.0.2.8'), [['192.0.2.7', '192.0.2.8', '192.0.2.9'], DNSConfig.Search])
  t.same(lists('--dns-search-add', 'c.test'), [DNSConfig.Nameservers, ['b.test', 'c.test', 'z.test']])
  for (const flag of ['--label-add', '--dns-option-add', '--dns-search-rm'])
    t.same(lists(flag, 'rotate'), [DNSConfig.Nameservers, DNSConfig.Search], flag)
})
