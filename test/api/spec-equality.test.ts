// Which orders in a spec are a difference. The comparison and the list of changes must agree.

import t from 'tap'
import { containerLabel, sameContainerOptions } from '../../src/api/services/container-labels.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { diffSpecs } from '../../src/api/specs/spec-diff.ts'
import { isSameSpec, specsEqual } from '../../src/api/specs/spec-equality.ts'

type Case = readonly [path: string, ...items: readonly unknown[]]

const CONTAINER = 'TaskTemplate.ContainerSpec'
const file = (Name: string) => ({ File: { Name } })

const WITHOUT_MEANING: readonly Case[] = [
  [`${CONTAINER}.Env`, 'A=1', 'B'],
  [`${CONTAINER}.Groups`, '10', 'docker'],
  [`${CONTAINER}.CapabilityAdd`, 'CAP_KILL', 'CAP_CHOWN'],
  [`${CONTAINER}.CapabilityDrop`, 'CAP_KILL', 'CAP_CHOWN'],
  [`${CONTAINER}.Mounts`, { Target: '/data' }, { Target: '/data/logs' }],
  [`${CONTAINER}.Secrets`, file('a'), file('b')],
  [`${CONTAINER}.Configs`, file('a'), { Runtime: {}, ConfigID: 'x' }],
  [`${CONTAINER}.Hosts`, '192.0.2.1 one', '192.0.2.2 two'],
  [`${CONTAINER}.DNSConfig.Options`, 'ndots:2', 'rotate'],
  [`${CONTAINER}.Ulimits`, { Name: 'core' }, { Name: 'nofile' }],
  [
    'TaskTemplate.Resources.Reservations.GenericResources',
    ...['gpu', 'ssd'].map((Kind) => ({ DiscreteResourceSpec: { Kind } })),
  ],
  ['TaskTemplate.Placement.Constraints', 'node.role==worker', 'node.id!=x'],
  ['TaskTemplate.Placement.Platforms', { Architecture: 'amd64' }, { Architecture: 'arm64' }],
  ['TaskTemplate.Networks', { Target: 'a' }, { Target: 'b' }],
  ['TaskTemplate.Networks.0.Aliases', 'a', 'b'],
  ['EndpointSpec.Ports', { TargetPort: 80, PublishedPort: 1 }, { TargetPort: 80, PublishedPort: 2 }],
]

const WITH_MEANING: readonly Case[] = [
  [`${CONTAINER}.Command`, 'a', 'b'],
  [`${CONTAINER}.Args`, 'a', 'b'],
  [`${CONTAINER}.Healthcheck.Test`, 'a', 'b'],
  [`${CONTAINER}.DNSConfig.Nameservers`, '192.0.2.1', '192.0.2.2'],
  [`${CONTAINER}.DNSConfig.Search`, 'a.test', 'b.test'],
  [`${CONTAINER}.DNSConfig.Options`, 'ndots:1', 'ndots:2'],
  [`${CONTAINER}.Env`, 'A=1', 'A=2'],
  [`${CONTAINER}.Env`, 'A=1', 'A'],
  [`${CONTAINER}.Hosts`, '192.0.2.1 one', '192.0.2.2 one'],
  [`${CONTAINER}.Ulimits`, { Name: 'core', Soft: 1 }, { Name: 'core', Soft: 2 }],
  [`${CONTAINER}.Mounts.0.TmpfsOptions.Options`, ['exec'], ['noexec']],
  [
    'TaskTemplate.Placement.Preferences',
    ...['zone', 'rack'].map((SpreadDescriptor) => ({ Spread: { SpreadDescriptor } })),
  ],
]

function specWith(path: string, value: unknown): ServiceSpec {
  return path
    .split('.')
    .reduceRight((inner, field) => (field === '0' ? [inner] : { [field]: inner }), value) as ServiceSpec
}

function answers(a: ServiceSpec, b: ServiceSpec): readonly boolean[] {
  return [specsEqual(a, b), isSameSpec(a, b), diffSpecs(a, b).length === 0]
}

t.test('an order without a meaning is no difference, but a missing item is', async (t) => {
  for (const [path, ...items] of WITHOUT_MEANING) {
    t.same(answers(specWith(path, items), specWith(path, items.toReversed())), [true, true, true], path)
    t.same(answers(specWith(path, items), specWith(path, [items[0], items[0]])), [false, false, false], path)
  }
})

t.test('an order with a meaning is a difference', async (t) => {
  for (const [path, ...items] of WITH_MEANING)
    t.same(answers(specWith(path, items), specWith(path, items.toReversed())), [false, false, false], path)
})

t.test('a label without a value is stored and listed, and replaces no task', async (t) => {
  for (const path of ['Labels', `${CONTAINER}.Mounts.0.VolumeOptions.Labels`])
    t.same(answers(specWith(path, {}), specWith(path, { mark: '' })), [true, false, false], path)
})

t.test('container options differ by their meaning, not by their order or spelling', async (t) => {
  const same = (name: string, ...values: readonly string[]): boolean => {
    const [a, b] = values.map((value) => ({ [containerLabel(name)]: value }))
    return sameContainerOptions(a, b)
  }
  t.ok(same('annotations', 'a=x,b=y', '{"b":"y","a":"x"}'))
  t.ok(same('tmpfs', '{"/t":"noexec","/u":"exec"}', '{"/u":"exec","/t":"noexec"}'))
  t.ok(same('security-opt', 'no-new-privileges,apparmor=a', 'apparmor=a,no-new-privileges'))
  t.notOk(same('annotations', 'a=x,b=y', 'a=y,b=x'))
  t.notOk(same('tmpfs', '{"/t":"exec,noexec"}', '{"/t":"noexec,exec"}'))
  t.notOk(same('annotations', 'a=x'))
})
